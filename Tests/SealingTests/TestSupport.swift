// Support for the sealing tests: keys and rings that are the same in each run, temporary
// directories, and all texts that a value can produce about itself.

import Bytes
import Foundation
import TestKit

@testable import Sealing

/// A temporary directory, removed with this value.
final class TemporaryDirectory {
    let path = NSTemporaryDirectory() + "holdfast-keys-\(UUID().uuidString)"

    init() throws {
        try FileManager.default.createDirectory(atPath: path, withIntermediateDirectories: true)
    }

    deinit {
        do {
            try FileManager.default.removeItem(atPath: path)
        } catch {
            // The rest stays in the system's directory for temporary files.
            return
        }
    }

    func file(_ name: String) -> String { path + "/" + name }

    /// The names of its files, sorted.
    func names() throws -> [String] {
        try FileManager.default.contentsOfDirectory(atPath: path).sorted()
    }

    /// Creates a file with these bytes and this mode.
    func make(_ name: String, _ bytes: [UInt8], mode: Int = 0o600) throws {
        let attributes: [FileAttributeKey: Any] = [.posixPermissions: mode]
        _ = FileManager.default.createFile(atPath: file(name), contents: Data(bytes))
        try FileManager.default.setAttributes(attributes, ofItemAtPath: file(name))
    }

    func bytes(_ name: String) throws -> [UInt8] {
        Array(try Data(contentsOf: URL(fileURLWithPath: file(name))))
    }

    /// Returns the permission bits of a file.
    func mode(_ name: String) throws -> Int {
        let attributes = try FileManager.default.attributesOfItem(atPath: file(name))
        return (attributes[.posixPermissions] as? NSNumber)?.intValue ?? -1
    }
}

/// Returns the bytes of a reproducible key.
func keyBytes(_ number: UInt64) -> [UInt8] {
    var random = SeededRandom(number)
    return random.bytes(SecretKey.byteCount)
}

func moment(_ seconds: Int64) -> CreationTime {
    guard let moment = CreationTime(unixSeconds: seconds) else {
        preconditionFailure("no such time: \(seconds)")
    }
    return moment
}

func entry(_ number: UInt64) -> KeyRing.Entry {
    guard let secret = SecretKey(bytes: keyBytes(number)) else {
        preconditionFailure("32 bytes are a key")
    }
    return KeyRing.Entry(secret, created: moment(1_795_819_200 + Int64(number)))
}

/// Returns a ring of the keys 1 to `count`, with key 1 active.
func testRing(_ count: UInt64 = 3) throws(KeyRingError) -> KeyRing {
    var ring = KeyRing(entry(1))
    for number in 1..<count { ring = try ring.adding(entry(number + 1)) }
    return ring
}

/// Returns the lines with a valid checksum, as a skilled operator could write them.
func text(_ lines: [String]) -> [UInt8] {
    let body = Array(lines.map { $0 + "\n" }.joined().utf8)
    let checksum = String(CRC32C.checksum(body), radix: 16)
    let padding = String(repeating: "0", count: 8 - checksum.count)
    return body + Array("crc32c \(padding)\(checksum)\n".utf8)
}

/// Returns the lines of a ring without its checksum.
func lines(_ ring: KeyRing) -> [String] {
    String(decoding: ring.encoded, as: UTF8.self).split(separator: "\n").dropLast().map { "\($0)" }
}

/// Returns all texts that a value produces when it is printed, debugged, dumped or reflected.
func texts<Value>(of value: Value) -> [String] {
    var dumped = ""
    dump(value, to: &dumped)
    let optional: Value? = value
    return ["\(value)", String(reflecting: value), "\(String(describing: optional))", dumped]
        + ["\([value])"] + mirrored(value, depth: 6)
}

private func mirrored(_ value: Any, depth: Int) -> [String] {
    guard depth > 0 else { return [] }
    return Mirror(reflecting: value).children.flatMap { child in
        ["\(child.value)", String(reflecting: child.value)]
            + mirrored(child.value, depth: depth - 1)
    }
}

/// Returns parts of a key that must not appear anywhere: any eight consecutive digits, and any four
/// consecutive bytes as an array prints them.
func traces(of key: [UInt8]) -> [String] {
    let digits = Hex.digits(key)
    let hexadecimal = (0...digits.count - 8).map { start in
        String(decoding: digits[start..<start + 8], as: UTF8.self)
    }
    let decimal = (0...key.count - 4).map { start in
        key[start..<start + 4].map { "\($0)" }.joined(separator: ", ")
    }
    return hexadecimal + decimal
}

/// Returns those of `texts` that reveal a part of the key.
func leaks(of key: [UInt8], in texts: [String]) -> [String] {
    let traces = traces(of: key)
    return texts.filter { text in
        let text = text.lowercased()
        return traces.contains { text.contains($0) }
    }
}

extension SealedHead {
    var encoded: [UInt8] {
        var writer = ByteWriter(capacity: Self.byteCount)
        write(to: &writer)
        return writer.bytes
    }
}

/// Seals and opens with one ring.
enum Sealer {
    static func begin(_ ring: KeyRing, purpose: String) -> (
        head: SealedHead, context: SealingContext
    ) {
        SealingKeys(ring, seals: true).begin(purpose: purpose)!
    }

    static func resume(_ head: SealedHead, _ ring: KeyRing, purpose: String) throws(SealError)
        -> SealingContext
    {
        try SealingKeys(ring, seals: false).resume(head, purpose: purpose)
    }
}

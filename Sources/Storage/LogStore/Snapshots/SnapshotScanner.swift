// Reads a snapshot file from start to end and checks everything: header, sections, trailer and
// length (see `SnapshotFormat`). Decrypts sections that are sealed (`SnapshotSeal`).

import Bytes
import RaftCore
import Sealing

/// The reason why a scan ended early.
enum ScanFailure: Error {
    /// The file is not a complete and valid snapshot.
    case invalid(DecodeError)
    case missingKey(KeyID)
    /// A read failed.
    case io(LogStoreError)

    static let truncated = ScanFailure.invalid(.truncated)
    /// The file holds a different snapshot than expected, as after a misdirected write. It is
    /// reported as a checksum mismatch, so that it counts as a disk fault (`Damage.isDiskFault`).
    static let otherSnapshot = ScanFailure.invalid(.checksumMismatch)
    static let misplacedChunk = ScanFailure.invalid(.invalid("offset of a snapshot chunk"))

    /// Converts the error for a file of this node.
    func damage(of file: ReadableFile) -> LogStoreError {
        switch self {
        case .invalid(let error): .damage(.snapshot(file: file.path, error))
        case .missingKey(let key): .missingKey(key, of: file.path)
        case .io(.io(_, let reason)): .damage(.unreadable(file: file.path, reason: reason))
        case .io(let error): error
        }
    }

    /// Converts the error for a received snapshot.
    func refusal(of header: SnapshotHeader) -> LogStoreError {
        switch self {
        case .invalid(let error):
            .invalidSnapshot(header.group, header.mark.position, error)
        case .missingKey(let key):
            .missingKey(key, of: "a snapshot of group \(header.group.rawValue) from another node")
        case .io(let error): error
        }
    }
}

struct SnapshotScanner {
    private let file: ReadableFile
    /// `nil` if sections are not decrypted: then sealed sections are returned empty.
    private let keys: SealingKeys?
    private let headerBytes: [UInt8]
    private var seal: SnapshotSeal?
    /// The offset of the next section.
    private var offset: UInt64 = 0
    /// The offset of the part that was read last.
    private(set) var lastOffset: UInt64 = 0
    private var totals = SnapshotFormat.Totals(chain: ChainValue(high: 0, low: 0))
    let header: SnapshotHeader
    /// The master key id and salt, if the sections are sealed.
    let sealedHead: SealedHead?

    init(_ file: ReadableFile, _ keys: SealingKeys?) throws(ScanFailure) {
        self.file = file
        self.keys = keys
        let fixed = try Self.read(file, at: 0, count: SnapshotFormat.fixedHeaderBytes)
        do {
            let count = try Self.headerRestBytes(fixed, of: file)
            let rest = try Self.read(file, at: UInt64(fixed.count), count: count)
            headerBytes = fixed + rest
            (header, sealedHead) = try SnapshotFormat.header(headerBytes)
            totals.chain = ChainHash.value(of: headerBytes)
            offset = UInt64(headerBytes.count)
        } catch {
            throw Self.failure(error)
        }
    }

    /// The header's checksum (not an authentication tag). It covers the random salt, so it changes
    /// when the file is resealed.
    var tag: UInt32 { headerBytes.suffix(4).reduce(0) { $0 << 8 | UInt32($1) } }

    /// Derives the file's key on the first call. Does nothing if the sections are not sealed, or if
    /// `keys` is `nil`.
    private mutating func openSeal() throws(ScanFailure) {
        guard let sealedHead, let keys, seal == nil else { return }
        do {
            let context = try keys.resume(sealedHead, purpose: SnapshotSeal.purpose)
            seal = SnapshotSeal(context: context, header: headerBytes)
        } catch {
            guard case .missingKey(let key) = error else { throw .invalid(.checksumMismatch) }
            throw .missingKey(key)
        }
    }

    /// Returns the next section; `nil` after the last one, if the whole file was valid.
    mutating func next() throws(ScanFailure) -> ArraySlice<UInt8>? {
        lastOffset = offset
        try openSeal()
        let start = try Self.read(file, at: offset, count: SnapshotFormat.frameBytes)
        do {
            guard start.first != SnapshotFormat.Kind.trailer.rawValue else {
                try readTrailer()
                return nil
            }
            let frame = try Self.decodeFrame(start)
            let body = try Self.read(file, at: offset + UInt64(start.count), count: frame.byteCount)
            let framed = start + body
            let section = try decodeSection(framed, frame)
            totals.add(framed[...], originalCount: frame.originalCount)
            offset += UInt64(framed.count)
            return section
        } catch {
            throw Self.failure(error)
        }
    }

    // The next two functions decode fields before their checksum can be verified. So they report
    // an invalid value as a checksum mismatch, which counts as a disk fault (`Damage.isDiskFault`).
    // The exception is an unknown version after correct magic bytes: another release may have
    // written the file, unless the header's checksum shows that the version was changed.

    private static func headerRestBytes(
        _ fixed: [UInt8],
        of file: ReadableFile
    ) throws(ScanFailure) -> Int {
        do throws(DecodeError) {
            return try SnapshotFormat.headerRestBytes(fixed)
        } catch {
            guard case .unknownTag = error else { throw .invalid(.checksumMismatch) }
            let isChanged = try hasChangedVersion(file)
            throw .invalid(isChanged ? .checksumMismatch : error)
        }
    }

    private static func decodeFrame(_ start: [UInt8]) throws(DecodeError) -> SnapshotFormat.Frame {
        do {
            return try SnapshotFormat.decodeFrame(start)
        } catch {
            throw .checksumMismatch
        }
    }

    /// Returns whether the header is valid with a known version instead of its own.
    private static func hasChangedVersion(_ file: ReadableFile) throws(ScanFailure) -> Bool {
        let count = Int(min(file.byteCount, UInt64(SnapshotFormat.headerBytesMax)))
        var bytes = try read(file, at: 0, count: count)
        for version in [SnapshotFormat.version, SnapshotFormat.sealedVersion] {
            bytes[SnapshotFormat.magic.count] = version
            if (try? SnapshotFormat.headerIfComplete(bytes)) != nil { return true }
        }
        return false
    }

    private func decodeSection(
        _ framed: [UInt8],
        _ frame: SnapshotFormat.Frame
    ) throws(DecodeError) -> ArraySlice<UInt8> {
        let isSealedWithoutKeys = sealedHead != nil && keys == nil
        guard isSealedWithoutKeys else {
            return try SnapshotFormat.decodeSection(framed, frame, seal, number: totals.sections)
        }
        guard frame.kind.isSealed else { throw .invalid("kind of a snapshot section") }
        try SnapshotFormat.verifyChecksum(framed, frame)
        return []
    }

    /// Checks the trailer against the sections that were read, and that the file ends after it.
    private mutating func readTrailer() throws {
        let bytes = try Self.read(file, at: offset, count: SnapshotFormat.trailerBytes)
        guard try SnapshotFormat.decodeTrailer(bytes) == totals else {
            throw DecodeError.invalid("totals of a snapshot")
        }
        var end = offset + UInt64(bytes.count)
        if sealedHead != nil {
            let tag = try Self.read(file, at: end, count: SealingContext.tagByteCount)
            try seal?.check(tag[...], of: bytes)
            end += UInt64(tag.count)
        }
        // No release writes bytes after the end, so they count as a disk fault. `trailingBytes`
        // would not: it also describes an intact section that this release cannot decode.
        guard file.byteCount == end else { throw DecodeError.checksumMismatch }
    }

    /// Checks only the authentication tag at the file's end, if it has one.
    mutating func checkEnd() throws(ScanFailure) {
        guard sealedHead != nil else { return }
        try openSeal()
        let count = SnapshotFormat.trailerBytes + SealingContext.tagByteCount
        guard file.byteCount >= UInt64(count) else { throw .truncated }
        let bytes = try Self.read(file, at: file.byteCount - UInt64(count), count: count)
        do {
            let trailer = Array(bytes.prefix(SnapshotFormat.trailerBytes))
            try seal?.check(bytes.suffix(SealingContext.tagByteCount), of: trailer)
        } catch {
            throw .invalid(error)
        }
    }

    private static func read(
        _ file: ReadableFile,
        at offset: UInt64,
        count: Int
    ) throws(ScanFailure) -> [UInt8] {
        let bytes: [UInt8]
        do {
            bytes = try file.read(at: offset, count: count)
        } catch {
            throw .io(error)
        }
        guard bytes.count == count else { throw .truncated }
        return bytes
    }

    /// Restores the type of an error from a block that throws both `ScanFailure` and `DecodeError`.
    private static func failure(_ error: any Error) -> ScanFailure {
        switch error {
        case let error as ScanFailure: error
        case let error as DecodeError: .invalid(error)
        default: .io(.io(call: "reading a snapshot", reason: "\(error)"))
        }
    }
}

extension SnapshotScanner {
    /// Reads a whole file that should be the snapshot `expected`, and passes its sections to `body`
    /// in order. If `body` throws, the snapshot counts as invalid.
    static func scan(
        _ file: ReadableFile,
        expected: SnapshotHeader,
        _ keys: SealingKeys,
        _ body: SectionConsumer
    ) throws(ScanFailure) {
        var scanner = try SnapshotScanner(file, keys)
        guard scanner.header == expected else { throw .otherSnapshot }
        try scanner.forEachSection(body)
    }

    /// Passes all sections to `body` in order. If `body` throws, the snapshot counts as invalid.
    mutating func forEachSection(_ body: SectionConsumer) throws(ScanFailure) {
        while let section = try next() {
            do {
                try body(section)
            } catch {
                throw .invalid(error)
            }
        }
    }
}

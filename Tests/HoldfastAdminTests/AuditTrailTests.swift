// Tests that the audit trail is complete after any crash, and that every change is detected.

import Bytes
import Foundation
import HoldfastAdmin
import NodeBasics
import TestKit
import Testing

@Suite("The audit trail", .serialized)
struct AuditTrailTests {
    private func withDirectory(_ body: (String) throws -> Void) throws {
        let directory = NSTemporaryDirectory() + "holdfast-audit-\(UUID().uuidString)"
        try FileManager.default.createDirectory(
            atPath: directory,
            withIntermediateDirectories: true
        )
        defer { try? FileManager.default.removeItem(atPath: directory) }
        try body(directory)
    }

    private func event(_ number: Int) -> JSON {
        ["number": .number(number), "subject": .text("a\",\"cursor\":\"0\"}\nb")]
    }

    /// Checks that the files are a whole trail, and returns the numbers of its events.
    private func numbers(inIntact files: [String]) throws -> [Int] {
        var check = AuditCheck()
        for file in files { #expect(try check.firstBreak(in: file) == nil, "\(file)") }
        #expect(!check.isContinued && !check.isUnfinished)
        return try files.flatMap { file in
            try String(contentsOfFile: file, encoding: .utf8).split(separator: "\n")
                .compactMap { $0.firstMatch(of: /"number":(\d+)/).flatMap { Int($0.1) } }
        }
    }

    /// Adds the events up to `end` as a reader does: after the trail's cursor.
    private func read(upTo end: Int, into trail: AuditTrail) throws {
        for _ in 0..<2 {
            let start = try #require(Int(trail.cursor))
            if try trail.add((start..<end).map(event), cursor: "\(end)") { return }
        }
        Issue.record("the trail accepts no batch")
    }

    enum Rotation: CaseIterable {
        case rename, renameAndCreate, compress, copyAndTruncate
    }

    @Test(
        "has each event once after another program rotates it, also while no process writes it",
        arguments: Rotation.allCases,
        [true, false]
    )
    func rotated(by rotation: Rotation, isRunning: Bool) throws {
        try withDirectory { directory in
            let path = directory + "/audit.log"
            func open() throws -> AuditTrail { try AuditTrail(path, bytesMax: 99_999, from: "0") }
            var trail: AuditTrail? = try open()
            for round in 1...2 {
                try read(upTo: round * 5, into: #require(trail))
                if !isRunning { trail = nil }
                rename(path + ".1", path + ".2")
                if rotation == .rename || rotation == .renameAndCreate {
                    #expect(rename(path, path + ".1") == 0)
                } else {
                    try FileManager.default.copyItem(atPath: path, toPath: path + ".1")
                    #expect((rotation == .compress ? unlink(path) : truncate(path, 0)) == 0)
                }
                if rotation == .renameAndCreate { close(creat(path, 0o600)) }
                if !isRunning { trail = try open() }
            }
            try read(upTo: 15, into: #require(trail))
            #expect(AuditCheck.files(of: path) == [path + ".2", path + ".1", path])
            #expect(try numbers(inIntact: AuditCheck.files(of: path)) == Array(0..<15))
        }
    }

    @Test("reads the events again that were added between a copy and the truncation")
    func addedDuringCopy() throws {
        try withDirectory { directory in
            let path = directory + "/audit.log"
            let trail = try AuditTrail(path, bytesMax: 99_999, from: "0")
            // Another trail begins with the same line, and is no copy.
            let other = try AuditTrail(path + "-other", bytesMax: 99_999, from: "0")
            try other.add((100..<107).map(event), cursor: "107")
            try read(upTo: 5, into: trail)
            try FileManager.default.copyItem(atPath: path, toPath: path + ".1")
            try read(upTo: 9, into: trail)
            #expect(truncate(path, 0) == 0)
            // Compression replaces the copy before the trail notices the truncation.
            try FileManager.default.copyItem(atPath: path + ".1", toPath: directory + "/packed")
            #expect(unlink(path + ".1") == 0)
            try read(upTo: 12, into: trail)
            #expect(try numbers(inIntact: [directory + "/packed", path]) == Array(0..<12))
        }
    }

    @Test("begins again if the stored position is damaged")
    func damagedPosition() throws {
        var random = SeededRandom(48)
        try withDirectory { directory in
            let path = directory + "/audit.log"
            let position = URL(fileURLWithPath: directory + "/.audit.log.position")
            try read(upTo: 3, into: AuditTrail(path, bytesMax: 99_999, from: "0"))
            let intact = try Data(contentsOf: position)
            for _ in 0..<20 {
                var bytes = intact
                bytes[random.below(bytes.count)] ^= 1 << random.below(8)
                try bytes.write(to: position)
                #expect(unlink(path) == 0)
                #expect(try AuditTrail(path, bytesMax: 99_999, from: "0").cursor == "0")
            }
        }
    }

    @Test("has each event once after a crash at any byte of any file")
    func crashes() throws {
        var random = SeededRandom(340)
        for _ in 0..<40 {
            try withDirectory { directory in
                let path = directory + "/audit.log"
                var written = 0
                while written < 60 {
                    // The reader continues after its cursor.
                    let trail = try AuditTrail(path, bytesMax: 2_000, from: "0")
                    written = try #require(Int(trail.cursor))
                    for _ in 0..<random.below(6) {
                        let count = 1 + random.below(5)
                        try trail.add(
                            (written..<written + count).map(event),
                            cursor: "\(written + count)"
                        )
                        written += count
                    }
                    guard random.chance(60) else { continue }
                    // The last write was incomplete.
                    let handle = try #require(FileHandle(forWritingAtPath: path))
                    let size = Int(try handle.seekToEnd())
                    // If a file replaced another one, its first line was already durable.
                    let first = try Data(contentsOf: URL(fileURLWithPath: path))
                        .firstIndex(of: UInt8(ascii: "\n"))
                    let least = AuditCheck.files(of: path).count > 1 ? first.map { $0 + 1 } ?? 0 : 0
                    try handle.truncate(atOffset: UInt64(least + random.below(size - least + 1)))
                    // The position is stored only after a complete write.
                    unlink(directory + "/.audit.log.position")
                    written = 0
                }
                let numbers = try numbers(inIntact: AuditCheck.files(of: path))
                #expect(numbers == Array(0..<(numbers.count)))
                #expect(numbers.count >= 60)
            }
        }
    }

    @Test("reveals each line that was changed, removed, added or moved")
    func changes() throws {
        try withDirectory { directory in
            let path = directory + "/audit.log"
            let trail = try AuditTrail(path, bytesMax: 1_000_000, from: "0")
            try trail.add((0..<20).map(event), cursor: "20")
            let lines = try String(contentsOfFile: path, encoding: .utf8).split(separator: "\n")
            func firstBreak(_ change: (inout [Substring]) -> Void) throws -> Int? {
                var changed = lines
                change(&changed)
                let other = directory + "/changed"
                try (changed.joined(separator: "\n") + "\n")
                    .write(toFile: other, atomically: true, encoding: .utf8)
                var check = AuditCheck()
                return try check.firstBreak(in: other)
            }
            #expect(try firstBreak { _ in } == nil)
            #expect(try firstBreak { $0[5].replace("\"number\":4", with: "\"number\":5") } == 7)
            #expect(try firstBreak { $0.remove(at: 7) } == 8)
            #expect(try firstBreak { $0.swapAt(2, 3) } == 3)
            #expect(try firstBreak { $0.insert("{}", at: 1) } == 2)
            #expect(try firstBreak { $0.removeFirst() } == 1)
            // Only a hash from another source reveals that the end is missing.
            let short = directory + "/short"
            try (lines.dropLast().joined(separator: "\n") + "\n")
                .write(toFile: short, atomically: true, encoding: .utf8)
            for (file, isFound) in [(path, true), (short, false)] {
                var check = AuditCheck(lookingFor: trail.head)
                #expect(try check.firstBreak(in: file) == nil)
                #expect(check.isFound == isFound)
            }
        }
    }

    @Test("is written by one process, and refuses files of another kind")
    func refused() throws {
        try withDirectory { directory in
            let path = directory + "/audit.log"
            let trail = try AuditTrail(path, bytesMax: 1_000, from: "0")
            #expect(throws: FatalReason.self) {
                try AuditTrail(path, bytesMax: 1_000, from: "0")
            }
            try trail.add([event(0)], cursor: "1")
            let other = directory + "/notes"
            try "my notes\n".write(toFile: other, atomically: true, encoding: .utf8)
            #expect(throws: FatalReason.self) {
                try AuditTrail(other, bytesMax: 1_000, from: "0")
            }
            #expect(try String(contentsOfFile: other, encoding: .utf8) == "my notes\n")
        }
    }
}

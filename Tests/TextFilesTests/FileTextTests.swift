// Tests how files and pipes are read, and split into lines.

import FoundationEssentials
import Glibc
import TestKit
import Testing
import TextFiles

@Suite("Text files")
struct FileTextTests {
    private func password(inFile bytes: [UInt8]) throws -> String {
        let file = FileManager.default.temporaryDirectory.appending(path: "text-\(UUID())")
        try Data(bytes).write(to: file)
        defer { unlink(file.path) }
        return try FileText.password(file.path)
    }

    @Test("a pipe is read, as for '--password-file <(COMMAND)'")
    func piped() throws {
        var ends: [CInt] = [-1, -1]
        try #require(pipe(&ends) == 0)
        defer { close(ends[0]) }
        write(ends[1], "\u{feff}pw \r\n", 8)
        close(ends[1])
        #expect(try FileText.privatePassword("/dev/fd/\(ends[0])") == "pw")
    }

    @Test(
        "a password is refused if the file and its directory let all users read it",
        arguments: [
            (0o755, 0o644, false), (0o711, 0o604, false), (0o755, 0o640, true),
            (0o750, 0o644, true),
        ] as [(mode_t, mode_t, Bool)]
    )
    func privacy(directoryMode: mode_t, fileMode: mode_t, isAccepted: Bool) throws {
        // Not in $TMPDIR, which may be private.
        let directory = "/tmp/text-\(UUID())"
        let (file, link) = (directory + "/inner/password", directory + ".link")
        try FileManager.default.createDirectory(
            atPath: directory + "/inner",
            withIntermediateDirectories: true
        )
        defer { try? FileManager.default.removeItem(atPath: directory) }
        try "pw".write(toFile: file, atomically: false, encoding: .utf8)
        try #require(symlink(file, link) == 0)
        defer { unlink(link) }
        for (path, mode) in [
            (directory, directoryMode), (directory + "/inner", 0o755), (file, fileMode),
        ] {
            try #require(chmod(path, mode) == 0)
        }
        for path in [file, link] {
            #expect((try? FileText.privatePassword(path)) == (isAccepted ? "pw" : nil), "\(path)")
        }
    }

    @Test("an endless device, a directory and a missing file are refused with the reason")
    func unreadable() {
        let cases = [("/dev/zero", "over 4096"), ("/", "directory"), ("/no/file", "No such file")]
        for (path, reason) in cases {
            let error = #expect(throws: FileText.ReadError.self) { try FileText.password(path) }
            #expect(error?.reason.contains(reason) == true, "\(path)")
        }
    }

    @Test(
        "Latin-1, and UTF-16 that is cut off or lacks its mark, are refused and not misread",
        arguments: [[0x70, 0xe4], [0xff, 0xfe, 0x70, 0, 0x77], [0x70, 0, 0x77, 0]] as [[UInt8]]
    )
    func otherEncodings(bytes: [UInt8]) {
        #expect(throws: FileText.ReadError.self) { try password(inFile: bytes) }
    }

    @Test("any mix of line ends and trailing blanks gives the same lines")
    func lines() {
        var random = SeededRandom(1)
        for _ in 0..<500 {
            let lines = (0...random.below(5)).map { _ in random.pick(["a: 1", "x\ty", "#"]) }
            let saved = lines.map { $0 + random.pick(["\n", "\r\n", "\r"]) }
            #expect(saved.joined().trimmedLines == lines + [""])
            #expect(lines.map { $0 + " \t" }.joined(separator: "\r\n").trimmedLines == lines)
            let marked = saved.map { random.pick(["", "\u{feff}", " \t"]) + $0 }.joined()
            let found = Array(marked.utf8).asciiLines.map { String(decoding: $0, as: UTF8.self) }
            #expect(found == lines + [""])
        }
    }
}

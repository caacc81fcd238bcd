// Log lines to standard error, whose reader stalls, goes away or returns.

import Foundation
import Testing

@testable import HoldfastServer

@Suite("Log lines")
struct LogOutputTests {
    @Test("a full queue drops lines, and reports where and how many")
    func bounded() {
        // Each line takes 2 bytes and the overhead.
        var queue = LogQueue(bytesMax: 2 * (2 + Limits.logLineOverheadBytes))
        for line in ["a", "b", "c", "d"] { queue.add(line) }
        queue.add("e", mustFit: true)
        queue.add("f")
        #expect(
            queue.takeAll() == [
                .line("a\n"), .line("b\n"), .dropped(2), .line("e\n"), .dropped(1),
            ]
        )
        queue.add("g")
        #expect(queue.takeAll() == [.line("g\n")])
        #expect(queue.takeAll() == [])
    }

    @Test(
        "text of users stays on one line and cannot control a terminal",
        arguments: [
            ("a\nb\r\n", #"a\nb\r"# + "\n"),
            ("a\u{1b}[2Jb\u{9b}c", #"a\u{1B}[2Jb\u{009B}c"# + "\n"),
            ("a\u{2028}b\u{202e}c\u{0}", #"a\u{2028}b\u{202E}c\0"# + "\n"),
            ("Zoë \u{1f600} C:\\ \"x\"\n", "Zoë \u{1f600} C:\\ \"x\"\n"),
            ("", "\n"),
        ]
    )
    func oneLine(text: String, line: String) {
        var queue = LogQueue(bytesMax: 1_000)
        queue.add(text)
        #expect(queue.takeAll() == [.line(line)])
    }

    /// A pipe, and the output that writes to it. The writing end stays open until the process ends.
    private struct Bench {
        let reader: CInt
        let output: LogOutput

        init(bytesMax: Int) throws {
            var ends: [CInt] = [0, 0]
            try #require(pipe(&ends) == 0)
            reader = ends[0]
            _ = fcntl(reader, F_SETFL, O_NONBLOCK)
            output = LogOutput(ends[1], bytesMax: bytesMax)
        }

        /// Returns what is in the pipe now.
        func read() -> String {
            var text: [UInt8] = []
            var piece = [UInt8](repeating: 0, count: 65_536)
            while case let count = Glibc.read(reader, &piece, piece.count), count > 0 {
                text += piece[..<count]
            }
            return String(decoding: text, as: UTF8.self)
        }
    }

    @Test("a reader that stalls blocks no caller, and is told later how many lines are missing")
    func stalled() throws {
        let bench = try Bench(bytesMax: 100_000)
        defer { close(bench.reader) }
        // More than the pipe and the queue hold, even while the thread holds a full queue of its
        // own.
        let filling = String(repeating: "x", count: 1_000)
        let count = 1_000
        for number in 0..<count { bench.output.write("\(number) \(filling)") }
        #expect(!bench.output.flush(within: 1_000_000))
        var text = ""
        // Each round empties the pipe, so that the thread can continue.
        while !bench.output.flush(within: 10_000_000) { text += bench.read() }
        text += bench.read()
        let lines = text.split(separator: "\n")
        let numbers = lines.filter { $0.hasSuffix(filling) }.compactMap { line in
            line.split(separator: " ").first.flatMap { Int($0) }
        }
        #expect(numbers == numbers.sorted())
        let reports = lines.filter { $0.contains("log lines were dropped") }
        let missing = reports.flatMap { line in
            line.split(separator: " ").filter { $0.hasPrefix("lines=") }
        }.compactMap { Int($0.dropFirst(6)) }
        #expect(missing.reduce(0, +) > 0)
        #expect(numbers.count + missing.reduce(0, +) == count)
        #expect(reports.allSatisfy { $0.contains(" warning holdfastd: lines=") })
    }

    @Test("a reader that has gone away ends neither the process nor the wait for the last line")
    func gone() throws {
        let bench = try Bench(bytesMax: 1_000)
        bench.output.write("read")
        #expect(bench.output.flush(within: 60_000_000_000))
        #expect(bench.read() == "read\n")
        close(bench.reader)
        bench.output.writeLast("nobody reads this")
        #expect(bench.output.flush(within: 60_000_000_000))
    }
}

// Tests which sessions a restore ends, and which lists it refuses.

import Bytes
import HoldfastWire
import Sealing
import Testing

@testable import HoldfastAdmin

@Suite("The list of ended sessions for a restore")
struct RestoreTests {
    private let handles = [SessionHandle(high: 1, low: 2), SessionHandle(high: 3, low: 1 << 20)]
        // The slot, in the lowest bits, is determined by the rest of the text.
        .map { Self.wellFormed($0) }

    /// Returns the handle with the same random bits and the slot of its text.
    private static func wellFormed(_ handle: SessionHandle) -> SessionHandle {
        let mask = UInt64(HashSlot.count - 1)
        for slot in 0..<HashSlot.count {
            let next = SessionHandle(high: handle.high, low: handle.low & ~mask | UInt64(slot))
            if SessionHandle(text: next.text) == next { return next }
        }
        preconditionFailure("every handle has a slot")
    }

    private func problem(_ text: String) -> EndedSessions.Problem? {
        do {
            _ = try EndedSessions(text)
            return nil
        } catch {
            return error
        }
    }

    @Test(
        "every line counts, with any line end and letter case",
        arguments: ["\n", "\r\n", "\r"]
    )
    func lines(end: String) throws {
        let lines = [
            "# ended since", "", "\(handles[0]) logout 2026-11-28  ",
            "\t\(handles[1])\tRotated\t\(handles[0])",
        ]
        for last in ["", end] {
            let list = try EndedSessions(lines.joined(separator: end) + last)
            #expect(list.ids.map(\.handle) == handles)
            #expect(list.ids.map(\.wasRotated) == [false, true])
        }
        #expect(problem(lines.dropLast().joined(separator: end) + end + "x") != nil)
        let bad = "\(handles[0])\(end)\(end)nobody\(end)\(handles[1])"
        #expect(problem(bad) == .noHandle(line: 3, isLast: false))
    }

    @Test("a line truncated by a crash is skipped if the whole line follows")
    func fragments() throws {
        let (one, two) = ("\(handles[0])", "\(handles[1])")
        let list = try EndedSessions(
            "\(one) rot\n\n\(one) rotated\n\(two.dropLast(9))\n\(two) revoked"
        )
        #expect(list.ids.map(\.handle) == handles)
        #expect(list.ids.map(\.wasRotated) == [true, false])
        #expect(problem("\(two) x\n\(one.dropLast())\n") == .noHandle(line: 2, isLast: true))
        #expect(problem("\(one.dropLast())\n\(two)") == .noHandle(line: 1, isLast: false))
        #expect(problem("\(two)\n\(one) rotate") == .truncatedWord(line: 2))
    }

    @Test(
        "a header without a valid time is refused, unless the next line repeats it",
        arguments: ["since 2026-12", "since", "sin", "since 2026-12-20T01:00:00Z x"]
    )
    func invalidTime(end: String) {
        let header = "# cluster aa \(end)"
        #expect(problem("\(header)\n\(handles[0])") == .invalidTime(line: 1))
        #expect(problem("\(handles[0])\n\(header)\n") == .invalidTime(line: 2))
        let whole = "# cluster aa since 2026-12-20T02:00:00Z"
        #expect(problem("\(header)\n\n\(whole)\n\(handles[0])") == nil)
    }

    @Test("two handles on a line are refused, since the second would be ignored")
    func severalHandles() {
        let (one, two) = ("\(handles[0])", "\(handles[1])")
        for line in ["\(one) \(two)", "\(one) revo\(two)", "\(one) revoked\(two) revoked"] {
            #expect(problem("# \n\(line)") == .severalHandles(line: 2))
        }
        #expect(problem(one + two) == .noHandle(line: 1, isLast: true))
    }

    @Test("a list with missing events, or without handles, is refused")
    func gaps() {
        #expect(problem("\(handles[0])\nLost 3\n") == .lost(line: 2))
        for text in ["", "\n\n", "# nothing\n"] { #expect(problem(text) == .empty) }
    }

    @Test("a list is complete until the latest whole mark of the backup's cluster")
    func completeness() throws {
        let time = try #require(CreationTime("2026-12-20T02:00:00Z"))
        let list = try EndedSessions(
            """
            # complete until 2026-12-20T09:00:00Z
            # cluster aa
            \(handles[0]) revoked
            # complete until 2026-12-20T01:00:00Z
            # complete until \(time)
            # complete until 2026-12-20T03:0
            # cluster bb continued 2026-12-20T04:00:00Z
            # complete until 2026-12-20T05:00:00Z
            """
        )
        #expect(list.completeUntil(in: "aa") == time)
        #expect(try EndedSessions("# cluster aa\n\(handles[0])").completeUntil(in: "aa") == nil)
    }

    @Test("a missing part or a loss is refused, unless the backup is later")
    func missingParts() throws {
        func part(_ hour: Int, follows count: Int, _ line: String) -> String {
            "\n# cluster aa continued 2026-12-20T0\(hour):00:00Z\n"
                + "# follows \(count) handles\n\(line)\n"
        }
        func isAccepted(_ text: String, taken hour: Int) throws -> Bool {
            let time = try #require(CreationTime("2026-12-20T0\(hour):00:00Z"))
            return (try? EndedSessions(text).check(cluster: "aa", taken: time)) != nil
        }
        let first = part(1, follows: 7, "\(handles[0])")
        let (second, third) = (part(3, follows: 8, "\(handles[1])"), part(5, follows: 9, ""))
        #expect(try isAccepted(first + second + third, taken: 2))
        // A run was killed before it saved its position, and another within its count.
        #expect(try isAccepted(first + second + second + "# follows 1" + third, taken: 2))
        #expect(try !isAccepted(first + third, taken: 4))
        #expect(try isAccepted(first + third, taken: 6))
        let loss = first + part(3, follows: 8, "lost 1")
        #expect(try [2, 3, 4].map { try isAccepted(loss, taken: $0) } == [false, false, true])
        #expect(try !isAccepted(first + "lost 1", taken: 4))
    }

    @Test("salvaged data has the time of the earliest group with sessions")
    func salvagedTime() {
        #expect(Salvage.takenAt([(11, 5), (10, 1), (0, 0), (3, 0)]) == 10)
        #expect(Salvage.takenAt([(11, 0), (0, 0)]) == 11)
    }

    @Test("a list of another cluster, or one that begins after the backup, is refused")
    func otherBackup() throws {
        func hour(_ hour: Int) throws -> CreationTime {
            try #require(CreationTime("2026-12-20T0\(hour):00:00Z"))
        }
        func headerComment(_ kind: EndedSessions.Start.Kind, _ time: Int) throws -> String {
            "# cluster aa \(kind.rawValue) \(try hour(time))"
        }
        let text = try [
            headerComment(.new, 1), "\(handles[0])", headerComment(.continued, 5),
            headerComment(.new, 3),
            "\(handles[1])", headerComment(.new, 2),
        ].joined(separator: "\n")
        let list = try EndedSessions(text)
        try list.check(cluster: "aa", taken: hour(3))
        let late = EndedSessions.Problem.startsLate(line: 4, try hour(3), taken: try hour(2))
        #expect(throws: late) { try list.check(cluster: "aa", taken: hour(2)) }
        #expect(throws: EndedSessions.Problem.otherCluster("bb")) {
            try list.check(cluster: "bb", taken: hour(4))
        }
        // The lines of the earlier run are in another file.
        let rest = try EndedSessions("\(headerComment(.continued, 3))\n\(handles[0])")
        #expect(throws: EndedSessions.Problem.self) {
            try rest.check(cluster: "aa", taken: hour(2))
        }
        try rest.check(cluster: "aa", taken: hour(3))
        // A list that a user wrote has neither comment.
        try EndedSessions("\(handles[0])").check(cluster: "bb", taken: hour(1))
    }
}

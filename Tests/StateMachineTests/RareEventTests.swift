// Rare events outlast the routine ones.

import Bytes
import StateInvariants
import Testing

@testable import Keyspace
@testable import StateMachine

@Suite("Rare events")
struct RareEventTests {
    private var machine = StateMachine.fresh()

    private mutating func start(at level: ClusterLevel) {
        _ = machine.apply(.raiseLevel(level))
        machine.at(1)
    }

    /// Each takes about a kilobyte.
    private mutating func add(_ count: Int, _ kind: SessionEvent.Kind, of subject: String) {
        var event = SessionEvent(kind, handle(1), at: machine.time)
        event.subject = bytes(subject)
        let text = ArraySlice(repeating: 97 as UInt8, count: 256)
        (event.reason, event.actor, event.ip) = (text, text, text)
        for _ in 0..<count { machine.events.append(event) }
    }

    private func kinds(of subject: String) -> [SessionEvent.Kind] {
        machine.history(of: bytes(subject), limit: 1_000).map(\.kind)
    }

    @Test("survive a flood of logins, and signs also one of moves", arguments: [5, 6] as [UInt8])
    mutating func floods(level: UInt8) throws {
        start(at: ClusterLevel(rawValue: level))
        for kind in [.created, .newDevice, .twoPlaces] as [SessionEvent.Kind] {
            add(1, kind, of: "alice")
        }
        #expect(machine.allEventsSince == nil)
        machine.at(9)
        add(6_000, .created, of: "crowd")
        #expect(kinds(of: "alice") == (level == 6 ? [.twoPlaces, .newDevice] : []))
        #expect(machine.allEventsSince == .test(9))
        // A reader is told of its gap, and gets no event from before it.
        #expect(machine.events(after: .zero, limit: 1) == nil)
        #expect(machine.events(after: nil, limit: 1)?.first?.subject == bytes("crowd"))
        var copy = try StateMachine(snapshot: machine.encodedSnapshot())
        for _ in 0..<2 {
            add(8_000, .moved, of: "crowd")
            swap(&machine, &copy)
        }
        #expect(copy.digest == machine.digest)
        #expect(kinds(of: "alice") == (level == 6 ? [.twoPlaces] : []))
        add(8_000, .mismatch, of: "crowd")
        #expect(kinds(of: "alice") == [] && machine.eventBytes <= EventLog.bytesMax)
    }

    @Test("are split, trimmed, erased and expired like all others")
    mutating func ends() throws {
        start(at: .sixth)
        for subject in ["alice", "bob"] { add(1, .twoPlaces, of: subject) }
        add(6_000, .created, of: "crowd")
        let part = machine.events.filtered { $0.subject == bytes("bob") }
        #expect(part.thinnedCount == 1 && part.chunks.count == 1 && part.isFullyRestored)
        _ = machine.apply(.forget(ForgetSubject(subject: bytes("alice"))))
        machine.events.trim(to: 20_000)
        #expect(machine.eventBytes <= 20_000)
        #expect(kinds(of: "alice") == [] && kinds(of: "bob") == [.twoPlaces])
        machine = try StateMachine(snapshot: machine.encodedSnapshot())
        machine.at(31 * 86_400_000)
        #expect(machine.eventBytes == 0 && machine.events.thinnedCount == 0)
        #expect(try StateMachine(snapshot: machine.encodedSnapshot()).digest == machine.digest)
    }

    @Test("a first device is reported if the subject has a live session")
    mutating func firstDevice() {
        start(at: .sixth)
        _ = machine.apply(.create(login(1, "alice")))
        for (number, subject) in [(2, "alice"), (3, "alice"), (4, "bob")] {
            var create = login(number, subject)
            create.deviceID = 7
            _ = machine.apply(.create(create))
        }
        #expect(kinds(of: "alice") == [.created, .newDevice, .created, .created])
        #expect(kinds(of: "bob") == [.created])
    }

    @Test("pages of a history have each event once")
    mutating func pages() {
        start(at: .sixth)
        add(25, .renewed, of: "alice")
        var seen: [SessionEvent] = []
        for _ in 0..<4 {
            seen += machine.history(of: bytes("alice"), before: seen.last?.id, limit: 10)
        }
        #expect(seen.count == 25 && seen == machine.history(of: bytes("alice"), limit: 100))
    }
}

// Sessions that end with their parent. The simulator's `Household` mixes them with limits.

import Bytes
import Testing

@testable import Keyspace
@testable import StateMachine

@Suite("Parents")
struct ParentTests {
    private var machine = StateMachine.latest

    private func child(
        _ number: Int,
        of parent: Int,
        _ subject: String = "alice",
        lifetime: UInt64 = 10_000_000
    ) -> Command {
        var create = login(number, subject, idle: 0, lifetime: lifetime)
        create.parent = HashedID(handle(parent), digest(parent))
        return .create(create)
    }

    private mutating func logIn(idle: UInt64 = 0, policy: String = "") {
        var create = login(1, "alice", idle: idle)
        (create.policy, create.assurance) = (bytes(policy), 2)
        _ = machine.apply(.create(create))
        machine.at(10)
        _ = machine.apply(child(2, of: 1))
    }

    @Test("a child has its parent's login, and needs a valid parent of its subject")
    mutating func creation() throws {
        logIn()
        #expect(machine.session(handle(2))?.login == Login(assurance: 2, at: .test(0)))
        #expect(machine.apply(child(2, of: 1)) != .handleTaken)
        for refused in [child(3, of: 2), child(3, of: 9), child(3, of: 1, "bob")] {
            #expect(machine.apply(refused) == .refused(.noParent))
        }
        var writer = ByteWriter()
        child(3, of: 1).encode(into: &writer)
        var reader = ByteReader(writer.bytes)
        #expect(try Command(from: &reader) == child(3, of: 1) && child(3, of: 1).level == .latest)
    }

    @Test("the child that ends first gives way")
    mutating func limit() {
        logIn()
        for number in 3..<3 + Limits.children {
            _ = machine.apply(child(number, of: 1, lifetime: 60_000))
        }
        #expect([2, 3, 4].map { machine.status($0) } == [.valid, .revoked, .valid])
    }

    @Test("a logout of the others keeps the trust in the device of a parent", arguments: [1, 2])
    func trust(kept: Int) {
        var (machine, create) = (machine, login(1, "alice"))
        (create.assurance, create.deviceID) = (2, 7)
        _ = machine.apply(.create(create))
        _ = machine.apply(child(2, of: 1))
        _ = machine.apply(.revokeAll(RevokeSubject(subject: bytes("alice"), except: handle(kept))))
        (create.handle, create.assurance) = (handle(3), 1)
        _ = machine.apply(.create(create))
        #expect(
            machine.status(1) == .valid && machine.session(handle(3))?.loginDevice?.assurance == 2
        )
    }

    @Test("a logout of all counts each session once, and its events have the reason")
    mutating func logOutAll() {
        logIn()
        let note = RevocationNote(reason: bytes("lost"))
        #expect(
            machine.apply(.revokeAll(RevokeSubject(subject: bytes("alice"), note: note)))
                == .revoked(2)
        )
        let events = machine.history(of: bytes("alice"), limit: 2)
        #expect(
            events.map(\.handle) == [handle(2), handle(1)]
                && events.allSatisfy { $0.reason == note.reason }
        )
        #expect(machine.isConsistent)
    }

    @Test("a child ends at its parent's deadline, before the timer wheel reaches that")
    mutating func expiry() throws {
        logIn(idle: 1_000)
        let end = try #require(machine.session(handle(1))).deadline
        #expect(
            machine.validate(handle(2), digest(2), now: end, purpose: .peek).followUp == .logTime
        )
        guard case .expiring = machine.liveness(of: [handle(2)], now: end)[0] else {
            throw DecodeError.invalid("the child counts as alive")
        }
        var lagging = machine
        lagging.time = end
        #expect(lagging.status(2) == .revoked && lagging.list(bytes("alice")).isEmpty)
        #expect(lagging.apply(.touch([handle(2)])) == .touched(0))
        machine.beginEntry(at: end, commandCount: 1, index: 2)
        #expect(
            machine.status(2) == .revoked && machine.gauges.sessions == 0 && machine.isConsistent
        )
    }

    @Test("a child ends with its parent's policy, before the sweep reaches the parent")
    mutating func policy() {
        for number in 100..<100 + Limits.sweepStepsPerEntry {
            _ = machine.apply(.create(login(number, "u\(number)")))
        }
        _ = machine.apply(.setPolicy(SessionPolicy(name: bytes("app"), revision: 1)))
        machine.at(0)
        logIn(policy: "app")
        #expect(machine.apply(.endPolicy(EndPolicy(name: bytes("app")))) == .ok)
        #expect(machine.sweep != nil && machine.status(2) == .revoked)
        machine.at(11)
        #expect(machine.status(2) == .revoked && machine.isConsistent)
    }
}

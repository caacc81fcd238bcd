// LOCK and UNLOCK of a session.

import Bytes
import StateInvariants
import Testing

@testable import Keyspace
@testable import StateMachine

@Suite("Session locks")
struct LockTests {
    private var machine: StateMachine

    init() {
        machine = StateMachine.fresh()
        _ = machine.apply(.create(login(1, "alice")))
    }

    private mutating func lock(
        _ request: UInt64,
        lease: UInt64 = 10_000,
        waits: Bool = true
    ) -> Outcome {
        machine.apply(
            .lock(
                LockSession(
                    id: HashedID(handle(1), digest(1)),
                    request: RequestID(rawValue: request) ?? .one,
                    lease: Milliseconds(lease),
                    waits: waits
                )
            )
        )
    }

    private mutating func unlock(_ fence: UInt64) -> Outcome {
        machine.apply(
            .unlock(UnlockSession(id: HashedID(handle(1), digest(1)), fence: fence))
        )
    }

    @Test("after a restore, fencing numbers exceed all that the lost cluster can have issued")
    mutating func restored() {
        machine.at(1_000)
        machine.noteRestore()
        machine.at(2_000)
        let fence = machine.time.millisecondsSince1970 * 1_000
        #expect(lock(1) == .locked(fence: fence, until: .test(12_000)))
        #expect(unlock(fence) == .integer(1))
        #expect(lock(2) == .locked(fence: fence + 1, until: .test(12_000)))
    }

    @Test(
        "one caller holds the lock, others get its deadline, and fencing numbers grow"
    )
    mutating func grants() {
        #expect(lock(1) == .locked(fence: 1, until: .test(10_000)))
        #expect(lock(2, waits: false) == .lockHeld(until: .test(10_000)))
        #expect(lock(1) == .locked(fence: 1, until: .test(10_000)), "a retry")
        #expect(unlock(7) == .integer(0))
        #expect(unlock(1) == .integer(1))
        #expect(unlock(1) == .integer(0))
        #expect(lock(2) == .locked(fence: 2, until: .test(10_000)))
        #expect(machine.checkInvariants() == [])
    }

    @Test("a lease expires, and its fencing number then unlocks nothing")
    mutating func lease() {
        _ = lock(1)
        machine.at(9_999)
        #expect(lock(2, waits: false) == .lockHeld(until: .test(10_000)))
        machine.at(10_000)
        #expect(unlock(1) == .integer(0))
        #expect(lock(2) == .locked(fence: 2, until: .test(20_000)))
        #expect(unlock(1) == .integer(0))
    }

    @Test("waiting callers get the lock in order, as long as they keep asking")
    mutating func order() {
        _ = lock(1)
        #expect(lock(2) == .lockHeld(until: .test(10_000)))
        #expect(lock(3) == .lockHeld(until: .test(10_000)))
        _ = unlock(1)
        // Neither the third nor a fourth caller may overtake the second.
        #expect(lock(3) == .lockHeld(until: .test(5_000)))
        #expect(lock(4, waits: false) == .lockHeld(until: .test(5_000)))
        #expect(lock(2) == .locked(fence: 2, until: .test(10_000)))
        machine.at(4_000)
        #expect(lock(3) == .lockHeld(until: .test(10_000)))
        _ = unlock(2)
        machine.at(8_999)
        #expect(lock(4) == .lockHeld(until: .test(9_000)))
        machine.at(9_000)
        #expect(
            lock(4) == .locked(fence: 3, until: .test(19_000)),
            "the third caller stopped asking"
        )
    }

    @Test("a caller that stops waiting does not block others")
    mutating func leaves() {
        _ = lock(1)
        _ = lock(2)
        #expect(lock(2, waits: false) == .lockHeld(until: .test(10_000)))
        _ = unlock(1)
        #expect(lock(3, waits: false) == .locked(fence: 2, until: .test(10_000)))
    }

    @Test("the lock queue is bounded")
    mutating func bounded() {
        _ = lock(1_000)
        for request in 1...UInt64(Limits.lockQueueLength) + 5 { _ = lock(request) }
        #expect(machine.session(handle(1))?.lock.queue.count == Limits.lockQueueLength)
        _ = unlock(1)
        machine.at(6_000)
        #expect(lock(2_000) == .locked(fence: 2, until: .test(16_000)))
        #expect(machine.session(handle(1))?.lock.queue == [])
    }

    @Test("a lock is kept in snapshots and through rotations")
    mutating func carried() throws {
        _ = lock(1)
        _ = lock(2)
        machine = try StateMachine(snapshot: machine.encodedSnapshot())
        #expect(lock(1) == .locked(fence: 1, until: .test(10_000)))
        let field = SessionField(name: bytes("a"), value: bytes("1"))
        let set = SetFields(id: HashedID(handle(1), digest(1)), fields: [field])
        #expect(machine.apply(.setFields(set)) == .version(2))
        #expect(lock(3, waits: false) == .lockHeld(until: .test(10_000)))
        let rotate = rotation(of: 1, to: 2, grace: Milliseconds(1_000))
        _ = machine.apply(.rotate(rotate))
        #expect(machine.session(handle(2))?.lock.fence == 1)
        #expect(unlock(1) == .integer(1), "with the old id, in its grace period")
        machine.at(1_000)
        #expect(lock(2) == .ended(.rotated))
        #expect(machine.checkInvariants() == [])
    }

    @Test("the lock ends with its session, and a lock with a lease of zero is refused")
    mutating func ends() {
        #expect(lock(1, lease: 0) == .refused(.zeroLifetime))
        _ = lock(1)
        _ = machine.apply(.revoke(RevokeSession(handle: handle(1))))
        #expect(lock(1) == .ended(.revoked))
        #expect(unlock(1) == .ended(.revoked))
    }

    @Test("malformed lock bytes are rejected")
    func hostile() throws {
        func read(_ body: (inout ByteWriter) -> Void) throws -> SessionLock {
            var writer = ByteWriter()
            body(&writer)
            var reader = ByteReader(writer.bytes)
            let lock = try SessionLayout.readLock(&reader)
            try reader.expectEnd()
            return lock
        }
        let held = SessionLock(
            fence: 3,
            holder: SessionLock.Claim(request: .one, until: .test(1)),
            queue: [SessionLock.Claim(request: .one, until: .test(2))]
        )
        #expect(try read { SessionLayout.write(held, to: &$0) } == held)
        #expect(throws: DecodeError.self) {
            try read {
                $0.writeVarint(1)
                $0.write(UInt8(1))
                $0.writeCount(0)
            }
        }
        #expect(throws: DecodeError.self) { try read { $0.writeVarint(.max) } }
        #expect(throws: DecodeError.invalid("a lock claim has request id 0")) {
            try read {
                $0.writeVarint(1)
                $0.write(UInt8(0))
                $0.writeCount(1)
                $0.write(UInt64(0))
                $0.writeVarint(5)
            }
        }
    }
}

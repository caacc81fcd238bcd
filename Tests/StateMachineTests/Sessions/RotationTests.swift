// Rotation: the session continues under a new id.

import Bytes
import StateInvariants
import Testing

@testable import Keyspace
@testable import StateMachine

@Suite("Rotation")
struct RotationTests {
    private func rotate(
        _ old: Int,
        to new: Int,
        grace: UInt64 = 30_000,
        sealed: String = "sealed",
        assurance: UInt8? = nil
    ) -> Command {
        var rotate = rotation(of: old, to: new, grace: Milliseconds(grace), sealed: bytes(sealed))
        rotate.assurance = assurance
        return .rotate(rotate)
    }

    private func machine() -> StateMachine {
        var machine = StateMachine.fresh()
        var create = login(1, "alice")
        create.fields = [SessionField(name: bytes("cart"), value: bytes("3 books"))]
        create.assurance = 1
        create.device = bytes("phone")
        _ = machine.apply(.create(create))
        return machine
    }

    private func validation(_ number: Int, of machine: StateMachine) -> Validation {
        machine.validate(handle(number), digest(number), now: machine.time, purpose: .peek)
    }

    private func successor(_ outcome: Outcome) -> SessionHandle? {
        if case .rotated(let rotated) = outcome { rotated.successor } else { nil }
    }

    @Test("the session continues under the new id with all its data")
    func carries() throws {
        var machine = machine()
        machine.at(60_000)
        guard case .rotated(let rotated) = machine.apply(rotate(1, to: 2, assurance: 2)) else {
            Issue.record("not rotated")
            return
        }
        #expect(rotated.successor == handle(2))
        let view = try #require(machine.session(handle(2)))
        #expect(view.info == rotated.info)
        #expect(view.subject == bytes("alice"))
        #expect(view.device == bytes("phone"))
        #expect(view.field(bytes("cart")) == bytes("3 books"))
        #expect(view.assurance == 2)
        #expect(view.createdAt == .test(0))
        #expect(view.issuedAt == .test(60_000))
        #expect(view.lastTouch == .test(60_000), "a rotation counts as a use")
        #expect(view.expiresAt == .test(10_000_000), "the absolute timeout does not change")
        #expect(machine.list(bytes("alice")).map(\.handle) == [handle(2)])
        #expect(machine.counters.rotated == 1)
        #expect(machine.checkInvariants() == [])
    }

    @Test("the old id is valid exactly until its grace period ends")
    func grace() {
        var machine = machine()
        _ = machine.apply(rotate(1, to: 2))
        machine.at(29_999)
        let inGrace = validation(1, of: machine)
        guard case .valid(let view) = inGrace.status else {
            Issue.record("it is not valid")
            return
        }
        #expect(view.handle == handle(2))
        #expect(inGrace.oldIDLogin == Login(assurance: 1, at: .test(0)))
        #expect(validation(2, of: machine).oldIDLogin == nil)
        machine.at(30_000)
        #expect(machine.status(1) == .revoked)
        #expect(machine.status(2) == .valid)
        #expect(machine.status(1, digest: digest(2)) == .unknown)
    }

    @Test("time is logged if a grace period is over by the leader's clock but not by machine time")
    func graceByTheLeadersClock() {
        var machine = machine()
        _ = machine.apply(rotate(1, to: 2))
        func followUp(at offset: UInt64) -> FollowUp {
            machine.validate(handle(1), digest(1), now: .test(offset), purpose: .peek).followUp
        }
        #expect(followUp(at: 29_999) == .answer)
        #expect(followUp(at: 30_000) == .logTime)
        // The grace period of the second link ends first.
        machine.at(1_000)
        _ = machine.apply(rotate(2, to: 3, grace: 5_000))
        #expect(followUp(at: 5_999) == .answer)
        #expect(followUp(at: 6_000) == .logTime)
    }

    @Test("another rotation of the same id returns the same successor")
    func again() {
        var machine = machine()
        #expect(successor(machine.apply(rotate(1, to: 2, sealed: "first"))) == handle(2))
        machine.at(29_999)
        guard case .rotated(let other) = machine.apply(rotate(1, to: 3, sealed: "other")) else {
            Issue.record("not rotated")
            return
        }
        #expect(other.successor == handle(2))
        #expect(other.sealedSecret == bytes("first"))
        #expect(machine.session(handle(3)) == nil)
        machine.at(30_000)
        #expect(machine.apply(rotate(1, to: 3)) == .ended(.rotated))
        #expect(successor(machine.apply(rotate(1, to: 2))) == handle(2), "a retry")
        #expect(machine.counters.rotated == 1)
    }

    @Test("commands with the old id reach the session during its grace period")
    func commandsByTheOldID() {
        var machine = machine()
        _ = machine.apply(rotate(1, to: 2))
        let field = SessionField(name: bytes("cart"), value: bytes("4 books"))
        let set = SetFields(id: HashedID(handle(1), digest(1)), fields: [field])
        #expect(machine.apply(.setFields(set)) == .version(2))
        machine.at(20_000)
        #expect(machine.apply(.touch([handle(1)])) == .touched(1))
        #expect(machine.session(handle(2))?.lastTouch == .test(20_000))
        machine.at(30_000)
        #expect(machine.apply(.setFields(set)) == .ended(.rotated))
        #expect(machine.apply(.touch([handle(1)])) == .touched(0))
    }

    @Test("a logout with an old id ends the session, however often it was rotated since")
    func logout() {
        for isLate in [false, true] {
            var machine = machine()
            for number in 1...20 {
                _ = machine.apply(rotate(number, to: number + 1))
            }
            if isLate { machine.at(600_000) }
            #expect(machine.apply(.revoke(RevokeSession(handle: handle(1)))) == .revoked(1))
            #expect(machine.list(bytes("alice")).isEmpty)
            #expect(machine.status(1) == .revoked)
            #expect(machine.status(21) == .revoked)
            #expect(machine.apply(rotate(1, to: 2)) == .ended(.rotated))
        }
    }

    @Test("ending all other sessions keeps the one named by an old id")
    func others() {
        var machine = machine()
        _ = machine.apply(.create(login(7, "alice")))
        _ = machine.apply(rotate(1, to: 2))
        let all = RevokeSubject(subject: bytes("alice"), except: handle(1))
        #expect(machine.apply(.revokeAll(all)) == .revoked(1))
        #expect(machine.list(bytes("alice")).map(\.handle) == [handle(2)])
    }

    @Test("a rotation cannot use another session's handle, and an old id cannot be created again")
    func handles() {
        var machine = machine()
        _ = machine.apply(.create(login(7, "bob")))
        #expect(machine.apply(rotate(1, to: 7)) == .handleTaken)
        #expect(machine.apply(rotate(1, to: 1)) == .handleTaken)
        _ = machine.apply(rotate(1, to: 2))
        #expect(machine.apply(.create(login(1, "alice"))) == .ended(.rotated))
        #expect(machine.apply(rotate(3, to: 4)) == .sessionNotFound)
    }

    /// The successor has ended, its tombstone has expired, and another session uses its handle.
    @Test("an old id never leads to another session that reuses its successor's handle")
    func stranger() {
        var machine = machine()
        let renew = RenewSession(
            id: HashedID(handle(1), digest(1)),
            idle: Milliseconds(16_000),
            lifetime: nil
        )
        _ = machine.apply(.renew(renew))
        _ = machine.apply(rotate(1, to: 2, grace: 600_000))
        machine.at(100_000)
        #expect(machine.status(2) == .unknown)
        _ = machine.apply(.create(login(2, "mallory")))
        #expect(machine.status(2) == .valid)
        #expect(machine.status(1) == .revoked)
        #expect(machine.apply(.revoke(RevokeSession(handle: handle(1)))) == .revoked(0))
        #expect(machine.status(2) == .valid)
    }

    @Test("a retry of a rotation needs the successor's secret, not only its handle")
    func forgedRetry() {
        var machine = machine()
        _ = machine.apply(rotate(1, to: 2, grace: 0))
        var forged = RotateSession(
            handle: handle(1),
            digest: digest(1),
            successor: handle(2),
            successorDigest: digest(9),
            sealedSecret: [],
            grace: .zero
        )
        #expect(machine.apply(.rotate(forged)) == .handleTaken)
        forged.successorDigest = digest(2)
        #expect(successor(machine.apply(.rotate(forged))) == handle(2))
    }

    @Test("an old id never gains rights")
    func level() {
        var machine = machine()
        _ = machine.apply(rotate(1, to: 2, assurance: 2))
        guard case .valid(let view) = validation(1, of: machine).status else {
            Issue.record("the id is not valid in its grace period")
            return
        }
        #expect(view.assurance == 2)
        let first = Login(assurance: 1, at: .test(0))
        #expect(validation(1, of: machine).oldIDLogin == first)
        #expect(
            machine.apply(rotate(1, to: 3)) == .ended(.rotated),
            "it does not get the secret of the new login"
        )
        #expect(successor(machine.apply(rotate(1, to: 2, assurance: 2))) == handle(2), "a retry")
        _ = machine.apply(rotate(2, to: 4))
        #expect(machine.apply(rotate(2, to: 5, assurance: 3)) == .ended(.rotated))
        #expect(machine.session(handle(4))?.assurance == 2)
        #expect(validation(1, of: machine).oldIDLogin == first, "over two rotations")
        #expect(validation(2, of: machine).oldIDLogin == Login(assurance: 2, at: .test(0)))
    }

    /// A user may log in again because an id was copied.
    @Test(
        "a new login at the same level does not give the old id its secret",
        arguments: [0, 1_000]
    )
    func anotherLogin(at time: UInt64) throws {
        var machine = machine()
        machine.at(time)
        _ = machine.apply(rotate(1, to: 2, assurance: 1))
        let view = try #require(machine.session(handle(2)))
        #expect(view.loggedInAt == .test(time))
        #expect(validation(1, of: machine).oldIDLogin == Login(assurance: 1, at: .test(0)))
        switch machine.apply(rotate(1, to: 3)) {
        case .rotated(let rotated):
            #expect(rotated.sealedSecret == [], "both logins have the same time")
        case let outcome: #expect(outcome == .ended(.rotated))
        }
        machine.at(time + 1_000)
        _ = machine.apply(rotate(2, to: 4))
        #expect(machine.session(handle(4))?.loggedInAt == .test(time), "a rotation is no login")
        #expect(successor(machine.apply(rotate(2, to: 5))) == handle(4))
    }

    @Test("a session is still found by its first id after a long renewal")
    func renewed() {
        var machine = machine()
        let short = RenewSession(
            id: HashedID(handle(1), digest(1)),
            idle: .zero,
            lifetime: Milliseconds(1_000_000)
        )
        _ = machine.apply(.renew(short))
        for number in 1...3 { _ = machine.apply(rotate(number, to: number + 1)) }
        machine.at(900_000)
        let long = RenewSession(
            id: HashedID(handle(4), digest(4)),
            idle: nil,
            lifetime: Milliseconds(5_000_000)
        )
        _ = machine.apply(.renew(long))
        #expect(machine.checkInvariants() == [])
        machine.at(5_800_000)
        #expect(machine.status(4) == .valid)
        #expect(machine.status(1) == .revoked)
        #expect(machine.apply(.revoke(RevokeSession(handle: handle(1)))) == .revoked(1))
        #expect(machine.status(4) == .revoked)
    }

    @Test("the number of rotations is limited")
    func bounded() {
        var machine = machine()
        let count = Int(Limits.rotations)
        for number in 1...count { _ = machine.apply(rotate(number, to: number + 1, grace: 0)) }
        #expect(machine.counters.rotated == UInt64(count))
        let last = rotate(count + 1, to: count + 2)
        #expect(machine.apply(last) == .refused(.rotationLimitReached))
        #expect(machine.apply(.revoke(RevokeSession(handle: handle(1)))) == .revoked(1))
    }

    @Test("without a grace period no secret is kept, and no grace period outlasts the tombstone")
    func bounds() {
        var machine = machine()
        guard case .rotated(let first) = machine.apply(rotate(1, to: 2, grace: 0)),
            case .rotated(let again) = machine.apply(rotate(1, to: 2, grace: 0))
        else {
            Issue.record("not rotated")
            return
        }
        #expect(first.sealedSecret == [])
        #expect(again.sealedSecret == [])
        _ = machine.apply(rotate(2, to: 3, grace: .max))
        machine.at(599_999)
        #expect(machine.status(2) == .valid)
        machine.at(600_000)
        #expect(machine.status(2) == .revoked)
    }

    @Test("a snapshot contains the links of rotated sessions")
    func snapshot() throws {
        var machine = machine()
        for number in 1...3 { _ = machine.apply(rotate(number, to: number + 1)) }
        let restored = try StateMachine(snapshot: machine.encodedSnapshot())
        #expect(restored.digest == machine.digest)
        #expect(restored.status(1) == .valid)
        machine = restored
        #expect(successor(machine.apply(rotate(1, to: 9))) == handle(2))
        #expect(machine.checkInvariants() == [])
    }

    @Test("a link to an older session is rejected in a snapshot")
    func linkBack() {
        var writer = ByteWriter()
        for word in [9, 1, 2, 9, 0] as [UInt64] { writer.write(word) }
        writer.write(UInt8(0))
        writer.write(UInt8(0))
        writer.writeLengthPrefixed([])
        var reader = ByteReader(writer.bytes)
        #expect(throws: DecodeError.invalid("a successor older than its predecessor")) {
            try SessionLayout.readLink(&reader)
        }
    }
}

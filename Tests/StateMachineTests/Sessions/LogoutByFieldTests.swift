// SESSION REVOKEALL with WHERE and UPTO.

import Bytes
import Testing

@testable import Keyspace
@testable import StateMachine

@Suite("A logout by a field")
struct LogoutByFieldTests {
    private func logout(_ sid: String) -> RevokeSubject {
        var revoke = RevokeSubject(subject: bytes("alice"))
        revoke.condition = SessionField(name: bytes("sid"), value: bytes(sid))
        return revoke
    }

    @Test("ends the matching sessions, also after a rotation, and keeps the device's trust")
    func matching() throws {
        var machine = StateMachine.fresh()
        _ = machine.apply(.raiseLevel(.sixth))
        for (number, sid) in [(1, "a"), (2, "a"), (3, "ab"), (4, nil)] {
            var create = login(number, "alice")
            create.fields = sid.map { [SessionField(name: bytes("sid"), value: bytes($0))] } ?? []
            (create.deviceID, create.assurance) = (7, 2)
            _ = machine.apply(.create(create))
        }
        _ = machine.apply(.rotate(rotation(of: 2, to: 5, grace: .zero)))
        #expect(machine.apply(.revokeAll(logout(""))) == .revoked(0))
        #expect(machine.apply(.revokeAll(logout("a"))) == .revoked(2))
        #expect([1, 5, 3, 4].map { machine.status($0) } == [.revoked, .revoked, .valid, .valid])
        for number in [3, 4] {
            _ = machine.apply(
                .revoke(RevokeSession(handle: handle(number), digest: digest(number)))
            )
        }
        var create = login(6, "alice")
        create.deviceID = 7
        _ = machine.apply(.create(create))
        #expect(machine.session(handle(6))?.loginDevice?.assurance == 2)
    }

    @Test("needs level 6 in any application, and is decoded as it was encoded", arguments: [0, 1])
    func logged(application: UInt8) throws {
        var revoke = logout("a")
        var number = ByteReader([application])
        revoke.application = try ApplicationID(from: &number)
        var writer = ByteWriter()
        Command.revokeAll(revoke).encode(into: &writer)
        var reader = ByteReader(writer.bytes)
        #expect(try Command(from: &reader) == .revokeAll(revoke))
        #expect(Command.revokeAll(revoke).level == .sixth)
    }

    @Test("spares only sessions whose field is a larger number")
    func bound() throws {
        var machine = StateMachine.latest
        for (number, time) in [(1, "100"), (2, "101"), (3, "soon"), (4, nil), (5, "99")] {
            var create = login(number, "alice")
            create.fields = time.map { [SessionField(name: bytes("at"), value: bytes($0))] } ?? []
            _ = machine.apply(.create(create))
        }
        var revoke = logout("a")
        revoke.bound = FieldBound(name: bytes("at"), limit: 100)
        for (condition, count) in [(revoke.condition, 0), (nil, 4)] {
            revoke.condition = condition
            var writer = ByteWriter()
            Command.revokeAll(revoke).encode(into: &writer)
            var reader = ByteReader(writer.bytes)
            let logged = try Command(from: &reader)
            #expect(logged == .revokeAll(revoke) && logged.level == .latest)
            #expect(machine.apply(logged) == .revoked(count))
        }
        #expect(machine.list(bytes("alice")).map(\.handle) == [handle(2)])
    }
}

// A request that asks for more than an earlier one is not answered as its repeat.

import Bytes
import StateInvariants
import Testing

@testable import Keyspace
@testable import StateMachine

@Suite("Stricter requests")
struct StricterRequestTests {
    /// Session 1 has become 2, with a grace period of ten minutes.
    private func rotated(at level: ClusterLevel) -> StateMachine {
        var machine = StateMachine.fresh()
        _ = machine.apply(.raiseLevel(level))
        _ = machine.apply(.create(login(1, "alice")))
        _ = machine.apply(.rotate(rotation(of: 1, to: 2, grace: .seconds(600), sealed: [7])))
        return machine
    }

    @Test("a rotation without a grace period is refused after one with it", arguments: [2, 3])
    func noGrace(successor: Int) {
        let strict = Command.rotate(rotation(of: 1, to: successor, grace: .zero))
        var (old, new) = (rotated(at: .fifth), rotated(at: .sixth))
        #expect(old.apply(strict) != .refused(.idJustReplaced))
        #expect(new.apply(strict) == .refused(.idJustReplaced))
        // The error's advice.
        let next = Command.rotate(rotation(of: 2, to: 4, grace: .zero))
        let outcome = new.apply(next)
        #expect(new.apply(next) == outcome)
        #expect([1, 2, 4].map { new.status($0) } == [.revoked, .revoked, .valid])
    }

    @Test("a shorter grace period applies, and a longer one does not")
    func shorterGrace() throws {
        var machine = rotated(at: .sixth)
        for (next, seconds) in [(3, 5), (4, 600)] as [(Int, UInt64)] {
            let outcome = machine.apply(
                .rotate(rotation(of: 1, to: next, grace: .seconds(seconds)))
            )
            guard case .rotated(let result) = outcome else {
                throw DecodeError.invalid("\(outcome)")
            }
            #expect(result.successor == handle(2) && result.sealedSecret == [7])
        }
        machine.at(4_999)
        #expect(machine.status(1) == .valid)
        machine.at(5_000)
        #expect(machine.status(1) == .revoked && machine.status(2) == .valid)
        #expect(machine.fullCheck == [])
        #expect(try StateMachine(snapshot: machine.encodedSnapshot()).digest == machine.digest)
    }

    @Test("a step-up is no retry of a plain rotation")
    func stepUp() {
        var (machine, rotate) = (rotated(at: .sixth), rotation(of: 1, to: 2, grace: .seconds(600)))
        rotate.assurance = 2
        #expect(machine.apply(.rotate(rotate)) == .handleTaken)
    }

    @Test("a login with a used id and other rules is no retry")
    func logins() {
        var machine = StateMachine.fresh()
        _ = machine.apply(.raiseLevel(.sixth))
        let first = login(1, "alice")
        let outcome = machine.apply(.create(first))
        #expect(machine.apply(.create(first)) == outcome)
        let renew = RenewSession(id: HashedID(handle(1), digest(1)), idle: .zero, lifetime: nil)
        _ = machine.apply(.renew(renew))
        #expect(machine.apply(.create(first)) != .handleTaken)
        let changes: [(inout CreateSession) -> Void] = [
            { $0.key = digest(9) }, { $0.policy = bytes("strict") }, { $0.assurance = 2 },
        ]
        for change in changes {
            var create = first
            change(&create)
            #expect(machine.apply(.create(create)) == .handleTaken)
        }
    }
}

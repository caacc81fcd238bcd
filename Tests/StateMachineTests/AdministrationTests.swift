// Audit events of cluster administration: each change once, with the user who requested it, and
// without secrets.

import Bytes
import StateInvariants
import TestKit
import Testing

@testable import Keyspace
@testable import StateMachine

@Suite("Events of cluster administration")
struct AdministrationTests {
    private static let requester = Requester(
        user: bytes("root"),
        address: bytes("192.0.2.7"),
        arguments: bytes("IDLE 60")
    )

    private static func machine() -> StateMachine {
        var machine = StateMachine.fresh()
        _ = machine.apply(.raiseLevel(.latest))
        return machine
    }

    private static func events(_ machine: StateMachine) -> [SessionEvent] {
        machine.events(after: nil, limit: 1_000, includesAdminEvents: true) ?? []
    }

    @Test("contain each change once, with the user who requested it, and no password")
    func changes() throws {
        var machine = StateMachine.fresh()
        let ann = User(name: bytes("ann"), role: .app, verifier: bytes("secret-1"))
        var change = ChangeUser(name: ann.name)
        (change.role, change.isEnabled, change.verifier) = (.operation, false, bytes("secret-2"))
        var enable = ChangeUser(name: ann.name)
        enable.isEnabled = true
        var end = EndPolicy(name: bytes("web"))
        end.request = .one
        end.note.reason = bytes("stolen laptops")
        let commands: [Command] = [
            .raiseLevel(.latest), .user(.add(ann)), .user(.change(change)), .user(.change(enable)),
            .user(.password(of: ann.name, .add(bytes("secret-3")))),
            .user(.password(of: ann.name, .discardOld)),
            .setPolicy(SessionPolicy(name: bytes("web"), revision: 1)), .endPolicy(end),
            .user(.remove(ann.name)),
        ]
        for (step, command) in commands.enumerated() {
            // The second time is a retry, which changes nothing.
            for time in 0..<2 {
                machine.beginEntry(
                    at: .test(UInt64(step)),
                    commandCount: 1,
                    index: UInt64(2 * step + time + 2)
                )
                _ = machine.apply(.audited(command, by: Self.requester))
            }
        }
        let events = Self.events(machine)
        #expect(
            events.map {
                "\($0.kind) \(String(decoding: $0.subject + [32] + $0.reason, as: UTF8.self))"
            }
                == [
                    "levelRaised \(ClusterLevel.latest) ", "userAdded ann app",
                    "roleChanged ann operator",
                    "passwordChanged ann ", "userDisabled ann ", "userEnabled ann ",
                    "passwordChanged ann second password added",
                    "passwordChanged ann old password discarded",
                    "policySet web IDLE 60", "policyEnded web stolen laptops", "userRemoved ann ",
                ]
        )
        for event in events {
            #expect(event.actor == bytes("root") && event.ip == bytes("192.0.2.7"))
            #expect(event.time == .test(UInt64(event.id.index / 2 - 1)))
        }
        let stored = machine.events.chunks.flatMap(\.bytes)
        #expect(!String(decoding: stored, as: UTF8.self).contains("secret"))
        #expect(
            machine.events(after: nil, limit: 100)?.isEmpty == true,
            "readers without the cluster flag get none"
        )
        let copy = try StateMachine(snapshot: machine.encodedSnapshot())
        #expect(Self.events(copy) == events && copy.digest == machine.digest)
    }

    @Test("a reader of session events only gets each of them once, page by page")
    func mixed() {
        var machine = Self.machine()
        var random = SeededRandom(11)
        for number in 1...200 {
            machine.beginEntry(at: .test(1), commandCount: 1, index: UInt64(number + 1))
            if random.chance(50) {
                _ = machine.apply(.create(login(number, "\(number)")))
            } else {
                var event = SessionEvent(.loginRefused, of: bytes("n1"), by: Self.requester)
                event.count = UInt64(number)
                _ = machine.apply(.report([event]))
            }
        }
        let all = Self.events(machine)
        #expect(all.count == 200)
        for event in all where !event.kind.isSessionEvent {
            #expect(event.count == event.id.index - 1 && event.time == .test(1))
        }
        var seen: [SessionEvent] = []
        while let page = machine.events(after: seen.last?.id, limit: 7), !page.isEmpty {
            seen += page
        }
        #expect(seen == all.filter(\.kind.isSessionEvent))
    }

    // MARK: Bytes

    private static func encoded(_ command: Command) -> [UInt8] {
        var writer = ByteWriter()
        command.encode(into: &writer)
        return writer.bytes
    }

    private static func decoded(_ bytes: [UInt8]) throws -> Command {
        var reader = ByteReader(bytes)
        let command = try Command(from: &reader)
        try reader.expectEnd()
        return command
    }

    @Test("are decoded as they were encoded; truncated ones are errors")
    func codec() throws {
        var random = SeededRandom(12)
        let kinds = SessionEvent.Kind.allCases.filter { !$0.isSessionEvent }
        for _ in 0..<500 {
            let requester = Requester(
                user: random.bytes(random.below(300)),
                address: random.bytes(random.below(300)),
                arguments: random.bytes(random.below(300))
            )
            let name = random.bytes(1 + random.below(64))[...]
            var command = Command.audited(.user(.remove(name)), by: requester)
            if random.chance(50) {
                let events = (0..<random.below(4)).map { _ in
                    var event = SessionEvent(
                        kinds[random.below(kinds.count)],
                        of: name,
                        reason: requester.arguments,
                        by: requester
                    )
                    event.count = random.next()
                    return event
                }
                command = .report(events)
            }
            let whole = Self.encoded(command)
            #expect(try Self.decoded(whole) == command)
            for _ in 0..<10 {
                let cut = Array(whole[..<random.below(whole.count)])
                #expect(throws: DecodeError.self) { try Self.decoded(cut) }
                // A flipped bit may decode to another command, but must never trap.
                var flipped = whole
                flipped[random.below(whole.count)] ^= 1 << UInt8(random.below(8))
                guard let other = try? Self.decoded(flipped) else { continue }
                var machine = Self.machine()
                _ = machine.apply(other)
                #expect(
                    try StateMachine(snapshot: machine.encodedSnapshot()).digest == machine.digest
                )
            }
        }
    }

    @Test("nested changes and session events reported by a node are rejected")
    func refused() {
        let remove = Command.user(.remove(bytes("ann")))
        let nested = Command.audited(.audited(remove, by: Self.requester), by: Self.requester)
        let session = SessionEvent(.created, handle(1), at: .zero)
        for command in [nested, .audited(.time, by: Self.requester), .report([session])] {
            #expect(throws: DecodeError.self) { try Self.decoded(Self.encoded(command)) }
        }
    }
}

// Compares the users of a cluster with a plain dictionary.

import Bytes
import StateInvariants
import TestKit
import Testing

@testable import Keyspace
@testable import StateMachine

@Suite("Users")
struct UserTableTests {
    private struct Source {
        var random: SeededRandom

        mutating func next() -> UserCommand {
            let name = bytes("user-\(random.below(6))")
            switch random.below(12) {
            case 0...3:
                return .add(User(name: name, role: role(), verifier: random.bytes(3)[...]))
            case 4, 5:
                var change = ChangeUser(name: name)
                if random.chance(50) { change.role = role() }
                if random.chance(50) { change.isEnabled = random.chance(50) }
                if random.chance(50) { change.verifier = random.bytes(4)[...] }
                return .change(change)
            case 6: return .remove(name)
            case 7, 8: return .password(of: name, .add(random.bytes(5)[...]))
            case 9: return .password(of: name, .discardOld)
            case 10: return .password(of: name, .discardNew)
            default: return .close
            }
        }

        private mutating func role() -> UserRole {
            UserRole.allCases[random.below(UserRole.allCases.count)]
        }
    }

    /// Applies a command to a dictionary. Returns the expected outcome.
    private static func apply(
        _ command: UserCommand,
        to users: inout [ArraySlice<UInt8>: User]
    ) -> Outcome {
        switch command {
        case .addTo, .move: preconditionFailure("ApplicationTests has these")
        case .add(let user):
            guard users[user.name] == nil else { return .notStored }
            users[user.name] = user
        case .change(let change):
            guard var user = users[change.name] else { return .notStored }
            user.role = change.role ?? user.role
            user.isEnabled = change.isEnabled ?? user.isEnabled
            user.verifier = change.verifier ?? user.verifier
            if change.verifier != nil { user.oldVerifier = nil }
            users[change.name] = user
        case .password(let name, let step):
            guard var all = users[name]?.verifiers else { return .notStored }
            switch step {
            case .add(let verifier): all.insert(verifier, at: 0)
            case .discardOld: all = Array(all.prefix(1))
            case .discardNew: all = Array(all.suffix(1))
            }
            guard all.count <= 2 else { return .refused(.tooManyPasswords) }
            users[name]?.verifier = all[0]
            users[name]?.oldVerifier = all.dropFirst().first
        case .remove(let name): return users.removeValue(forKey: name) == nil ? .notStored : .ok
        case .close: break
        }
        return .ok
    }

    @Test("match a dictionary, also after a snapshot")
    func model() throws {
        var source = Source(random: SeededRandom(7))
        var machine = StateMachine.fresh()
        _ = machine.apply(.raiseLevel(.latest))
        var users: [ArraySlice<UInt8>: User] = [:]
        var isClosed = false
        for step in 0..<2_000 {
            let command = source.next()
            var writer = ByteWriter()
            Command.user(command).encode(into: &writer)
            var reader = ByteReader(writer.bytes)
            #expect(try Command(from: &reader) == .user(command))
            isClosed = isClosed || command == .close
            let (before, outcome) = (users, Self.apply(command, to: &users))
            for (name, user) in users {
                let ended = before[name]?.verifiers.filter { !user.verifiers.contains($0) } ?? []
                users[name]?.replacedVerifiers = Array((ended + user.replacedVerifiers).prefix(8))
            }
            #expect(machine.apply(.user(command)) == outcome)
            let expected = users.values.sorted { $0.name.lexicographicallyPrecedes($1.name) }
            #expect(machine.userList == expected)
            #expect(machine.isClosed == isClosed)
            guard step % 50 == 0 else { continue }
            let copy = try StateMachine(snapshot: machine.encodedSnapshot())
            #expect(copy.userList == expected && copy.isClosed == isClosed)
            #expect(copy.digest == machine.digest)
        }
    }

    @Test("are part of the digest, with each property")
    func digest() {
        var digests: Set<UInt64> = []
        var machine = StateMachine.fresh()
        _ = machine.apply(.raiseLevel(.latest))
        let user = User(name: bytes("ann"), role: .app, verifier: bytes("v"))
        var role = ChangeUser(name: user.name)
        role.role = .check
        var state = ChangeUser(name: user.name)
        state.isEnabled = false
        var verifier = ChangeUser(name: user.name)
        verifier.verifier = bytes("w")
        let commands: [UserCommand] = [
            .add(user), .change(role), .change(state), .change(verifier), .close,
            .password(of: user.name, .add(bytes("x"))), .password(of: user.name, .discardOld),
        ]
        for command in commands {
            #expect(machine.apply(.user(command)) == .ok)
            digests.insert(machine.users.digest)
        }
        #expect(digests.count == commands.count && !digests.contains(0))
    }

    @Test("are stored as at level 2 unless they have two passwords, which that level refuses")
    func encoding() throws {
        var table = UserTable()
        func encoded(after command: UserCommand) -> [UInt8] {
            _ = table.apply(command, ApplicationTable(), at: .third)
            var writer = ByteWriter()
            table.encode(into: &writer)
            return writer.bytes
        }
        let user = User(name: [97], role: .app, verifier: [7])
        let (one, two) = (
            encoded(after: .add(user)), encoded(after: .password(of: [97], .add([8])))
        )
        #expect(one == [0, 1, 1, 97, 2, 1, 7, 1] && two == [0, 1, 1, 97, 2, 1, 8, 3, 1, 7])
        var reader = ByteReader(two)
        #expect(throws: DecodeError.unknownTag(3)) { try UserTable(from: &reader, at: .second) }
    }

    @Test("remember their last replaced passwords, from level 6 on")
    func replacedPasswords() throws {
        func replaced(at level: ClusterLevel, _ commands: [UserCommand]) throws -> [UInt8] {
            var table = UserTable()
            for command in [.add(User(name: [97], role: .app, verifier: [0]))] + commands {
                #expect(table.apply(command, ApplicationTable(), at: level) == .ok)
            }
            var writer = ByteWriter()
            table.encode(into: &writer)
            var reader = ByteReader(writer.bytes)
            #expect(try UserTable(from: &reader, at: level) == table)
            return table.all[0].replacedVerifiers.flatMap(\.self)
        }
        func set(_ number: UInt8) -> UserCommand {
            var change = ChangeUser(name: [97])
            change.verifier = [number]
            return .change(change)
        }
        let second = UserCommand.password(of: [97], .add([1]))
        #expect(try replaced(at: .fifth, [set(1)]) == [])
        #expect(try replaced(at: .sixth, [second]) == [])
        #expect(try replaced(at: .sixth, [second, .password(of: [97], .discardOld)]) == [0])
        #expect(try replaced(at: .sixth, [second, set(2), set(0)]) == [2, 1])
        #expect(try replaced(at: .sixth, (1...10).map(set)) == [9, 8, 7, 6, 5, 4, 3, 2])
    }

    @Test("are limited in number")
    func limit() {
        var machine = StateMachine.fresh()
        for number in 0...Limits.users {
            let user = User(name: bytes("\(number)"), role: .app, verifier: bytes("v"))
            let outcome = machine.apply(.user(.add(user)))
            #expect(outcome == (number < Limits.users ? .ok : .refused(.tooManyUsers)))
        }
        #expect(machine.userList.count == Limits.users)
    }
}

// Tests which history may go early, and what counts toward an application's share.

import Bytes
import HoldfastWire
import StateInvariants
import Testing

@testable import Keyspace
@testable import StateMachine

@Suite("Trimming and shares")
struct TrimTests {
    private var machine = StateMachine.fresh()
    private let shop = ApplicationScope(id: ApplicationID(flags: 2), databases: DatabaseSet([1]))

    init() { _ = machine.apply(.raiseLevel(.fourth)) }

    private mutating func upgrade() { _ = machine.apply(.raiseLevel(.fifth)) }

    private mutating func logIn(_ number: Int, _ change: (inout CreateSession) -> Void = { _ in }) {
        var create = login(number, "user-\(number)")
        create.idle = .zero
        create.lifetime = .seconds(86_400)
        change(&create)
        _ = machine.apply(.create(create))
    }

    private mutating func logOut(_ number: Int) {
        _ = machine.apply(.revoke(RevokeSession(handle: handle(number))))
    }

    /// Names every record, and some that do not exist.
    private mutating func trimAll(atSecond second: UInt64) {
        machine.at(second * 1_000)
        var trim = Trim()
        trim.records = Array(0..<100)
        trim.latest = .latest
        _ = machine.apply(.trim(trim))
        #expect(machine.checkInvariants() == [])
    }

    private func search(_ kind: RecordKind, of owner: ApplicationID? = nil) throws -> Trim {
        var search = TrimSearch([kind], of: owner, bytes: 100_000, seed: 1)
        let trim = search.step(in: machine, at: .zero)
        return try #require(trim)
    }

    @Test(
        "a tombstone stays for ten minutes, and for its policy's REMEMBER",
        arguments: [false, true]
    )
    mutating func retention(isFromLevelFour: Bool) throws {
        if !isFromLevelFour { upgrade() }
        var policy = SessionPolicy(name: bytes("bank"), revision: 1)
        policy.tombstoneRetention = .seconds(3_600)
        _ = machine.apply(.setPolicy(policy))
        logIn(1)
        logIn(2) { $0.policy = policy.name }
        logIn(3)
        logOut(1)
        logOut(2)
        upgrade()
        machine = try StateMachine(snapshot: machine.encodedSnapshot())
        trimAll(atSecond: 599)
        #expect(machine.status(1) == .revoked)
        trimAll(atSecond: 3_599)
        #expect(machine.status(1) == (isFromLevelFour ? .revoked : .unknown))
        #expect(machine.status(2) == .revoked)
        trimAll(atSecond: 3_600)
        #expect((1...3).map { machine.status($0) } == [.unknown, .unknown, .valid])
    }

    @Test("old ids stay while they lead to a session, and then go together")
    mutating func chain() throws {
        upgrade()
        logIn(1)
        for number in 1...5 {
            _ = machine.apply(.rotate(rotation(of: number, to: number + 1, grace: .zero)))
        }
        trimAll(atSecond: 1_000)
        #expect(machine.tombstones == 5)
        logOut(1)
        #expect(machine.status(6) == .revoked)
        let trim = try search(.tombstone)
        #expect(machine.apply(.trim(trim)) == .integer(5))
    }

    @Test("devices go only for their application, and not after a new login")
    mutating func devices() throws {
        upgrade()
        for number in 1...3 {
            logIn(number) { [shop] in
                $0.deviceID = 7
                if number == 3 { $0.application = shop.id }
            }
        }
        let command = Command.trim(try search(.devices, of: .default))
        var writer = ByteWriter(capacity: 64)
        command.encode(into: &writer)
        var reader = ByteReader(writer.bytes)
        #expect(try Command(from: &reader) == command)
        machine.at(1)
        logIn(4) { ($0.subject, $0.deviceID) = (bytes("user-1"), 7) }
        #expect(machine.apply(command) == .integer(1))
        #expect(machine.devicesRecord(of: bytes("user-2"), in: .default) == nil)
    }

    @Test("from level 5 on, an application pays once for each of its user agents")
    mutating func agents() {
        for number in 0..<9 {
            logIn(number) { [shop] in
                $0.agent = ArraySlice(repeating: UInt8(65 + number % 2), count: 1_000)
                if number > 0 { $0.application = shop.id }
            }
        }
        let scopes = [shop, .whole]
        let before = scopes.map(machine.memoryBytes(of:))
        upgrade()
        #expect(zip(scopes, before).map { (machine.memoryBytes(of: $0) - $1) / 1_000 } == [2, 1])
        #expect(machine.usage.memoryBytes(of: shop) == machine.memoryBytes(of: shop))
        logOut(0)
        let parts = zip(StateMachine.memoryPartNames, machine.memoryParts).filter { $1 != 0 }
        #expect(parts.map(\.0) == ["sessions", "tombstones", "events"])
    }

    @Test("each application loads its own 1,024 scripts, and pays for them until a flush")
    mutating func scripts() throws {
        upgrade()
        func isDone(_ words: String...) throws -> Bool {
            var call = try #require(Call(words.map(bytes)))
            call.database = Database.scripts
            return machine.keyspace.apply(call).asError == nil
        }
        let loaded = try (0..<1_100).count { try isDone("SCRIPT.OF", "\($0)", "text", "\u{1}") }
        #expect(loaded == 1_024)
        let isOtherLoaded = try isDone("SCRIPT.OF", "other", "text", "\u{2}")
        #expect(isOtherLoaded)
        #expect(machine.memoryBytes(of: shop) > 1_024 * KeyspaceLimits.recordOverheadBytes)
        #expect(machine.memoryBytes(of: .whole) == 0)
        _ = try isDone("FLUSHDB")
        #expect(machine.memoryBytes(of: shop) == 0)
    }
}

// Applications in the state machine: their table, their records, and what they store.

import Bytes
import HoldfastWire
import StateInvariants
import TestKit
import Testing

@testable import Keyspace
@testable import StateMachine

@Suite("Applications")
struct ApplicationTests {
    private var machine = StateMachine(seed: HashSeed(low: 1, high: 2), level: .latest)
    private let shop: ApplicationID

    init() throws {
        machine.at(0)
        #expect(machine.apply(.applications(.add(.init(name: "shop", databases: [2, 1])))) == .ok)
        shop = try machine.applications.require("shop")
    }

    private func alice(_ number: Int, in application: ApplicationID) -> Command {
        var create = login(number, "alice", cap: .evictAbove(2))
        (create.application, create.deviceID, create.ip) = (application, 7, bytes("192.0.2.1"))
        create.agent = bytes("a user agent that is long enough to be shared")
        return .create(create)
    }

    private func decoded(_ command: Command) throws -> Command {
        var writer = ByteWriter(capacity: 64)
        command.encode(into: &writer)
        var reader = ByteReader(writer.bytes)
        return try Command(from: &reader)
    }

    @Test("equal subjects have their own sessions, limits, devices and events")
    mutating func subjects() throws {
        for number in 1...4 {
            let outcome = machine.apply(alice(number, in: number <= 2 ? .default : shop))
            guard case .created(let info, evicted: 0) = outcome else {
                throw ErrorReply("\(outcome)")
            }
            #expect(info.device?.status == (number % 2 == 1 ? .first : .known))
        }
        var revoke = RevokeSession(handle: handle(1))
        revoke.application = shop
        #expect(machine.apply(.revoke(revoke)) == .revoked(0))
        var forget = ForgetSubject(subject: bytes("alice"))
        forget.application = shop
        #expect(machine.apply(.forget(forget)) == .revoked(2))
        #expect((1...4).map { machine.status($0) } == [.valid, .valid, .revoked, .revoked])
        #expect(machine.history(of: bytes("alice"), in: forget.scope, limit: 9).isEmpty)
        #expect(machine.history(of: bytes("alice"), limit: 9).map(\.ip.count) == [9, 9])
        let own = try #require(
            machine.eventBatch(
                after: nil,
                limit: 9,
                .sessions(of: machine.applications.scope(of: .default))
            )
        )
        #expect(own.events.map(\.handle) == [handle(1), handle(2)])
        #expect(own.isPartial && own.last == machine.lastEvent)
        #expect(machine.fullCheck == [])
    }

    @Test(
        "random commands keep the counts true, in the log's format and through snapshots",
        arguments: 1...8 as ClosedRange<UInt64>
    )
    mutating func random(seed: UInt64) throws {
        var source = CommandSource(seed: seed)
        var ownCount = 0
        for step in 0..<400 {
            var command = source.next()
            if case .create(var create) = command, step % 2 == 0 {
                create.application = shop
                command = .create(create)
            }
            #expect(try decoded(command) == command)
            machine.at(UInt64(step) * 20)
            _ = machine.apply(command)
            try #require(machine.fullCheck == [])
            ownCount += machine.usage.sessions(of: shop).count
        }
        let copy = try StateMachine(snapshot: machine.encodedSnapshot())
        #expect(copy.applications == machine.applications && copy.fullCheck == [])
        #expect(copy.usage.sessions(of: shop) == machine.usage.sessions(of: shop))
        #expect(ownCount > 0)
    }

    @Test("ending an application takes several steps, and spares the others")
    mutating func ending() {
        for number in 0..<5_000 {
            var create = login(number, "user-\(number / 2)")
            create.application = number % 2 == 0 ? shop : .default
            _ = machine.apply(.create(create))
        }
        var (position, steps) = (0, 0)
        while case .integer(let next) = machine.apply(.endApplication(.init(shop, from: position))),
            next > 0
        {
            (position, steps) = (next, steps + 1)
        }
        #expect(steps == 2)
        #expect([shop, .default].map { machine.usage.sessions(of: $0).count } == [0, 2_500])
    }

    @Test("users move together with the databases, or nothing changes")
    mutating func jointMove() throws {
        for (name, role) in [("web", UserRole.app), ("ops", .operation)] {
            _ = machine.apply(.user(.add(User(name: bytes(name), role: role, verifier: [1]))))
        }
        for names in [["web", "absent"], ["web", "ops"], ["web"]] {
            #expect(machine.applications.ids.count == 2)
            #expect(machine.userList.allSatisfy { $0.application == .default })
            var blog = ApplicationSettings(name: "blog", databases: [3])
            blog.users = names.map { bytes($0) }
            let command = try decoded(.applications(.add(blog)))
            #expect((machine.apply(command) == .ok) == (names.count == 1))
        }
        #expect(try machine.userList.last?.application == machine.applications.require("blog"))
    }

    @Test("a database has one owner, and a number is never another name's")
    func table() throws {
        var table = machine.applications
        let before = table
        let refused: [ApplicationChange] = [
            .add(.init(name: "blog", databases: [3, 1])), .add(.init(name: "shop")),
            .set(.init(name: "default", databases: [3])), .set(.init(name: "blog")),
            .remove("default"),
        ]
        for change in refused { #expect(throws: ErrorReply.self) { try table.apply(change) } }
        #expect(table == before)
        #expect(table.scope(of: .default).databases.numbers == [0] + Array(3...15))
        try table.apply(.remove("shop"))
        #expect(table.isSingle && table.scope(of: .default) == .whole)
        #expect(try table.apply(.add(.init(name: "blog", databases: [1]))) != shop)
        #expect(try table.apply(.add(.init(name: "shop"))) == shop)
        for number in 3..<ApplicationID.count { try table.apply(.add(.init(name: "a\(number)"))) }
        #expect(throws: ErrorReply.self) { try table.apply(.add(.init(name: "more"))) }
    }

    @Test("the prefix of an application cannot be nested, or precede another command")
    func prefix() {
        let prefix = [CommandTag.ofApplication.rawValue, shop.number]
        for rest in [
            prefix + prefix, [CommandTag.time.rawValue], [CommandTag.limited.rawValue, 0, 0],
        ] {
            var reader = ByteReader(prefix + rest)
            #expect(throws: DecodeError.self) { try Command(from: &reader) }
        }
    }
}

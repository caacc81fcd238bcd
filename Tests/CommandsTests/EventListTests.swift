// Tests which events `HOLDFAST RECENT` puts into the lists of the dashboard.

import Bytes
import Commands
import HoldfastWire
import Keyspace
import Secrets
import Testing

@testable import StateMachine

@Suite("The dashboard's lists of events")
final class EventListTests {
    private var machine = StateMachine(seed: HashSeed(low: 1, high: 2), level: .latest)
    private var index: UInt64 = 0

    @discardableResult
    private func run(_ words: String...) throws -> RESPValue {
        let bounds = RequestBounds(valueBytesMax: 1_024)
        let operation = try RequestReader(secrets: SystemSecrets(), bounds: bounds)
            .read(RequestFrame(arguments: words.map { Array($0.utf8) }))
        guard case .keyed(let step) = operation else { throw ErrorReply.syntax }
        if case .read(let read, _) = step.action { return read(machine) }
        guard case .write(let command, let reply) = step.action else { throw ErrorReply.syntax }
        index += 1
        let time = MachineTime(millisecondsSince1970: 1 << 40)
        machine.beginEntry(at: time, commandCount: 1, index: index)
        return reply(machine.apply(command))
    }

    private func field(_ name: String, of map: RESPValue) -> RESPValue? {
        guard case .map(let pairs) = map else { return nil }
        return pairs.first { $0.hasKey(name) }?.value
    }

    private func text(_ name: String, of map: RESPValue) throws -> String {
        guard case .bulk(let bytes) = field(name, of: map) else { throw ErrorReply.syntax }
        return String(decoding: bytes, as: UTF8.self)
    }

    private func column(_ name: String, of list: String = "suspicious") throws -> [RESPValue] {
        let reply = try run("HOLDFAST", "RECENT", "0")
        guard case .array(let rows) = field(list, of: reply) else { throw ErrorReply.syntax }
        return rows.compactMap { field(name, of: $0) }
    }

    private func report(
        _ kind: SessionEvent.Kind,
        _ reason: String = "",
        of handle: SessionHandle = SessionHandle(high: 1, low: 1)
    ) {
        var event = SessionEvent(kind, handle, at: .zero)
        (event.subject, event.reason) = (ArraySlice("ann".utf8), ArraySlice(reason.utf8))
        machine.report([event])
    }

    @Test("frequent events displace neither a reused token nor a change")
    func displacement() throws {
        try run("SESSION", "CREATE", "ann")
        report(.usedAfterEnd, "refreshed")
        report(.policySet)
        for number in 0..<UInt64(1_200) {
            report(.mismatch, of: SessionHandle(high: 2, low: number))
        }
        for _ in 0..<2_000 {
            for kind in [SessionEvent.Kind.moved, .newDevice, .created] { report(kind) }
            report(.usedAfterEnd, "revoked")
        }
        #expect(try Array(column("reason").dropFirst(50)) == [.text("refreshed")])
        #expect(try column("kind", of: "changes") == [.text("policy-set")])
        #expect(try column("kind", of: "notices").count == 50)
    }

    @Test("a suspicious session has one row, with its current handle, until it is forgotten")
    func session() throws {
        let login = try run("SESSION", "CREATE", "ann")
        let handle = try #require(SessionHandle(Array(try text("handle", of: login).utf8)[...]))
        for place in ["DE", "BR"] { report(.twoPlaces, place, of: handle) }
        #expect(try column("count") == [.integer(2)])
        #expect(try column("reason") == [.text("BR")])
        let current = try text("handle", of: run("SESSION", "ROTATE", text("id", of: login)))
        #expect(try column("session") == [.text(current)])
        try run("SESSION", "REVOKE", current, "HANDLE")
        #expect(try column("session") == [.null])
        try run("SESSION", "FORGET", "ann")
        #expect(try column("kind").isEmpty)
    }

    @Test("a theft is one row, whose sentence has both parties, the device and the outcome")
    func theft() throws {
        let login = try run("SESSION", "CREATE", "ann", "REFRESH", "DEVICE", "Pixel")
        var pair = login
        for _ in 0..<2 {
            pair = try run(
                "SESSION",
                "REFRESH",
                text("refresh-token", of: pair),
                "IP",
                "203.0.113.6"
            )
        }
        try run(
            "SESSION",
            "REFRESH",
            text("refresh-token", of: login),
            "IP",
            "192.0.2.7",
            "CONFIRMED"
        )
        let summary =
            #"An old refresh token of "ann" on "Pixel" was presented from 192.0.2.7 after a "#
            + "newer one was issued to 203.0.113.6; the session was ended."
        #expect(try column("summary") == [.text(summary)] && column("outcome") == [.text("ended")])
    }

    @Test("a slot that does not exist is refused", arguments: ["-1", "16384", "x"])
    func slot(text: String) {
        #expect(throws: ErrorReply.self) { try self.run("HOLDFAST", "RECENT", text) }
    }
}

// Tests that a subject's logout ends its attached keys, by examples and in random runs.

import Bytes
import HoldfastWire
import StateInvariants
import TestKit
import Testing

@testable import Keyspace
@testable import StateMachine

private func attach(_ key: String, to subject: String) -> String {
    "KEY.ATTACH \(key) \(subject) 10.0.0.1 agent device"
}

extension StateMachine {
    @discardableResult
    fileprivate mutating func logOut(_ subject: String) -> Outcome {
        apply(.revokeAll(RevokeSubject(subject: bytes(subject))))
    }

    fileprivate func keys(of subject: String) -> [(key: DatabaseKey, handle: SessionHandle)] {
        keyspace.attachments(of: bytes(subject), in: [0]).map { ($0.key, $0.handle) }
    }
}

@Suite("Attached keys")
struct AttachmentTests {
    private var machine = StateMachine.latest

    @Test(
        "a logout everywhere ends the key, and no save brings it back",
        arguments: [
            ("SET k v; A", "k", 1), ("A; SET k v", "k", 1), ("A", "k", 0),
            ("A; HSET k f v; RENAME k new", "new", 1),
            ("SET new v; SET k v; A; RENAME k new", "new", 1),
            ("A; SET k v; DEL k & SET k w", "k", 1),
            ("SET k v & A & RENAME k a & RENAME a b", "b", 1),
            ("SET k v; FLUSHDB; A; SET k v", "k", 1),
        ]
    )
    mutating func logout(lines: String, name: String, count: Int) throws {
        try machine.run(lines.replacing(/\bA\b/, with: attach("k", to: "ann")))
        machine = try StateMachine(snapshot: machine.encodedSnapshot())
        #expect(machine.logOut("bob") == .revoked(0))
        #expect(machine.logOut("ann") == .revoked(count))
        try machine.run("SET \(name) late; SET k late; SET k first NX")
        #expect(!machine.has(name) && !machine.has("k") && machine.keyspace.attachmentCount == 0)
        #expect(machine.fullCheck == [])
    }

    @Test("the owners end with their key", arguments: ["DEL k", "FLUSHDB", "PEXPIRE k 1"])
    mutating func end(line: String) throws {
        try machine.run("SET k v; \(attach("k", to: "ann")); \(attach("k", to: "bob")); \(line)")
        machine.at(2)
        try machine.run("SET k late")
        #expect(!machine.has("k") && machine.keyspace.attachmentCount == 0)
    }

    @Test("an owner waits a day for the key, and then as long as the key lives")
    mutating func waiting() throws {
        try machine.run("\(attach("saved", to: "ann")); \(attach("never", to: "ann"))")
        machine.at(86_399_999)
        try machine.run("SET saved v")
        machine.at(3 * 86_400_000)
        #expect(machine.keys(of: "ann").map(\.key.name) == [bytes("saved")])
    }

    @Test("a handle ends a key of its own application and subject, and each owner has the events")
    mutating func byHandle() throws {
        try machine.run("SET k v; \(attach("k", to: "admin")); \(attach("k", to: "ann"))")
        var revoke = RevokeSession(
            handle: machine.keys(of: "ann")[0].handle,
            note: RevocationNote(reason: bytes("lost"), actor: bytes("desk"))
        )
        revoke.databases = DatabaseSet([1])
        #expect(machine.apply(.revoke(revoke)) == .revoked(0))
        (revoke.databases, revoke.subject) = (.all, bytes("bob"))
        #expect(machine.apply(.revoke(revoke)) == .revoked(0))
        let allButIt = RevokeSubject(subject: bytes("ann"), except: revoke.handle)
        #expect(machine.apply(.revokeAll(allButIt)) == .revoked(0))
        revoke.subject = bytes("ann")
        #expect(machine.apply(.revoke(revoke)) == .revoked(1) && !machine.has("k"))
        for subject in ["admin", "ann"] {
            let events = machine.history(of: bytes(subject), limit: 9)
            try #require(events.map(\.kind) == [.revoked, .created])
            #expect(events[0].actor == bytes("desk") && events[1].ip == bytes("10.0.0.1"))
        }
    }

    @Test("owners and their events belong to the application that has their database now")
    mutating func movedDatabase() throws {
        for line in ["SET k v", attach("k", to: "ann"), attach("k", to: "admin")] {
            guard case .call(var call) = try keyCommand(line[...]) else { throw ErrorReply.syntax }
            call.database = 9
            _ = machine.apply(.call(call))
        }
        var forget = ForgetSubject(subject: bytes("ann"))
        forget.databases = DatabaseSet([0, 1])
        #expect(machine.apply(.forget(forget)) == .revoked(0))
        #expect(machine.history(of: bytes("ann"), in: forget.scope, limit: 9).isEmpty)
        (forget.application, forget.databases) = (try #require(ApplicationID(1)), DatabaseSet([9]))
        #expect(machine.history(of: bytes("ann"), in: forget.scope, limit: 9).count == 1)
        let entry = EntryPayload.encode(time: machine.time, [.forget(forget)])
        #expect(EntryPayload.decode(entry[...]).commands == [.forget(forget)])
        #expect(machine.apply(.forget(forget)) == .revoked(1))
        #expect(machine.history(of: bytes("ann"), in: forget.scope, limit: 9).isEmpty)
        let end = machine.history(of: bytes("admin"), in: forget.scope, limit: 1)
        #expect(end.map(\.reason) == [bytes("session-key")])
    }

    @Test("FORGET leaves no trace, and only the subject's own group reports it")
    mutating func forget() throws {
        try machine.run("SET k v; \(attach("k", to: "annabel")); \(attach("next", to: "annabel"))")
        var forget = ForgetSubject(subject: bytes("annabel"))
        forget.isInOwnGroup = false
        let entry = EntryPayload.encode(time: machine.time, [.forget(forget)])
        #expect(EntryPayload.decode(entry[...]).commands.map(\.level) == [.latest])
        #expect(machine.apply(.forget(forget)) == .revoked(1))
        #expect(!machine.encodedSnapshot().contains(bytes("annabel")))
        #expect(!machine.encodedSnapshot().contains(bytes("10.0.0.1")))
    }

    @Test("beyond a subject's limit its oldest key ends, and a key has few owners")
    mutating func limits() throws {
        for number in 0...4_096 {
            machine.at(UInt64(number))
            try machine.run("SET k\(number) v; \(attach("k\(number)", to: "monitor"))")
        }
        #expect(!machine.has("k0") && machine.keyspace.keyCount == 4_096)
        let replies = try (0..<20).map {
            machine.apply(try keyCommand(attach("k1", to: "u\($0)")[...]))
        }
        #expect(replies.count { "\($0)".contains("owners") } == 5)
        #expect(machine.logOut("monitor") == .revoked(4_096))
    }

    @Test("a split gives each owner to the group of its key")
    mutating func split() throws {
        for number in 0..<40 {
            try machine.run(
                attach("k\(number)", to: "ann") + (number < 30 ? "; SET k\(number) v" : "")
            )
        }
        let parent = machine
        var children = (0..<4).map {
            StateMachine.split($0, of: 4, oldCount: 1, isTogether: false) { _ in parent }
        }
        #expect(children.allSatisfy { $0.fullCheck == [] })
        for number in children.indices { children[number].logOut("ann") }
        for name in (0..<40).map({ "k\($0)" }) {
            let group = HashSlot.group(of: HashSlot.of(bytes(name)), groupCount: 4)
            try children[group].run("SET \(name) late")
        }
        #expect(children.allSatisfy { $0.keyspace.keyCount == 0 })
    }

    @Test("any commands keep the invariants, also after a snapshot", arguments: 1...4)
    mutating func anyCommands(seed: UInt64) throws {
        var random = SeededRandom(seed)
        let session = #"{"cookie":{"originalMaxAge":1}}"#
        let forms = [
            "SET K v", "SET K \(session) PX 30", "SETNX K \(session)", "SETNX K v", "SET K a|N;",
            "DEL K K", "HSET K f v", "HDEL K f", "RENAME K K", "RENAMENX K K", "COPY K K REPLACE",
            "APPEND K v", "PEXPIRE K 20", attach("K", to: "ann"), attach("K", to: "bob"),
        ]
        machine.addRule("s:")
        var (twin, ended) = (machine, 0)
        for step in 0..<3_000 {
            // New names, because the old ones have marks.
            let names = ["s:", "plain", "x:0123456789abcdefghij"].map { "\($0)\(step / 12)" }
            let line = (0...random.below(3)).map { _ in
                forms[random.below(forms.count)].replacing(/\bK\b/) { _ in names[random.below(3)] }
            }
            .joined(separator: " & ")
            let owned = machine.keys(of: "ann").map(\.key)
            let logsOut = random.chance(8)
            let command =
                logsOut
                ? .revokeAll(RevokeSubject(subject: bytes("ann")))
                : try keyCommand(random.chance(1) ? "FLUSHDB" : line[...])
            if random.chance(60) {
                machine.at(UInt64(step) * 5)
                twin.at(UInt64(step) * 5)
            }
            let outcome = machine.apply(command)
            try #require(twin.apply(command) == outcome && twin.digest == machine.digest, "\(line)")
            try #require(machine.fullCheck == [], "\(line)")
            if logsOut {
                try #require(owned.allSatisfy { machine.keyspace.find($0) == nil })
                ended += owned.count
            }
            if step.isMultiple(of: 20) { twin = try StateMachine(snapshot: twin.encodedSnapshot()) }
        }
        #expect(ended > 100)
    }
}

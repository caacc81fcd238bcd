// Tests parsing `HOLDFAST POLICY`, `SESSION EVENTS` and device keys, and merging the groups'
// replies.

import HoldfastWire
import Keyspace
import StateMachine
import Testing

@testable import Commands

@Suite("Policies, events and device keys")
struct PolicyAndEventTests {
    private func policy(_ line: String) throws -> SessionPolicy {
        let words = line.split(separator: " ").map { Array($0.utf8) }
        guard case .multiGroup(.policy(.set(let policy))) = try read(RequestFrame(arguments: words))
        else {
            Issue.record("not a policy")
            return SessionPolicy(name: [1], revision: 0)
        }
        return policy
    }

    @Test("all options of a policy are parsed")
    func options() throws {
        let found = try policy(
            "HOLDFAST POLICY SET web IDLE 60 TTL 3600 MAX 3 EVICT ROTATE 900 GRACE 5 REUSE END "
                + "REMEMBER 86400 IP 24/56 AGENT FAMILY PROOF 600 MISMATCH STEP-UP REVISION 7"
        )
        var wanted = SessionPolicy(name: Array("web".utf8)[...], revision: 7)
        wanted.idle = .seconds(60)
        wanted.lifetime = .seconds(3_600)
        wanted.cap = .evictAbove(3)
        wanted.rotateAfter = .seconds(900)
        wanted.grace = .seconds(5)
        wanted.reuse = .end
        wanted.tombstoneRetention = .seconds(86_400)
        (wanted.binding.ipv4Bits, wanted.binding.ipv6Bits) = (24, 56)
        wanted.binding.agent = .family
        wanted.binding.proofEvery = .seconds(600)
        wanted.binding.action = .stepUp
        #expect(found == wanted)
        let exact = try policy("holdfast policy set a ip exact")
        #expect((exact.binding.ipv4Bits, exact.binding.ipv6Bits) == (32, 128))
    }

    @Test(
        "mistakes are told with what is allowed",
        arguments: [
            ("HOLDFAST POLICY", "wrong number"), ("HOLDFAST POLICY SET", "wrong number"),
            ("HOLDFAST POLICY SET a IDLE", "syntax"), ("HOLDFAST POLICY SET a IDLE 0", "1 to"),
            ("HOLDFAST POLICY SET a IP 33/1", "24/56"), ("HOLDFAST POLICY SET a REUSE x", "REPORT"),
            ("HOLDFAST POLICY SET a FOO 1", "syntax"),
            ("HOLDFAST POLICY FOO a", "HOLDFAST POLICY HELP"),
            ("HOLDFAST POLICY LIST a", "wrong number"), ("SESSION EVENTS alice", "all subjects"),
            ("HOLDFAST EVENTS AFTER x", "cursor"), ("HOLDFAST LOG x", "for nodes"),
            ("HOLDFAST LOG QA", "for nodes"), ("SESSION EVENTS * AFTER x", "cursor"),
            ("SESSION EVENTS * COUNT 0", "above 0"),
            ("SESSION CREATE a KEY x", "P-256"), ("SESSION VALIDATE", "wrong number"),
        ]
    )
    func mistakes(line: String, part: String) {
        let text = refusal(line) ?? "taken"
        #expect(text.contains(part), "\(text)")
    }

    @Test("a command with SLOT applies only to that slot's group")
    func oneGroup() throws {
        guard
            case .keyed(let policy) = try read(
                frame("HOLDFAST", "POLICY", "SET", "web", "REVISION", "5", "SLOT", "700")
            ),
            case .keyed(let events) = try read(
                frame("SESSION", "EVENTS", "*", "AFTER", "12-3", "COUNT", "9", "SLOT", "16383")
            ), case .read(let page, _) = events.action
        else {
            Issue.record("not of one group")
            return
        }
        #expect(policy.slot == 700)
        #expect(policy.isWrite)
        #expect(events.slot == 16_383)
        // The position is ahead of an empty group, so the reader has missed events.
        let empty = StateMachine(seed: HashSeed(low: 1, high: 2))
        #expect(page(empty) == .array([.integer(1), .text("0-0"), .array([])]))
        #expect(refusal("HOLDFAST POLICY LIST SLOT 16384") != nil)
        #expect(refusal("HOLDFAST POLICY SET web IDLE 5 SLOT 700")?.contains("REVISION") == true)
    }

    @Test("a cursor has a position for each group")
    func cursors() throws {
        let cursor = try #require(EventCursor("cff.5-0.7-2"))
        #expect(cursor.text == "cff.5-0.7-2")
        let last = EventPosition.after(EventID(index: 7, ordinal: 2))
        #expect(cursor.position(of: 1, groupCount: 2, cluster: 255) == last)
        #expect(EventCursor("0")?.position(of: 9, groupCount: 12, cluster: 1) == .start)
        #expect(EventCursor("$")?.position(of: 9, groupCount: 12, cluster: 1) == .end)
        for text in [
            "", ".", "1", "1-2", "c1", "c1.", "cx.1-2", "c1.1", "c1.1-2.", "c1.0", "c1.-1-0",
        ] {
            #expect(EventCursor(text) == nil, "\(text)")
        }
    }

    private func bulk(_ text: String) -> RESPValue { .text(text) }

    private func policy(_ name: String, _ revision: Int64) -> RESPValue {
        .map([
            RESPPair(key: bulk("name"), value: bulk(name)),
            RESPPair(key: bulk("revision"), value: .integer(revision)),
            RESPPair(key: bulk("groups"), value: .integer(1)),
            RESPPair(key: bulk("of"), value: .integer(1)),
        ])
    }

    @Test("a policy is listed at its highest revision, with the number of groups that have it")
    func joinedPolicies() {
        let parts: [RESPValue] = [
            .array([policy("a", 1), policy("b", 5)]), .array([policy("a", 2)]),
            .array([policy("a", 2), policy("b", 5)]),
        ]
        guard case .array(let joined)? = PolicyCommand.joined(parts) else {
            Issue.record("nothing")
            return
        }
        let found = joined.map { item -> [RESPValue] in
            if case .map(let pairs) = item { pairs.map(\.value) } else { [] }
        }
        #expect(
            found == [
                [bulk("a"), .integer(2), .integer(2), .integer(3)],
                [bulk("b"), .integer(5), .integer(2), .integer(3)],
            ]
        )
        #expect(PolicyCommand.joined([.integer(1)]) == nil)
        #expect(PolicyCommand.joined([.array([.integer(1)])]) == nil)
    }

    @Test("events are returned group by group, with one cursor")
    func joinedEvents() {
        let parts: [RESPValue] = [
            .array([.integer(0), bulk("3-1"), .array([.integer(1)])]),
            .array([.integer(1), bulk("9-0"), .array([.integer(2), .integer(3)])]),
        ]
        guard case .map(let pairs)? = EventCursor.joined(parts, of: 255) else {
            Issue.record("nothing")
            return
        }
        #expect(
            pairs.map(\.value) == [
                bulk("cff.3-1.9-0"), .integer(1), .array([.integer(1), .integer(2), .integer(3)]),
            ]
        )
        #expect(EventCursor.joined([.array([])], of: 1) == nil)
        #expect(EventCursor.joined([.error("ERR")], of: 1) == nil)
    }

    @Test("each value has one text in base64url, which is decoded back")
    func base64() {
        for (bytes, text) in [([], ""), ([0], "AA"), ([1, 2], "AQI"), ([255, 254, 253], "__79")]
            as [([UInt8], String)]
        {
            #expect(Base64URL.encode(bytes) == text)
            #expect(Base64URL.decode(Array(text.utf8)) == bytes)
        }
        for text in ["A", "AB", "A+", "AA=", "AAAAA"] {
            #expect(Base64URL.decode(Array(text.utf8)) == nil, "\(text)")
        }
    }
}

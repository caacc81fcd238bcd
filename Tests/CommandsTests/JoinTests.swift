// Tests splitting requests for several groups, and joining the replies.

import Commands
import HoldfastWire
import Keyspace
import Testing

@Suite("Requests for several groups")
struct JoinTests {
    private func join(_ line: String, served: [Int] = [0, 1, 2], allowsManySlots: Bool = true)
        throws -> Join
    {
        let request = RequestFrame(arguments: line.split(separator: " ").map { Array($0.utf8) })
        guard case .multiGroup(let operation) = try read(request) else {
            throw ErrorReply("one group")
        }
        let groups = Join.Groups(
            count: 3,
            served: served,
            allowsManySlots: allowsManySlots,
            cluster: 1
        )
        return try Join(operation, request, in: groups, revision: 77)
    }

    private func requests(_ join: Join) -> [String] {
        join.parts.compactMap(\.frame).map { (0..<$0.count).map($0.string).joined(separator: " ") }
    }

    /// Records the replies, the last part first.
    private func reply(_ join: Join, _ replies: RESPValue...) -> RESPValue? {
        var join = join
        for (index, reply) in replies.enumerated().reversed() { join.record(reply, ofPart: index) }
        return join.reply
    }

    @Test("keys are split by slot, and their values return in the order of the keys")
    func keys() throws {
        let get = try join("MGET {a}1 b {a}2")
        #expect(requests(get) == ["MGET {a}1 {a}2", "MGET b"])
        #expect(reply(get, .array([.text("1"), .null])) == nil)
        let whole = reply(get, .array([.text("1"), .null]), .array([.text("b")]))
        #expect(whole == .array([.text("1"), .text("b"), .null]))
        #expect(reply(get, .array([.null]), .array([.null]))?.asError?.code == "ERR")
        #expect(reply(try join("DEL a b"), .integer(1), .integer(1)) == .integer(2))
    }

    @Test("a write's outcome is unknown only if a part may have taken effect")
    func partialErrors() throws {
        let (one, other) = (RESPValue(.noLeader("for slot 1")), RESPValue(.noLeader("for slot 2")))
        #expect(reply(try join("DEL a b"), one, other) == one)
        for second in [.integer(1), RESPValue(.unknown("late"))] {
            #expect(reply(try join("DEL a b"), one, second)?.asError?.effect == .unknown)
        }
        let ended = RESPValue(.importEnded)
        #expect(reply(try join("IMPORT.BEGIN"), .ok, ended, .ok) == ended)
    }

    @Test("the parts of very many keys are made as replies arrive")
    func manyKeys() throws {
        let keys = (0..<3_000).map { "k\($0)" }
        var get = try join("MGET " + keys.joined(separator: " "))
        #expect(get.parts.count == 256)
        var index = 0
        while get.reply == nil, let frame = get.parts[index].frame {
            get.record(.array((1..<frame.count).map { .text(frame.string($0)) }), ofPart: index)
            index += 1
        }
        #expect(get.reply == .array(keys.map { .text($0) }))
    }

    @Test("after an error no further parts are made")
    func earlyFailure() throws {
        var delete = try join("DEL " + (0..<3_000).map { "k\($0)" }.joined(separator: " "))
        let refused = RESPValue(.noLeader("for slot 1"))
        for index in 0..<256 { delete.record(index == 0 ? refused : .integer(1), ofPart: index) }
        #expect(delete.reply?.asError?.effect == .unknown)
    }

    @Test("the cluster port takes keys of one slot only")
    func oneSlot() throws {
        #expect(try join("DEL {a}1 {a}2", allowsManySlots: false).parts.count == 1)
        let error = #expect(throws: ErrorReply.self) { try join("DEL a b", allowsManySlots: false) }
        #expect(error?.code == "CROSSSLOT")
    }

    @Test("the outcome of a write is unknown if only some parts failed")
    func failure() throws {
        let refused = RESPValue(.noLeader("for slot 1"))
        #expect(reply(try join("DEL a b"), .integer(1), refused)?.asError?.effect == .unknown)
        #expect(reply(try join("DEL a b"), refused, refused) == refused)
        #expect(reply(try join("EXISTS a b"), .integer(1), refused) == refused)
    }

    @Test("the values of all parts together have a limit")
    func size() throws {
        let half = RESPValue.array([
            .bulk(.init(repeating: 0, count: KeyspaceLimits.replyBytes / 2 + 1))
        ])
        #expect(reply(try join("MGET a b"), half, half)?.asError == .replyLimit)
    }

    @Test("SCAN and DBSIZE cover the served groups")
    func served() throws {
        func page(_ cursor: UInt64) -> RESPValue { .array([.text("\(cursor)"), .array([])]) }
        let first = try join("SCAN 5 COUNT 9", served: [1, 2])
        #expect(requests(first) == ["SCAN \(1 << 62 | 1 << 32) COUNT 9"])
        #expect(reply(first, page(7)) == page(1 << 32 | 7))
        #expect(reply(first, page(0)) == page(2 << 32))
        #expect(reply(try join("SCAN \(2 << 32)"), page(0)) == page(0))
        #expect(reply(try join("SCAN \(1 << 62)", served: []), page(0)) == page(0))
        #expect(reply(try join("SCAN 0", served: [])) == page(0))
        #expect(reply(try join("DBSIZE", served: [])) == .integer(0))
        #expect(reply(try join("DBSIZE", served: [0, 2]), .integer(2), .integer(3)) == .integer(5))
    }

    @Test("all groups get a new policy with one revision")
    func policy() throws {
        let slots = try join("HOLDFAST POLICY SET a").parts.map(\.slot)
        #expect(slots.map { HashSlot.group(of: $0, groupCount: 3) } == [0, 1, 2])
        let expected = slots.map { "HOLDFAST POLICY SET a REVISION 77 SLOT \($0)" }
        #expect(requests(try join("HOLDFAST POLICY SET a")) == expected)
    }
}

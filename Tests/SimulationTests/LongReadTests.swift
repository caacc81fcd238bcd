// Runs transactions that only read on a simulated node whose process is nearly full.

import Commands
import HoldfastWire
import Keyspace
import RaftCore
import Replica
import Routing
import StateMachine
import Testing

@testable import NodeCore
@testable import Requests
@testable import Simulation

struct LongReadTests {
    /// It may copy 16 MiB at once, and 60 for a read that is overdue.
    private final class Node: BareNode {
        var residentBytes = 400 << 20
        var replies: [RESPValue] = []

        override func readProcess() -> ProcessReading {
            var reading = ProcessReading()
            reading.residentBytes = residentBytes
            return reading
        }

        override func runInBackground<Value: Sendable>(
            _ work: @escaping @Sendable () -> Value,
            serially: Bool,
            then finish: @escaping (Value) -> Void
        ) { after(1) { finish(work()) } }

        override func pass(_ outbox: ReactorCore.Outbox, to reactor: Int) {
            for case (_, .result(.value(let reply))) in outbox.replies { replies.append(reply) }
        }
    }

    private let cluster = BareCluster(nodeCount: 1, random: Stream(seed: 1, .memory))
    private let node: Node

    init() {
        node = Node(cluster.ids[0], [PlainDisk()], in: cluster)
        cluster.nodes = [node]
        node.core.limitMemory(to: 256 << 20)
        // The client is on another reactor, so it needs no connection.
        node.core.outgoing.append(ReactorCore.Outbox())
        cluster.advance(to: 3_000)
        let value = ArraySlice<UInt8>(repeating: 1, count: 1 << 20)
        node.submit(.call(Call(plain: "SET", "large", value: value)), of: 1, to: 0)
        cluster.advance(to: 4_000)
    }

    /// Returns the reply if it comes within `milliseconds`. Each read may copy half of its value.
    private func get(_ key: String, times: Int, within milliseconds: Int) throws -> RESPValue? {
        var transaction = Transaction()
        for _ in 0..<times {
            try transaction.add(Call(plain: "GETRANGE", key, "0", value: ArraySlice("-1".utf8)))
        }
        let request = GroupRequest(
            group: GroupID(0),
            slot: 0,
            action: .readTransaction(transaction),
            target: ReplyTarget(reactor: 1, connection: 1, sequence: 0),
            elsewhere: .forward,
            ticksWaited: 0,
            hasMissedLeader: false,
            predecessor: nil
        )
        let group = node.groups[0]
        node.core.readLater(request, in: group, now: group.replica.machine.keyspace.time)
        cluster.advance(to: cluster.now + milliseconds)
        return node.replies.popLast()
    }

    private func count(_ reply: RESPValue?) -> Int? {
        if case .array(let replies) = reply { replies.count } else { nil }
    }

    @Test("very many small reads do not wait")
    func small() throws {
        defer { cluster.end() }
        #expect(count(try get("missing", times: 3_000, within: 100)) == 3_000)
    }

    @Test("a read that needs the margin runs once it is overdue")
    func overdue() throws {
        defer { cluster.end() }
        #expect(try get("large", times: 40, within: 500) == nil)
        cluster.advance(to: cluster.now + 1_000)
        #expect(count(node.replies.popLast()) == 40)
    }

    @Test(
        "a read that would outgrow the host is refused, until there is room",
        arguments: [126, 3_000]
    )
    func refusal(times: Int) throws {
        defer { cluster.end() }
        #expect(try get("large", times: times, within: 16_000)?.asError?.code == "OVERLOADED")
        node.residentBytes = 100 << 20
        #expect(count(try get("large", times: times, within: 200)) == times)
    }
}

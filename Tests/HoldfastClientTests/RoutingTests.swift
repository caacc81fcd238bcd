import HoldfastWire
import NIOCore
import NIOPosix
import TestConditions
import Testing

@testable import HoldfastClient

@Suite(.realTime, .timeLimit(.minutes(1))) struct RoutingTests {
    @Test func `A redirection is followed and remembered`() async throws {
        try await withNodes(2) { nodes in
            let (wrong, right) = (nodes[0], nodes[1])
            wrong.rescript { words in
                if words[0] == "CLUSTER" { return .error("ERR no map today") }
                return .error("MOVED \(HashSlot.of(Array("k".utf8))) \(right.address)")
            }
            right.rescript { _ in .bulk("v") }
            try await withClient(configuration([wrong])) { client in
                for _ in 0..<3 {
                    let value = try await client.text("k")
                    #expect(value == "v")
                }
            }
            #expect(wrong.requests("GET").count == 1)
            #expect(right.requests("GET").count == 3)
        }
    }

    @Test func `With the slot map the first request goes to the leader`() async throws {
        try await withNodes(3) { nodes in
            let low: RESPValue = range(0, 8_191, nodes[1].address)
            let high: RESPValue = range(8_192, 16_383, nodes[2].address)
            nodes[0].rescript { words in
                words[0] == "CLUSTER" ? .reply(.array([low, high])) : .error("ERR not asked")
            }
            nodes[1].rescript { _ in .bulk("low") }
            nodes[2].rescript { _ in .bulk("high") }
            try await withClient(configuration([nodes[0]])) { client in
                await client.router.mapped()
                for number in 0..<64 {
                    let slot = HashSlot.of(Array("key\(number)".utf8))
                    let expected = slot < 8_192 ? "low" : "high"
                    let value = try await client.text("key\(number)")
                    #expect(value == expected)
                }
            }
            #expect(nodes[0].requests("GET").isEmpty)
        }
    }

    @Test func `A redirection triggers a fetch of the slot map`() async throws {
        try await withNodes(2) { nodes in
            let (old, new) = (nodes[0], nodes[1])
            old.rescript { words in
                words[0] == "CLUSTER" ? slots(ledBy: old) : .error("MOVED 0 \(new.address)")
            }
            new.rescript { words in words[0] == "CLUSTER" ? slots(ledBy: new) : .bulk("v") }
            try await withClient(configuration([old])) { client in
                await client.router.mapped()
                // From now on both nodes name the new leader.
                old.rescript { words in
                    words[0] == "CLUSTER" ? slots(ledBy: new) : .error("MOVED 0 \(new.address)")
                }
                let before = old.requests("CLUSTER").count + new.requests("CLUSTER").count
                let value = try await client.text("k")
                #expect(value != nil)
                await until {
                    old.requests("CLUSTER").count + new.requests("CLUSTER").count > before
                }
                #expect(old.requests("GET").count <= 1)
            }
        }
    }

    @Test func `Redirections between two nodes end at the deadline`() async throws {
        try await withNodes(2) { nodes in
            let slot = HashSlot.of(Array("k".utf8))
            for (node, other) in [(nodes[0], nodes[1]), (nodes[1], nodes[0])] {
                node.rescript { words in
                    words[0] == "GET" ? .error("MOVED \(slot) \(other.address)") : .error("ERR")
                }
            }
            try await withClient(configuration(nodes)) { client in
                let error = await failure { () throws(HoldfastError) in
                    _ = try await client.get("k", deadline: .milliseconds(300))
                }
                #expect(error?.code == .deadlineExceeded)
                #expect(error?.outcome == .notDone)
            }
            // Without pauses there would be tens of thousands of requests.
            #expect(nodes[0].requests("GET").count < 1_000)
        }
    }

    /// The client's only seed is a node that was removed or cut off.
    @Test func `A node that knows no leader does not make the client forget the others`()
        async throws
    {
        try await withNodes(2) { nodes in
            let (seed, leader) = (nodes[0], nodes[1])
            for node in nodes {
                node.rescript { words in words[0] == "CLUSTER" ? slots(ledBy: leader) : .bulk("v") }
            }
            try await withClient(configuration([seed])) { client in
                await client.router.mapped()
                seed.rescript { words in
                    words[0] == "CLUSTER" ? .reply(.array([])) : .error("CLUSTERDOWN")
                }
                // Makes the client ask the seed for the slot map.
                leader.rescript { words in words[0] == "CLUSTER" ? .error("ERR") : .bulk("v") }
                let before = seed.requests("CLUSTER").count
                client.router.requestMapRefresh()
                await until { seed.requests("CLUSTER").count > before }
                leader.rescript { words in
                    words[0] == "CLUSTER" ? slots(ledBy: leader) : .bulk("v")
                }
                let value = try await client.text("k")
                #expect(value == "v")
            }
        }
    }

    /// The client has one seed, and `run` is not called.
    @Test func `The client learns the other nodes with its first call`() async throws {
        try await withNodes(2) { nodes in
            let (seed, other) = (nodes[0], nodes[1])
            let both: RESPValue = .array([
                range(0, 8_191, seed.address), range(8_192, 16_383, other.address),
            ])
            seed.rescript { words in words[0] == "CLUSTER" ? .reply(both) : .bulk("seed") }
            other.rescript { words in
                words[0] == "CLUSTER" ? slots(ledBy: other) : .bulk("other")
            }
            let client = HoldfastClient(configuration: configuration([seed]), logger: quiet)
            // If the slot map does not arrive in time, the next call requests it again.
            repeat { _ = try await client.text("k") } while client.leaders.isEmpty
            try await seed.stop()
            for key in ["a", "b", "c", "d"] {
                let value = try await client.text(key)
                #expect(value == "other")
            }
            await client.router.shutDown()
        }
    }

    @Test func `A client that was never run closes its connections when it is released`()
        async throws
    {
        try await withNodes(1) { nodes in
            nodes[0].rescript { words in
                words[0] == "CLUSTER" ? slots(ledBy: nodes[0]) : .bulk("v")
            }
            _ = try await HoldfastClient(configuration: configuration(nodes), logger: quiet)
                .text("k")
            await until { nodes[0].openConnections == 0 }
        }
    }

    /// On many hosts `localhost` has several addresses, and a server listens on one of them.
    @Test func `If a name has several addresses, the first that answers is used`() async throws {
        try await withNodes(2) { nodes in
            let (closed, open) = (nodes[0], nodes[1])
            try await closed.stop()
            open.rescript { _ in .bulk("v") }
            let loop = MultiThreadedEventLoopGroup.singleton.next()
            let connection = Connection(
                to: NodeAddress(host: "both", port: 1),
                on: loop,
                bounds: .init(configuration(nodes))
            ) { _ in }
            let resolver = FixedResolver(
                addresses: try [closed, open].map {
                    try SocketAddress(ipAddress: "127.0.0.1", port: $0.address.port)
                },
                loop: loop
            )
            connection.open(timeout: .seconds(30), resolver: resolver)
            var get = ByteBuffer()
            RequestEncoder.encode(["GET", "k"].map { Array($0.utf8) }, into: &get)
            let reply = await connection.request(get, deadline: .now() + .seconds(50))
            guard case .success(.bulk(let value)) = reply else {
                Issue.record("\(reply)")
                return
            }
            #expect(value == ArraySlice("v".utf8))
            await connection.closeAndWait("the test is over")
            await until { open.openConnections == 0 }
        }
    }

    @Test func `A node that cannot be reached is skipped`() async throws {
        try await withNodes(2) { nodes in
            let (gone, there) = (nodes[0], nodes[1])
            try await gone.stop()
            there.rescript { words in
                words[0] == "CLUSTER" ? slots(ledBy: gone) : .bulk("v")
            }
            try await withClient(configuration([there])) { client in
                await client.router.mapped()
                let value = try await client.text("k")
                #expect(value == "v")
            }
        }
    }
}

/// Returns the same addresses for every name.
private struct FixedResolver: Resolver, Sendable {
    let addresses: [SocketAddress]
    let loop: any EventLoop

    func initiateAQuery(host: String, port: Int) -> EventLoopFuture<[SocketAddress]> {
        loop.makeSucceededFuture(addresses)
    }

    func initiateAAAAQuery(host: String, port: Int) -> EventLoopFuture<[SocketAddress]> {
        loop.makeSucceededFuture([])
    }

    func cancelQueries() {}
}

extension Router {
    /// Returns once the slot map was fetched.
    func mapped() async {
        await until { !self.leaders.isEmpty }
    }
}

@Suite struct SlotMapTests {
    private let origin = NodeAddress(host: "origin", port: 9)
    private let one = NodeAddress(host: "one", port: 1)
    private let two = NodeAddress(host: "two", port: 2)

    @Test func `Slots in a range have its leader, and slots in gaps have none`() throws {
        let reply = RESPValue.array([range(0, 5, one), range(7, 9, two), range(10, 16_383, one)])
        let map = try #require(SlotMap(reply: reply, answeredBy: origin))
        #expect(map.leader(of: 5) == one)
        #expect(map.leader(of: 6) == nil)
        #expect(map.leader(of: 9) == two)
        #expect(map.leader(of: 16_383) == one)
        #expect(map.nodes == [one, two])
    }

    @Test func `An address without a host has the host of the node that replied`() throws {
        let nobody = NodeAddress(host: "", port: 4)
        let map = try #require(
            SlotMap(reply: .array([range(0, 0, nobody)]), answeredBy: origin)
        )
        #expect(map.leader(of: 0) == NodeAddress(host: "origin", port: 4))
    }

    @Test(arguments: [
        RESPValue.null, .integer(1), .array([.integer(1)]),
        .array([range(5, 4, NodeAddress(host: "a", port: 1))]),
        .array([range(0, 16_384, NodeAddress(host: "a", port: 1))]),
        .array([range(-1, 4, NodeAddress(host: "a", port: 1))]),
        .array([range(0, 4, NodeAddress(host: "a", port: 70_000))]),
    ])
    func `A malformed CLUSTER SLOTS reply is rejected`(reply: RESPValue) {
        #expect(SlotMap(reply: reply, answeredBy: origin) == nil)
    }

    @Test func `A redirection changes the leader of one slot`() {
        var map = SlotMap()
        #expect(map.leader(of: 3) == nil)
        map.learn(leader: two, of: 3)
        #expect(map.leader(of: 3) == two)
        #expect(map.leader(of: 4) == nil)
    }

    @Test(arguments: [
        ("10.0.0.1:7101", "10.0.0.1", 7_101), ("fe80::1:7101", "fe80::1", 7_101),
        ("[fe80::1]:7101", "fe80::1", 7_101), (":7101", "origin", 7_101),
        ("?:7101", "origin", 7_101),
    ])
    func `Redirections are split at the last colon`(text: String, host: String, port: Int) {
        #expect(NodeAddress(moved: text, answeredBy: origin) == NodeAddress(host: host, port: port))
    }

    @Test(arguments: ["10.0.0.1:7101", "host:7101", "[fe80::1]:7101"])
    func `An address is printed in the form that is parsed`(text: String) {
        #expect(NodeAddress(text)?.description == text)
    }

    @Test(arguments: ["", "host", "host:", "host:0", "host:65536", "host:x"])
    func `Addresses without a valid port are rejected`(text: String) {
        #expect(NodeAddress(moved: text, answeredBy: origin) == nil)
    }
}

import HoldfastWire
import Logging
import NIOCore
import NIOPosix
import TestConditions
import Testing

@testable import HoldfastClient

@Suite(.realTime, .timeLimit(.minutes(1))) struct FailureTests {
    @Test func `A write whose connection is lost has an unknown outcome and is not retried`()
        async throws
    {
        try await withNodes(1) { nodes in
            nodes[0].rescript { words in
                words[0] == "CLUSTER" ? slots(ledBy: nodes[0]) : .close
            }
            try await withClient(configuration(nodes)) { client in
                let set = await failure { () throws(HoldfastError) in try await client.set("k", [1])
                }
                let absent = await failure { () throws(HoldfastError) in
                    _ = try await client.setIfAbsent("k", [1])
                }
                let delete = await failure { () throws(HoldfastError) in
                    _ = try await client.delete("k")
                }
                for error in [set, absent, delete] {
                    #expect(error?.code == .outcomeUnknown)
                    #expect(error?.outcome == .unknown)
                }
            }
            #expect(nodes[0].requests("SET").count == 2)
            #expect(nodes[0].requests("DEL").count == 1)
        }
    }

    @Test func `A write whose connection is lost is retried if the caller allows it`() async throws
    {
        try await withNodes(1) { nodes in
            let isFirst = Locked(true)
            nodes[0].rescript { words in
                guard words[0] == "SET" else { return slots(ledBy: nodes[0]) }
                return isFirst.take() ? .close : .ok
            }
            try await withClient(configuration(nodes)) { client in
                try await client.set("k", [1], repetition: .always)
            }
            #expect(nodes[0].requests("SET").count == 2)
        }
    }

    @Test func `A read whose connection is lost is retried`() async throws {
        try await withNodes(1) { nodes in
            let isFirst = Locked(true)
            nodes[0].rescript { words in
                guard words[0] == "GET" else { return slots(ledBy: nodes[0]) }
                return isFirst.take() ? .close : .bulk("v")
            }
            try await withClient(configuration(nodes)) { client in
                let value = try await client.text("k")
                #expect(value == "v")
            }
            #expect(nodes[0].requests("GET").count == 2)
        }
    }

    @Test func `A write that the server did not execute is retried`() async throws {
        try await withNodes(1) { nodes in
            let answers = Locked([
                "UNAVAILABLE no leader", "TRYAGAIN", "OVERLOADED",
                "ERR max number of clients reached",
            ])
            nodes[0].rescript { words in
                guard words[0] == "SET" else { return slots(ledBy: nodes[0]) }
                return answers.withLock { $0.popLast() }.map(FakeAnswer.error) ?? .ok
            }
            try await withClient(configuration(nodes)) { client in try await client.set("k", [1]) }
            #expect(nodes[0].requests("SET").count == 5)
        }
    }

    @Test func `Calls to a node that refused the login report the reason`() async throws {
        try await withNodes(1) { nodes in
            nodes[0].greet(.error("WRONGPASS invalid username-password pair or user is disabled."))
            let node = Node(
                nodes[0].address,
                group: MultiThreadedEventLoopGroup.singleton,
                configuration: configuration(nodes),
                tls: nil,
                logger: Logger(label: "test") { _ in SwiftLogNoOpLogHandler() },
                connectionEnded: {}
            )
            let connection = try node.connection(now: .now()).get()
            let deadline = NIODeadline.now() + .seconds(50)
            let first = await connection.request(ByteBuffer(string: "PING\r\n"), deadline: deadline)
            // The node is in back-off: the next call fails the same way without a connection.
            let next = node.connection(now: .distantPast)
            let late = await connection.request(ByteBuffer(string: "PING\r\n"), deadline: deadline)
            #expect("\(first)".contains("WRONGPASS"))
            #expect("\(late)".contains("WRONGPASS"))
            #expect("\(next)".contains("WRONGPASS"))
            await node.shutDown()
            #expect(nodes[0].requests.isEmpty)
        }
    }

    @Test func `A request without a reply ends at its deadline, and its connection stays open`()
        async throws
    {
        try await withNodes(1) { nodes in
            let late = promise()
            nodes[0].rescript { words in
                switch words[0] {
                case "SET": .later(late.futureResult)
                case "GET": .bulk("v")
                default: slots(ledBy: nodes[0])
                }
            }
            try await withClient(configuration(nodes)) { client in
                // Opens the connection, so that the deadline applies to the reply alone.
                _ = try await client.text("k")
                let error = await failure { () throws(HoldfastError) in
                    try await client.set("k", [1], deadline: .milliseconds(500))
                }
                #expect(error?.code == .deadlineExceeded)
                #expect(error?.outcome == .unknown)
                late.succeed(.status("OK"))
                let value = try await client.text("k")
                #expect(value == "v")
            }
        }
    }

    @Test func `If no node can be reached, the call ends at its deadline and nothing was done`()
        async throws
    {
        try await withNodes(1) { nodes in
            try await nodes[0].stop()
            try await withClient(configuration(nodes)) { client in
                let error = await failure { () throws(HoldfastError) in
                    try await client.set("k", [1], deadline: .milliseconds(200))
                }
                #expect(error?.code == .deadlineExceeded)
                #expect(error?.outcome == .notDone)
            }
        }
    }

    @Test func `A cancelled call ends at once, and no other call gets its reply`() async throws {
        try await withNodes(1) { nodes in
            let late = promise()
            nodes[0].rescript { words in
                switch words[0] {
                case "GET" where words[1] == "slow": .later(late.futureResult)
                case "GET": .bulk(words[1])
                default: slots(ledBy: nodes[0])
                }
            }
            try await withClient(configuration(nodes)) { client in
                await client.router.mapped()
                let caller = Task { () throws(HoldfastError) in try await client.get("slow") }
                await nodes[0].received(1, of: "GET")
                caller.cancel()
                let result = await caller.result
                #expect(throws: HoldfastError.self) { try result.get() }
                async let next = client.text("next")
                await nodes[0].received(2, of: "GET")
                late.succeed(.bulk(ArraySlice("slow".utf8)))
                let value = try await next
                #expect(value == "next")
            }
        }
    }

    @Test(arguments: [
        "+surplus\r\n+surplus\r\n", ">1\r\n+push\r\n", "what?\r\n", "*99999999999\r\n",
    ])
    func `A surplus or malformed reply closes the connection`(bytes: String) async throws {
        try await withNodes(1) { nodes in
            let isFirst = Locked(true)
            nodes[0].rescript { words in
                guard words[0] == "GET" else { return slots(ledBy: nodes[0]) }
                return isFirst.take() ? .raw(bytes) : .bulk("v")
            }
            try await withClient(configuration(nodes)) { client in
                await client.router.mapped()
                let before = nodes[0].acceptedConnections
                _ = try? await client.get("k")
                // The next call gets its own reply on a new connection.
                let value = try await client.text("k")
                #expect(value == "v")
                #expect(nodes[0].acceptedConnections > before + 1)
            }
        }
    }

    @Test
    func `A node that accepts connections and never replies is detected, and others are asked`()
        async throws
    {
        try await withNodes(2) { nodes in
            let (stalled, other) = (nodes[0], nodes[1])
            stalled.rescript { _ in slots(ledBy: stalled) }
            other.rescript { words in
                words[0] == "GET" ? .bulk("v") : .error("ERR no map")
            }
            var impatient = configuration(nodes)
            impatient.silenceTimeout = .milliseconds(100)
            impatient.probeTimeout = .milliseconds(100)
            // Limits a connect that was in progress when the node stalled.
            impatient.connectTimeout = .seconds(1)
            // No other timeout ends the attempt within the test's time limit.
            impatient.attemptTimeout = .seconds(3_600)
            impatient.mapRefreshInterval = .seconds(3_600)
            impatient.deadline = .seconds(7_200)
            try await withClient(impatient) { client in
                await client.router.mapped()
                _ = try? await client.get("k")
                stalled.stall()
                let value = try await client.text("k")
                #expect(value == "v")
            }
        }
    }

    /// A write is not retried once it was sent, so the dead connection must be detected first.
    @Test func `A request is not lost on an idle connection that a firewall has forgotten`()
        async throws
    {
        try await withNodes(1) { nodes in
            nodes[0].rescript { words in words[0] == "SET" ? .ok : slots(ledBy: nodes[0]) }
            var idle = configuration(nodes)
            idle.idleMax = .zero
            idle.connectTimeout = .seconds(1)
            try await withClient(idle) { client in
                try await client.set("k", [1])
                nodes[0].forgetConnections()
                try await client.set("k", [2])
            }
            #expect(nodes[0].requests("SET").count == 2)
        }
    }

    @Test func `A node that is busy with one request but answers a PING keeps its connections`()
        async throws
    {
        try await withNodes(1) { nodes in
            let late = promise()
            nodes[0].rescript { words in
                words[0] == "SET" ? .later(late.futureResult) : slots(ledBy: nodes[0])
            }
            var impatient = configuration(nodes)
            impatient.silenceTimeout = .milliseconds(30)
            try await withClient(impatient) { client in
                async let write: Void = client.set("k", [1])
                await nodes[0].received(3, of: "PING")
                late.succeed(.status("OK"))
                try await write
            }
            #expect(nodes[0].requests("SET").count == 1)
        }
    }

    @Test func `If the HELLO of a probe is refused, the error names the refusal`() async throws {
        try await withNodes(1) { nodes in
            nodes[0].rescript { words in
                guard words[0] == "SET" else { return slots(ledBy: nodes[0]) }
                nodes[0].greet(.error("WRONGPASS invalid password"))
                return .silence
            }
            var impatient = configuration(nodes)
            impatient.silenceTimeout = .milliseconds(30)
            try await withClient(impatient) { client in
                let error = await failure { () throws(HoldfastError) in
                    try await client.set("k", [1])
                }
                #expect(error?.message.contains("WRONGPASS invalid password") == true)
            }
        }
    }

    @Test func `The in-memory client does not execute the call of a cancelled task`() async {
        let client = HoldfastClient(inMemoryHandler: { _ in .status("OK") })
        let task = Task { () async -> HoldfastError? in
            withUnsafeCurrentTask { $0?.cancel() }
            return await failure { () throws(HoldfastError) in try await client.set("k", [1]) }
        }
        let error = await task.value
        #expect(error?.code == .cancelled)
        #expect(error?.outcome == .notDone)
    }

    @Test func `A connection is closed if a reply is outstanding for too long`() async throws {
        try await withNodes(1) { nodes in
            nodes[0].rescript { words in
                words[0] == "SET" ? .silence : slots(ledBy: nodes[0])
            }
            var impatient = configuration(nodes)
            impatient.attemptTimeout = .milliseconds(100)
            try await withClient(impatient) { client in
                let error = await failure { () throws(HoldfastError) in
                    try await client.set("k", [1])
                }
                #expect(error?.code == .outcomeUnknown)
            }
        }
    }
}

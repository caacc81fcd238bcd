// Tests what databases, scripts, subscribers and imports need of several nodes.
// `scripts/prove compare` has the replies of the commands.

import Foundation
import TestConditions
import Testing

@Suite("Databases, scripts and subscribers", .realTime)
struct RedisSurfaceTests {
    /// Returns a reply's lines without those of lengths, joined by spaces.
    private func ask(_ client: RawClient, _ words: String...) -> String {
        client.send(command: words)
        return reply(client)
    }

    private func reply(_ client: RawClient) -> String {
        guard let line = client.line() else { return "closed" }
        guard let count = Int(line.dropFirst()), count >= 0, !line.hasPrefix(":") else {
            return line
        }
        return line.hasPrefix("$")
            ? client.line() ?? "" : (0..<count).map { _ in reply(client) }.joined(separator: " ")
    }

    private func connect(_ cluster: TestCluster, _ name: String, database: Int = 0) async throws
        -> RawClient
    {
        try await cluster.wait { (try? RawClient(port: cluster.port(of: name))) != nil }
        let client = try RawClient(port: cluster.port(of: name), seconds: 90)
        try await cluster.wait {
            ask(client, "SELECT", "\(database)") == "+OK"
                && ask(client, "HDEL", "probe", "f") == ":0"
        }
        return client
    }

    @Test("with replicas, a database outside group 0 admits that it has no key events")
    func placedKeyEvents() async throws {
        try await TestCluster.with(settings: ["database-0: together", "replicas: 3"]) { cluster in
            for database in [0, 1] {
                let client = try await connect(cluster, "n1", database: database)
                #expect(
                    ask(client, "CONFIG", "GET", "notify-keyspace-events")
                        == "notify-keyspace-events " + (database == 0 ? "gxE" : "")
                )
                let reply = ask(client, "SUBSCRIBE", "__keyevent@\(database)__:del")
                #expect(reply.hasPrefix(database == 0 ? "subscribe" : "-ERR a cluster with"))
            }
        }
    }

    @Test("a large forwarded reply is whole behind an abandoned one, and then counts no longer")
    func abandonedReply() async throws {
        try await TestCluster.with { cluster in
            let value = String(repeating: "v", count: 60_000)
            let read = "MULTI\r\nDEL k\r\nMGET\(String(repeating: " big", count: 20))\r\nEXEC\r\n"
            for name in ["n1", "n2", "n3"] {
                let client = try await connect(cluster, name, database: 1)
                try await cluster.wait { ask(client, "SET", "big", value) == "+OK" }
                for _ in 0..<4 { try await connect(cluster, name, database: 1).send(read) }
                client.send(read)
                try #require((0..<6).map { _ in client.line() }.last == "*20")
                #expect((0..<40).count { _ in client.line() == value } == 20)
                try await cluster.wait {
                    client.send(command: ["INFO", "memory"])
                    return client.text()?.contains("mem_clients_normal:0") == true
                }
            }
        }
    }

    @Test("the copies in the reply to a transaction count at once as the client's memory")
    func copiedReply() async throws {
        try await TestCluster.with(nodeCount: 1) { cluster in
            let client = try await connect(cluster, "n1", database: 1)
            let other = try await connect(cluster, "n1", database: 1)
            let value = String(repeating: "v", count: 60_000)
            try await cluster.wait { ask(client, "SET", "big", value) == "+OK" }
            let reads = String(repeating: "GETRANGE big 1 25000\r\n", count: 1_000)
            client.send("MULTI\r\n\(reads)EXEC\r\n")
            try #require((0..<1_002).map { _ in client.line() }.last == "*1000")
            other.send(command: ["INFO", "memory"])
            let line = try #require(other.text()?.firstMatch(of: /mem_clients_normal:(\d+)/))
            #expect(Int(line.1) ?? 0 >= 25_000_000)
        }
    }

    @Test("INFO counts the keys that have a timeout")
    func expiringKeys() async throws {
        try await TestCluster.with(nodeCount: 1) { cluster in
            let client = try await connect(cluster, "n1", database: 1)
            for key in ["a", "b", "c"] {
                #expect(ask(client, "SET", key, "v", "EX", "900") == "+OK")
            }
            #expect(ask(client, "PERSIST", "a") == ":1")
            try await cluster.wait {
                client.send(command: ["INFO", "keyspace"])
                return client.text()?.contains("db1:keys=3,expires=2,") == true
            }
        }
    }

    @Test("thousands of subscriptions in one command are confirmed in order, and get messages")
    func manySubscriptions() async throws {
        try await TestCluster.with(nodeCount: 1) { cluster in
            let port = try cluster.port(of: "n1")
            let (client, other) = (
                try RawClient(port: port, seconds: 90), try RawClient(port: port, seconds: 90)
            )
            let names = (1...3_000).map { "c\($0)" }
            func lastLine(of count: Int) -> String? {
                (0..<count).compactMap { _ in client.line() }.last
            }
            client.send(command: ["SUBSCRIBE"] + names)
            for count in 1...names.count { try #require(lastLine(of: 6) == ":\(count)") }
            other.send(command: ["PUBLISH", "c7", "hello"])
            #expect(other.line() == ":1")
            #expect(lastLine(of: 7) == "hello")
            other.send(command: ["PUBSUB", "NUMSUB"] + names)
            #expect((0...3 * names.count).count { _ in other.line() == ":1" } == names.count)
            client.send(command: ["UNSUBSCRIBE"] + names)
            #expect(lastLine(of: 6 * names.count) == ":0")
            other.send(command: ["PUBSUB", "CHANNELS"])
            #expect(other.line() == "*0")
            other.send(command: ["PSUBSCRIBE"] + names)
            #expect(other.line()?.hasPrefix("-ERR a node has at most") == true)
            other.send(command: ["PUBSUB", "NUMPAT"])
            #expect(other.line() == ":0")
        }
    }

    @Test("with expire-slack, a refreshed timeout is written once, at any node")
    func slack() async throws {
        try await TestCluster.with(settings: [
            "database-0: together", "limits: {expire-slack: 3600s}",
        ]) { cluster in
            for name in ["n1", "n2", "n3"] {
                let client = try await connect(cluster, name)
                #expect(ask(client, "EXPIRE", name, "64000") == ":0")
                let pipeline = [
                    ["SET", name, "1"], ["EXPIRE", name, "64000"], ["PEXPIRETIME", name],
                    ["EXPIRE", name, "64010"], ["PEXPIRETIME", name], ["TTL", name],
                    ["EXPIRE", name, "1600"], ["TTL", name],
                ]
                for command in pipeline { client.send(command: command) }
                let numbers = pipeline.map { _ in Int(reply(client).dropFirst()) ?? 0 }
                for index in [1, 3, 6] { #expect(numbers[index] == 1) }
                #expect(numbers[2] > 0 && numbers[2] == numbers[4])
                #expect(67_500...67_600 ~= numbers[5] && 1_601...1_700 ~= numbers[7])
            }
        }
    }

    @Test("with expire-slack, a save that changes nothing is written once, at any node")
    func unchangedSaves() async throws {
        try await TestCluster.with(settings: ["limits: {expire-slack: 3600s}"]) { cluster in
            for key in ["n1", "n2", "n3"] {
                let client = try await connect(cluster, key)
                func left(after save: String...) -> Int {
                    // As a middleware does. A follower then has the previous save.
                    _ = ask(client, "GET", key)
                    client.send(command: save)
                    #expect(reply(client) == "+OK")
                    return Int(ask(client, "TTL", key).dropFirst()) ?? 0
                }
                #expect(63_900...64_000 ~= left(after: "SETEX", key, "64000", "a"))
                #expect(67_500...67_600 ~= left(after: "SET", key, "a", "ex", "64000"))
                let deadline = ask(client, "PEXPIRETIME", key)
                _ = left(after: "PSETEX", key, "64010000", "a")
                #expect(ask(client, "PEXPIRETIME", key) == deadline)
                #expect(1_601...1_700 ~= left(after: "SET", key, "a", "PX", "1600000"))
                #expect(1_500...1_600 ~= left(after: "SETEX", key, "1600", "b"))
                #expect(1_500...1_600 ~= left(after: "SET", key, "b", "EX", "1600", "XX"))
                #expect(left(after: "SET", key, "b") == -1)
                #expect(1_601...1_700 ~= left(after: "SETEX", key, "1600", "b"))
                #expect(ask(client, "SETEX", key, "0", "b").hasPrefix("-ERR invalid expire time"))
            }
        }
    }

    @Test("scripts count once through a crash, all nodes publish, and the placement stays")
    func together() async throws {
        // An election on a slow machine must not end a request.
        try await TestCluster.with(settings: [
            "database-0: together", "timing: {parking: 60s, commit: 60s}",
        ]) { cluster in
            let writer = try await connect(cluster, "n3")
            for name in ["n1", "n2"] {
                let listener = try await connect(cluster, name)
                #expect(ask(listener, "PSUBSCRIBE", "*") == "psubscribe * :1")
                #expect(
                    ask(writer, "SET", "a", "1") == "+OK"
                        && ask(writer, "RENAME", "a", "b") == "+OK"
                )
                #expect(ask(writer, "PUBLISH", "news", name) == ":0")
                let events = [
                    "__keyevent@0__:rename_from a", "__keyevent@0__:rename_to b", "news \(name)",
                ]
                #expect((0..<3).map { _ in reply(listener) } == events.map { "pmessage * " + $0 })
            }
            let source =
                "local n = (redis.call('get', KEYS[1]) or 0) + 1 redis.call('set', "
                + "KEYS[1], n) return n"
            let sum = ask(try await connect(cluster, "n2"), "SCRIPT", "LOAD", source)
            // The three databases have different leaders.
            var clients: [RawClient] = []
            for number in 0..<12 {
                clients.append(try await connect(cluster, "n3", database: number % 3))
            }
            for client in clients {
                for _ in 0..<20 {
                    client.send(command: ["EVALSHA", sum, "1", "n"])
                    client.send(command: ["INCR", "n"])
                }
            }
            var replies = clients.map { [reply($0)] }
            try cluster.crash("n1")
            for (index, client) in clients.enumerated() {
                replies[index] += (1..<40).map { _ in reply(client) }
            }
            for database in 0..<3 {
                let own = stride(from: database, to: 12, by: 3).flatMap { replies[$0] }
                #expect(Set(own) == Set((1...160).map { ":\($0)" }), "\(own)")
            }
            try cluster.reconfigure("database-0: together", "database-0: spread")
            try cluster.start("n1")
            #expect(ask(try await connect(cluster, "n1"), "MGET", "b", "n") == "1 160")
            try await cluster.wait(for: "database 0 keeps the placement", from: "n1")
        }
    }

    @Test(
        "an import copies, follows the source's deletions, and spares what was written here",
        .needs("redis-server")
    )
    func importing() async throws {
        try await TestCluster.with(nodeCount: 1) { cluster in
            let (port, redis) = (try TestCluster.freePorts(1)[0], Process())
            redis.executableURL = try URL(filePath: installed("redis-server"))
            redis.arguments = [
                "--port", "\(port)", "--bind", "127.0.0.1", "--save", "", "--logfile",
                cluster.log("redis"),
            ]
            try redis.run()
            defer { kill(redis.processIdentifier, SIGKILL) }
            try await cluster.wait { (try? RawClient(port: port)) != nil }
            let (source, target) = (try RawClient(port: port), try await connect(cluster, "n1"))
            #expect(ask(source, "ACL", "SETUSER", "reader", "on", ">p@ss", "~*", "+@read") == "+OK")
            source.send(command: ["SADD", "set"] + (0..<9_000).map(String.init))
            #expect(
                reply(source) == ":9000"
                    && ask(source, "MSET", "gone", "1", "ended", "1", "changed", "1") == "+OK"
            )
            #expect(
                ask(source, "HSET", "hash", "f", "v") == ":1"
                    && ask(source, "PEXPIREAT", "hash", "4102444800123") == ":1"
            )
            let password = cluster.data("password")
            try "p@ss".write(toFile: password, atomically: true, encoding: .utf8)
            func run(_ options: String...) throws -> String {
                let words = [
                    "import", "redis://reader@127.0.0.1:\(port)", "--source-password-file",
                    password, "--json", "--config",
                    cluster.configurationPath,
                ]
                let result = try cluster.holdfast(words + options)
                return "\(result.code) \(result.text.split(separator: "\n").last ?? "")"
            }
            #expect(try run() == #"0 {"copied":5,"deleted":0,"kept":0,"skipped":0,"undecided":0}"#)
            #expect(
                try run("--compare")
                    == #"0 {"equal":5,"different":0,"missing":0,"extra":0,"skipped":0}"#
            )
            let end = Int(ask(target, "PEXPIRETIME", "hash").dropFirst()) ?? 0
            #expect(abs(end - 4_102_444_800_123) <= 2_000 && ask(target, "SCARD", "set") == ":9000")
            #expect(
                ask(target, "DEL", "ended") == ":1" && ask(target, "SET", "changed", "2") == "+OK"
            )
            #expect(
                ask(source, "DEL", "gone") == ":1" && ask(source, "ZADD", "ranks", "1", "a") == ":1"
            )
            #expect(try run() == #"1 {"copied":2,"deleted":1,"kept":2,"skipped":1,"undecided":0}"#)
            #expect(ask(target, "MGET", "gone", "ended", "changed") == "$-1 $-1 2")
            #expect(
                try run("--compare")
                    == #"1 {"equal":2,"different":1,"missing":1,"extra":0,"skipped":1}"#
            )
            #expect(try run("--finish").hasPrefix("0") && run().contains("--again"))
        }
    }
}

// Tests what the client does if nodes refuse its login, or belong to another cluster.

import FoundationEssentials
import HoldfastWire
import TestConditions
import Testing

@testable import HoldfastClient

@Suite("A client that nodes refuse", .realTime, .timeLimit(.minutes(1)))
struct HandshakeTests {
    private let wrongPassword = FakeAnswer.error("WRONGPASS invalid username-password pair")

    /// Makes the node lead all slots, answer SET, and report a cluster id unless it is `nil`.
    private func serve(_ node: FakeNode, cluster: String? = nil) {
        node.rescript { words in
            switch words[0] {
            case "SET": .ok
            case "INFO": .bulk("node:1\r\n" + (cluster.map { "cluster_id:\($0)\r\n" } ?? ""))
            default: slots(ledBy: node)
            }
        }
    }

    private func refusal(of client: HoldfastClient) async -> HoldfastError? {
        await failure { () throws(HoldfastError) in try await client.set("k", [1]) }
    }

    @Test(
        "a refused login ends the call, even if a node is down, and the error names the cause",
        arguments: [
            ("secret", "WRONGPASS", "the login of 'shop': "),
            ("", "WRONGPASS", "password is empty"),
            (nil, "NOAUTH", "without a user"),
        ] as [(String?, String, String)]
    )
    func refused(password: String?, word: String, cause: String) async throws {
        try await withNodes(3) { nodes in
            for node in nodes { node.greet(.error("\(word) refused")) }
            try await nodes[2].stop()
            var settings = configuration(nodes)
            settings.credentials = password.map { .init(user: "shop", password: $0) }
            try await withClient(settings) { client in
                let error = try #require(await refusal(of: client))
                #expect(error.code == .refused && error.outcome == .notDone)
                #expect(error.refusal?.rawValue == word)
                #expect(error.message.contains(cause) && !error.message.contains("secret"))
                // The next call asks again instead of repeating the refusal.
                for node in nodes.prefix(2) {
                    serve(node)
                    node.greet(.ok)
                }
                try await client.set("k", [1])
            }
        }
    }

    @Test("a deadline that passes at a node that refuses the login has that as its cause")
    func lockedOut() async throws {
        try await withNodes(1) { nodes in
            nodes[0].greet(wrongPassword)
            try await withClient(configuration(nodes)) { client in
                #expect(await refusal(of: client)?.refusal == .wrongPassword)
                let late = await failure { () throws(HoldfastError) in
                    try await client.set("k", [1], deadline: .nanoseconds(1))
                }
                #expect(late?.code == .deadlineExceeded)
                #expect(late?.isLockedOut == true)
            }
        }
    }

    @Test("a node that does not know a new user yet fails no call")
    func oneNodeIsBehind() async throws {
        try await withNodes(2) { nodes in
            nodes[0].greet(wrongPassword)
            // The good node sends the first attempts to the other one.
            let redirections = Locked(3)
            nodes[1].rescript { words in
                guard words[0] == "SET" else { return slots(ledBy: nodes[0]) }
                let isRedirected = redirections.withLock { count in
                    count -= 1
                    return count >= 0
                }
                return isRedirected ? .error("MOVED 7629 \(nodes[0].address)") : .ok
            }
            try await withClient(configuration(nodes)) { client in try await client.set("k", [1]) }
        }
    }

    @Test("a password file that was never right ends a call; after a change, calls wait for it")
    func passwordFile() async throws {
        let file = FileManager.default.temporaryDirectory
            .appendingPathComponent("password-\(UUID().uuidString)")
        try Data("secret".utf8).write(to: file)
        defer { try? FileManager.default.removeItem(at: file) }
        try await withNodes(1) { nodes in
            let node = nodes[0]
            node.greet(wrongPassword)
            var settings = configuration(nodes)
            settings.credentials = .init(user: "shop", passwordFile: file.path)
            try await withClient(settings) { client in
                let error = try #require(await refusal(of: client))
                #expect(error.refusal == .wrongPassword && error.message.contains(file.path))
                serve(node)
                node.greet(.ok)
                // The refusals of earlier handshakes can still be on their way.
                for _ in 0..<3 { _ = try? await client.set("k", [1]) }
                try await client.set("k", [1])
                // The password changes: the node closes the connection, and refuses new ones.
                node.greet(wrongPassword)
                node.rescript { _ in .close }
                let before = node.acceptedConnections
                async let value = client.text("k")
                await until { node.acceptedConnections >= before + 4 }
                node.rescript { $0[0] == "GET" ? .bulk("v") : slots(ledBy: node) }
                node.greet(.ok)
                let found = try await value
                #expect(found == "v")
            }
        }
    }

    @Test("a node of another cluster gets no request; one that reports no id does")
    func otherCluster() async throws {
        try await withNodes(3) { nodes in
            serve(nodes[0], cluster: "bb")
            serve(nodes[1], cluster: "aa")
            serve(nodes[2])
            func settings(_ seeds: [FakeNode]) -> HoldfastClient.Configuration {
                var settings = configuration(seeds)
                settings.clusterID = "aa"
                return settings
            }
            try await withClient(settings([nodes[0]])) { client in
                let error = try #require(await refusal(of: client))
                #expect(error.refusal == .otherCluster && error.message.contains("cluster bb"))
            }
            for own in nodes.dropFirst() {
                try await withClient(settings([nodes[0], own])) { try await $0.set("k", [1]) }
            }
            #expect(nodes[0].requests.allSatisfy { $0[0] == "INFO" })
        }
    }

    @Test func `A missing file of authorities is reported by its cause`() async throws {
        try await withNodes(1) { nodes in
            var settings = configuration(nodes)
            settings.tls = .authority(file: "/nonexistent/ca.pem")
            try await withClient(settings) { client in
                let error = await failure { () throws(HoldfastError) in
                    _ = try await client.get("k")
                }
                #expect(error?.code == .tlsFailed)
                #expect(error?.message.contains("cannot read /nonexistent/ca.pem") == true)
            }
        }
    }
}

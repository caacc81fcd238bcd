// Users and their permissions on a real cluster: once there is a user, clients must log in.

import Foundation
import HoldfastClient
import Logging
import TestConditions
import Testing

@Suite("Users of a cluster", .realTime, .serialized)
struct UserTests {
    private static func add(
        _ name: String,
        _ role: String,
        _ cluster: TestCluster
    ) throws -> String {
        let options = ["--role", role, "--json", "--config", cluster.configurationPath]
        let added = try cluster.holdfast(["users", "add", name] + options)
        #expect(added.code == 0, "\(added.text)")
        let answer = try JSONDecoder().decode([String: String].self, from: Data(added.text.utf8))
        return try #require(answer["password"])
    }

    /// Sends a command, and returns the first line of the reply.
    private static func ask(_ client: RawClient, _ words: [String]) -> String? {
        client.send(command: words)
        return client.line()
    }

    @Test("log in, may do what their roles allow, and are disconnected once they are disabled")
    func roles() async throws {
        try await TestCluster.with { cluster in
            let before = try RawClient(port: cluster.port(of: "n2"))
            #expect(before.set("a", to: "1") == "+OK")
            let unchecked = try RawClient(port: cluster.port(of: "n2"))
            #expect(Self.ask(unchecked, ["AUTH", "app", "any password"]) == "+OK")
            let app = try Self.add("app", "app", cluster)
            let check = try Self.add("check", "check", cluster)
            for name in cluster.names {
                // `users add` has returned, so every node knows both users.
                let client = try RawClient(port: cluster.port(of: name))
                #expect(Self.ask(client, ["GET", "a"]) == "-NOAUTH Authentication required.")
                #expect(Self.ask(client, ["AUTH", "app", check])?.hasPrefix("-WRONGPASS") == true)
                #expect(Self.ask(client, ["GET", "a"])?.hasPrefix("-NOAUTH") == true)
                #expect(Self.ask(client, ["AUTH", "app", app]) == "+OK")
                #expect(Self.ask(client, ["ACL", "WHOAMI"]) == "$3" && client.line() == "app")
                // Most keys are led by other nodes.
                for key in 0..<12 { #expect(client.set("\(key)", to: "1") == "+OK") }
                let other = try RawClient(port: cluster.port(of: name))
                #expect(Self.ask(other, ["AUTH", "check", check]) == "+OK")
                #expect(
                    Self.ask(other, ["GET", "a"])
                        == "-NOPERM User check has no permissions to run the 'get' command"
                )
            }
            let operators = try RawClient(port: cluster.clusterPort(of: "n1"))
            operators.send(command: ["AUTH", "check", check])
            #expect(operators.line() == "+OK")
            #expect(Self.ask(operators, ["ACL", "LIST"])?.hasPrefix("-NOPERM") == true)
            // Connections from before the first user have to log in, too.
            #expect(Self.ask(before, ["GET", "a"]) == "-NOAUTH Authentication required.")
            #expect(Self.ask(unchecked, ["GET", "a"]) == nil)
            let address = "127.0.0.1:\(try cluster.clusterPort(of: "n1"))"
            let tour = try cluster.holdfast(["tour", "--node", address])
            #expect(tour.code == 1 && !tour.text.contains("did not answer"), "\(tour.text)")
            try await disable(cluster, app)
        }
    }

    private func disable(_ cluster: TestCluster, _ password: String) async throws {
        let clients = try cluster.names.map { try RawClient(port: cluster.port(of: $0)) }
        for client in clients {
            #expect(Self.ask(client, ["AUTH", "app", password]) == "+OK")
        }
        let options = ["app", "--config", cluster.configurationPath]
        #expect(try cluster.holdfast(["users", "disable"] + options).code == 0)
        // Each node closes its connection.
        for client in clients { try await cluster.wait { Self.ask(client, ["PING"]) == nil } }
        let again = try RawClient(port: cluster.port(of: "n1"))
        #expect(Self.ask(again, ["AUTH", "app", password])?.hasPrefix("-WRONGPASS") == true)
        #expect(
            try cluster.holdfast(["users", "remove", "nobody"] + options.dropFirst()).code == 1
        )
    }

    @Test("survive restarts, with TLS and a chosen password")
    func restart() async throws {
        let settings = ["transport: {peers: tls, clients: tls}"]
        try await TestCluster.with(settings: settings) { cluster in
            let file = cluster.directory + "/password"
            try "correct horse battery\n".write(toFile: file, atomically: true, encoding: .utf8)
            let options = ["--config", cluster.configurationPath]
            let added = try cluster.holdfast(
                ["users", "add", "ann", "--role", "app", "--new-password-file", file] + options
            )
            #expect(added.code == 0 && !added.text.contains("horse"), "\(added.text)")
            for name in cluster.names { #expect(try cluster.terminate(name) == 0) }
            for name in cluster.names { try cluster.start(name) }
            try await cluster.waitUntilReady()
            try await cluster.withClient(as: .init(user: "ann", passwordFile: file)) { client in
                let session = try await client.sessions.create(for: "alice")
                _ = try cluster.crash(try await cluster.leader(of: "alice"))
                guard case .valid(let valid) = try await client.sessions.validate(session.token)
                else {
                    Issue.record("the session is not valid after a crash")
                    return
                }
                let end = await #expect(throws: SessionInterruption.self) {
                    try await client.sessions.whileAlive(valid, every: .milliseconds(50)) {
                        _ = try await client.sessions.rotate(session.token, assurance: 2)
                        try await Task.sleep(for: .seconds(60))
                    }
                }
                #expect(end?.reason == .loggedInAgain)
            }
        }
    }
}

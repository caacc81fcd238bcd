// Changes the keys of a running cluster by running the commands that the tool prints.

import ClusterConfig
import Foundation
import Sealing
import TestConditions
import Testing

@Suite("A change of keys by the printed steps", .realTime, .serialized)
struct KeysStatusTests {
    private static let tls = "transport: {peers: tls, clients: tls}"

    /// An operator who does what is printed, and a client that has the last ca.pem.
    private struct Operator {
        let cluster: TestCluster
        let file: String
        private var authority: String { cluster.directory + "/ca.pem" }

        init(_ cluster: TestCluster, file: String? = nil) throws {
            (self.cluster, self.file) = (cluster, file ?? cluster.keysPath)
            try run("holdfast certs ca > ca.pem")
        }

        @discardableResult
        func run(_ command: String, code: Int32? = 0) throws -> String {
            let words = command.split(separator: " ").dropFirst().map(String.init)
            let result = try cluster.holdfast(
                Array(words.prefix { $0 != ">" }),
                environment: ["HOLDFAST_CONFIG": cluster.configurationPath]
            )
            try #require(result.code == code ?? result.code, "\(command): \(result.text)")
            if words.contains(">") {
                try result.text.write(toFile: authority, atomically: true, encoding: .utf8)
            }
            return result.text
        }

        /// Runs the commands in `text`, and then those of `keys status`, until none is left.
        /// Returns all of them.
        func follow(_ text: String) async throws -> String {
            var (text, all) = (text, "")
            for _ in 0..<15 {
                for line in text.split(separator: "\n") {
                    if line.hasPrefix("     systemctl reload") {
                        try await cluster.reload(saying: "certificates read again")
                        #expect(try isTrusted())
                    } else if line.hasPrefix("     holdfast") {
                        all += line
                        try run(String(line))
                    }
                }
                if text.contains("All nodes have only the key") { return all }
                text = try run("holdfast keys status \(file)", code: nil)
            }
            throw ProcessFailure(description: "the steps do not end: \(text)")
        }

        func isTrusted() throws -> Bool {
            let node = "--node 127.0.0.1:\(try cluster.clusterPort(of: "n1"))"
            let text = try run("holdfast status \(node) --ca \(authority)", code: nil)
            return text.contains("n1") || text.contains("NOAUTH")
        }
    }

    @Test("locks out no client, and an older backup is restored with the removed key")
    func printedSteps() async throws {
        try await TestCluster.with(groupCount: 2, settings: [Self.tls]) { cluster in
            let (tool, keys) = (try Operator(cluster), cluster.keysPath)
            let old = try KeyFile.read(keys).active
            let backup = cluster.data("backup")
            try tool.run("holdfast session create alice")
            try tool.run("holdfast backup \(backup)")
            let text = try tool.run("holdfast keys new \(keys)")
            try tool.run("holdfast keys status \(keys) --until rotate --timeout 0", code: 1)
            _ = try await tool.follow(text)
            #expect(try !KeyFile.read(keys).contains(old))

            try cluster.reconfigure("11111111222233334444555555555555", UUID().uuidString)
            let restore =
                "holdfast restore \(backup) --keep-sessions --node n1 --data \(cluster.data("new"))"
            #expect(try tool.run(restore + "1").contains("1 sessions"))
            let safe = cluster.data("safe")
            try FileManager.default.moveItem(atPath: "\(keys).removed-\(old)", toPath: safe)
            #expect(try tool.run(restore, code: 78).contains("removed-\(old)"))
            #expect(try tool.run(restore + " --keys \(safe)").contains("1 sessions"))
            try tool.run("holdfast verify \(cluster.data("new")) --keys \(keys)")

            // An old key that returns is not the one to rotate to.
            try tool.run("holdfast keys add \(keys) \(old)", code: 64)
            try tool.run("holdfast keys add \(keys) \(old) --from \(safe)")
            #expect(try tool.run("holdfast keys rotate \(keys)").contains("already active"))
        }
    }

    @Test("leads back if a key was activated and the old one removed before any node had it")
    func skippedSteps() async throws {
        try await TestCluster.with(nodeCount: 1, groupCount: 1, settings: [Self.tls]) { cluster in
            let (tool, keys) = (try Operator(cluster), cluster.keysPath)
            let old = try KeyFile.read(keys).active
            try tool.run("holdfast users add ops --role operator")
            for step in ["new \(keys)", "rotate \(keys)", "remove \(keys) \(old)"] {
                try tool.run("holdfast keys \(step)")
            }
            let commands = try await tool.follow("")
            #expect(commands.contains("add \(keys) \(old)"))
            #expect(commands.contains("rotate \(keys) \(old)"))
            #expect(try !KeyFile.read(keys).contains(old))
        }
    }

    @Test("asks for a new ca.pem only for the keys of connections", .nodes(1))
    func twoFiles() async throws {
        let settings = ["transport: {peers: tls, clients: tls, keys-file: links}"]
        let cluster = try TestCluster(nodeCount: 1, groupCount: 1, settings: settings)
        defer { cluster.remove() }
        try KeyFile.write(KeyFile.read(cluster.keysPath), to: cluster.data("links"))
        try cluster.start("n1")
        try await cluster.waitUntilReady()
        for file in [cluster.data("links"), cluster.keysPath] {
            let tool = try Operator(cluster, file: file)
            let commands = try await tool.follow(tool.run("holdfast keys new \(file)"))
            #expect(commands.contains("certs ca") == (file != cluster.keysPath))
        }
        // The two files now differ, and the authority of the wrong one locks a client out.
        let tool = try Operator(cluster)
        try tool.run("holdfast certs ca --keys \(cluster.keysPath) > ca.pem")
        #expect(try !tool.isTrusted())
    }
}

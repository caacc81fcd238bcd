// Runs `holdfast session ...` as a shell does.

import ClusterConfig
import Foundation
import HoldfastClient
import HoldfastServer
import HoldfastWire
import TestConditions
import Testing

@Suite("holdfast session", .realTime, .serialized)
struct SessionCommandTests {
    private struct Shell {
        let cluster: TestCluster

        /// Returns the JSON that the command prints, and its exit code.
        func json(_ words: String...) throws -> (code: Int32, object: [String: Any]) {
            let (code, text) = try run(words + ["--json"])
            let object = try? JSONSerialization.jsonObject(with: Data(text.utf8))
            return (code, object as? [String: Any] ?? [:])
        }

        func run(_ words: [String]) throws -> (code: Int32, text: String) {
            let config = ["--config", cluster.configurationPath]
            return try cluster.holdfast(["session", words[0]] + config + words[1...])
        }
    }

    @Test("revoke-all --where ends the sessions with a field")
    func byField() async throws {
        try await TestCluster.with(nodeCount: 1) { cluster in
            let shell = Shell(cluster: cluster)
            for sid in ["a=1", "b"] {
                _ = try shell.json("create", "alice", "--field", "sid=\(sid)")
            }
            #expect(try shell.run(["revoke-all", "alice", "--where", "sid"]).code == 64)
            let ended = try shell.json("revoke-all", "alice", "--where", "sid=a=1")
            #expect(ended.object["ended"] as? Int == 1)
            #expect(try shell.json("revoke-all", "alice").object["ended"] as? Int == 1)
        }
    }

    @Test("the whole life of a session from the shell")
    func life() async throws {
        try await TestCluster.with { cluster in
            let shell = Shell(cluster: cluster)
            let made = try shell.json(
                "create",
                "alice",
                "--ttl",
                "600",
                "--aal",
                "1",
                "--field",
                "cart=1 book"
            )
            #expect(made.code == 0)
            let id = try #require(made.object["id"] as? String)
            let valid = try shell.json("validate", id)
            #expect(valid.code == 0)
            #expect(valid.object["status"] as? String == "valid")
            #expect(valid.object["fields"] as? [String: String] == ["cart": "1 book"])
            #expect(try shell.json("set", id, "cart=2", "lang=de").object["version"] as? Int == 2)
            #expect(try shell.run(["set", id, "a=b", "--if-version", "1"]).code == 1)
            #expect(try shell.json("take", id, "lang").object["lang"] as? String == "de")
            #expect(try shell.run(["take", id, "lang"]).code == 1)
            let text = try shell.run(["validate", id, "--no-touch"])
            #expect(text.text.contains("subject           alice\n"))
            #expect(text.text.contains("expires-at        in "))
            #expect(!text.text.contains(id), "an id is shown where it is given out alone")
            let rotated = try shell.json("rotate", id, "--grace", "0", "--aal", "2")
            let next = try #require(rotated.object["id"] as? String)
            let old = try shell.json("validate", id)
            #expect(old.code == 1)
            #expect(old.object["reason"] as? String == "rotated")
            let list = try shell.run(["list", "alice", "--json"])
            let sessions = try JSONSerialization.jsonObject(with: Data(list.text.utf8))
            #expect((sessions as? [[String: Any]])?.first?["aal"] as? Int == 2)
            #expect(!list.text.contains(next))
            #expect(try shell.json("renew", next, "--ttl", "900").code == 0)
            #expect(try shell.json("revoke", next).object["ended"] as? Int == 1)
            let ended = try shell.json("validate", next)
            #expect(ended.code == 1)
            #expect(ended.object["status"] as? String == "revoked")
            #expect(try shell.json("revoke-all", "alice").object["ended"] as? Int == 0)
        }
    }

    @Test("mistakes and an unreachable cluster have their own exit codes")
    func mistakes() async throws {
        try await TestCluster.with { cluster in
            let shell = Shell(cluster: cluster)
            #expect(try shell.run(["validate", "nonsense"]).code == 64)
            #expect(try shell.run(["create", "alice", "--field", "cart"]).code == 64)
            #expect(try shell.run(["create", "alice", "--aal", "7"]).code == 64)
            #expect(try shell.run(["revoke", "nonsense"]).code == 64)
            let unwritable = NodeProcess()
            try unwritable.start(
                ["session", "create", "alice", "--config", cluster.configurationPath],
                log: "/dev/full",
                program: "holdfast"
            )
            #expect(unwritable.wait() == 74)
            #expect(try shell.run(["events", "--once", "--cursor", cluster.directory]).code == 74)
            for name in cluster.names { try cluster.crash(name) }
            #expect(try shell.run(["list", "alice"]).code == 69)
        }
    }

    @Test("a script gets the id alone, and needs no configuration file")
    func scripts() async throws {
        try await TestCluster.with { cluster in
            let port = try #require(cluster.configuration.nodes.last).clusterPort
            let named = ["--node", "127.0.0.1:1", "--node", "127.0.0.1:\(port)"]
            let made = try cluster.holdfast(["session", "create", "alice", "--quiet"] + named)
            #expect(made.code == 0, "\(made.text)")
            let id = made.text.dropLast()
            #expect(SessionToken(rawValue: String(id)) != nil && made.text.last == "\n")
            let environment = ["HOLDFAST_CONFIG": cluster.configurationPath]
            let valid = try cluster.holdfast(
                ["session", "validate", String(id)],
                environment: environment
            )
            #expect(valid.code == 0, "\(valid.text)")
            for command in [["status"], ["ready"], ["leader", "alice"], ["members", "list"]] {
                // On a busy machine an election can come between.
                try await cluster.wait(or: "\(command) fails") {
                    try cluster.holdfast(command + named).code == 0
                }
            }
            let script = cluster.directory + "/alice's script"
            try "#!/bin/sh\necho n1\n".write(toFile: script, atomically: true, encoding: .utf8)
            try FileManager.default.setAttributes([.posixPermissions: 0o700], ofItemAtPath: script)
            let tour = try cluster.holdfast(["tour", "--cluster-script", script] + named)
            #expect(tour.code == 0, "\(tour.text)")
            let file = cluster.directory + "/backup"
            let backup = try cluster.holdfast(["backup", file] + named)
            #expect(backup.code == 0, "\(backup.text)")
            let none = try cluster.holdfast(["status"], environment: ["HOLDFAST_CONFIG": ""])
            #expect(none.code == 64)
            #expect(none.text.contains("--node HOST:PORT"), "\(none.text)")
        }
    }

    @Test("text of clients cannot control the terminal")
    func terminal() async throws {
        try await TestCluster.with(nodeCount: 1) { cluster in
            let shell = Shell(cluster: cluster)
            let agent = "Mozilla \u{1b}[2J\rhandle            forged\nhandle            forged"
            #expect(try shell.run(["create", "bob", "--agent", agent]).code == 0)
            for flags in [[], ["--json"]] {
                let (code, text) = try shell.run(["list", "bob"] + flags)
                #expect(code == 0)
                #expect(text.contains("Mozilla "))
                #expect(!text.contains("\u{1b}") && !text.contains("\r"))
                #expect(text.components(separatedBy: "\nhandle ").count <= 2, "\(text)")
            }
        }
    }

    @Test("places, devices and an erasure reach the output, the trail and the list of handles")
    func theftAndErasure() async throws {
        try await TestCluster.with(nodeCount: 1, groupCount: 2) { cluster in
            // The other administrative events are in group 0.
            #expect(HashSlot.group(of: HashSlot.of(Array("bob".utf8)), groupCount: 2) == 1)
            let shell = Shell(cluster: cluster)
            func tool(_ arguments: String...) throws -> String {
                let result = try cluster.holdfast(
                    arguments + ["--config", cluster.configurationPath]
                )
                #expect(result.code == 0, "\(result.text)")
                return result.text
            }
            #expect(try tool("policy", "set", "default", "--places").contains("\nplaces "))
            #expect(try tool("policy", "explain").contains("two places"))
            _ = try tool("session", "create", "bob", "--device-id", "a")
            let login = try shell.json("create", "bob", "--device-id", "b", "--place", "DE").object
            #expect(login["device-status"] as? String == "new")
            let id = try #require(login["id"] as? String)
            let label = "BR\u{1b}[2J\n"
            let alerts = try [label, "DE", label].map {
                try shell.json("validate", id, "--place", $0).object["places"] as? String
            }
            #expect(alerts == ["moved", "moved", "two-places"])
            for command in ["list", "history"] {
                #expect(try tool("session", command, "bob").contains(#"BR\u{1b}[2J\n"#))
            }
            let path = cluster.directory + "/audit.log"
            _ = try tool("audit", "follow", path, "--once")
            #expect(try shell.json("forget", "bob", "--by", "eve").object["ended"] as? Int == 2)
            #expect(try tool("session", "history", "bob", "--json") == "[]\n")
            #expect(try tool("session", "events", "--all", "--once").contains(id.prefix(22)))
            _ = try tool("audit", "follow", path, "--once")
            #expect(try cluster.holdfast(["audit", "verify", path]).code == 0)
            let trail = try String(contentsOfFile: path, encoding: .utf8)
            for text in [
                "session_moved", "session_used_from_two_places", "authn_login_new_device",
                #""sensitive_delete","kind":"forgotten","subject":"bob","by":"eve""#,
            ] {
                #expect(trail.components(separatedBy: text).count == 2, "\(text) in \(trail)")
            }
            #expect(!trail.contains("audit_events_lost"))
        }
    }

    @Test("the command ends when the program that reads its output ends", .timeLimit(.minutes(5)))
    func readerGone() async throws {
        try await TestCluster.with(nodeCount: 1) { cluster in
            let shell = Shell(cluster: cluster)
            #expect(try shell.run(["create", "alice"]).code == 0)
            let tool = NodeProcess.executable("holdfast")
            let script = "'\(tool)' session events --all --config \"$1\" | head -n 1"
            let process = Process()
            process.executableURL = URL(fileURLWithPath: "/bin/sh")
            process.arguments = ["-c", script, "sh", cluster.configurationPath]
            let output = Pipe()
            process.standardOutput = output
            try process.run()
            let bytes = output.fileHandleForReading.readDataToEndOfFile()
            process.waitUntilExit()
            let text = String(decoding: bytes, as: UTF8.self)
            #expect(process.terminationStatus == 0)
            #expect(text.contains("\"kind\":\"created\""), "\(text)")
        }
    }
}

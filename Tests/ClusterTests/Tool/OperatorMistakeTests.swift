// An operator's slips on a real cluster: another cluster's file, a wrong password, a change of one
// group only. Each is refused at once with its reason, or recorded.

import ClusterConfig
import ClusterStatus
import Foundation
import TestConditions
import Testing

@Suite("An operator's mistakes", .realTime, .serialized)
struct OperatorMistakeTests {
    @Test("another cluster's file changes nothing, and no change of one group escapes the trail")
    func withoutUsers() async throws {
        try await TestCluster.with(groupCount: 2) { cluster in
            try await useOtherFile(cluster)
            let client = try RawClient(port: cluster.clusterPort(of: "n1"))
            // A name does not make a node if the cluster has keys.
            client.send(command: ["CLIENT", "SETNAME", "holdfast-node"])
            #expect(client.line() == "+OK")
            let own = ["--config", cluster.configurationPath]
            try await cluster.wait {
                client.send(command: ["HOLDFAST", "POLICY", "END", "none", "SLOT", "16383"])
                // A new cluster raises its level just after its first election.
                return client.line()?.hasPrefix("-NOPERM only nodes may change") == true
            }
            client.send(command: ["HOLDFAST", "UPGRADE", "FINALIZE", "SLOT", "16383"])
            #expect(client.line()?.hasPrefix("-NOPERM only nodes may change") == true)

            try await cluster.wait {
                try cluster.names.contains { name in
                    let client = try RawClient(port: cluster.clusterPort(of: name))
                    client.send(command: ["HOLDFAST", "MEMBERS", "REMOVE", "1", "3"])
                    return client.line()?.hasPrefix(":") == true
                }
            }
            let trail = cluster.directory + "/audit.log"
            try await cluster.wait(or: "the trail lacks the removal") {
                _ = try cluster.holdfast(["audit", "follow", trail, "--once"] + own)
                return try String(contentsOfFile: trail, encoding: .utf8).contains(
                    "only in group 1"
                )
            }
            #expect(try cluster.members(["remove", "--node", "n3"]).code == 0)
            try await cluster.wait(or: "status does not show n3 as removed") {
                try cluster.holdfast(["status"] + own).text.contains("removed")
            }
        }
    }

    @Test("a name of two members neither removes the healthy one, nor allows to stop it")
    func namesakes() async throws {
        try await TestCluster.with(groupCount: 1) { cluster in
            let canStop = ["can-stop", "n3", "--config", cluster.grownPath]
            _ = try cluster.crash("n3")
            try FileManager.default.removeItem(atPath: cluster.data("n3"))
            try cluster.putInPlace(of: "n3", "n3", id: 4)
            try await cluster.startJoining("n3")
            try await cluster.wait { try cluster.members(["add", "--node", "n3"]).code == 0 }
            #expect(try cluster.holdfast(canStop).code == 1)
            let refusal = try cluster.members(["remove", "--node", "n3"])
            #expect(refusal.code == 64 && refusal.text.contains("id:3 for the older"), "\(refusal)")
            #expect(try cluster.members(["remove", "--node", "id:3"]).code == 0)
            try await cluster.wait { try cluster.holdfast(canStop).code == 0 }
        }
    }

    private func useOtherFile(_ cluster: TestCluster) async throws {
        let other = cluster.directory + "/other.yaml"
        try String(contentsOfFile: cluster.configurationPath, encoding: .utf8)
            .replacing("cluster-id: 1", with: "cluster-id: 9")
            .write(toFile: other, atomically: true, encoding: .utf8)
        for command in [
            "members remove --node n3", "users add eve --role operator", "upgrade finalize",
            "session revoke-all alice", "leader alice",
        ] {
            let arguments = command.split(separator: " ").map(String.init)
            let (code, text) = try cluster.holdfast(arguments + ["--config", other])
            #expect(code == 78 && text.contains("belongs to cluster 1111"), "\(command): \(text)")
        }
        // A node learns of its removal from this view.
        let view = await MembershipView.fetch(try ClusterConfiguration(path: other))
        #expect(view.reports.isEmpty && view.groups.allSatisfy { $0 == nil })
    }

    @Test("without the keys, commands take --ca; a wrong or empty password ends them at once")
    func fromALaptop() async throws {
        let settings = ["transport: {peers: tls, clients: tls}"]
        try await TestCluster.with(nodeCount: 1, groupCount: 1, settings: settings) { cluster in
            func write(_ name: String, _ text: String) throws -> String {
                let path = cluster.directory + "/" + name
                try text.write(toFile: path, atomically: true, encoding: .utf8)
                return path
            }
            let own = ["--config", cluster.configurationPath]
            let added = try cluster.holdfast(["users", "add", "a:b", "--role", "operator"] + own)
            #expect(added.code == 0 && added.text.contains("has a colon"), "\(added.text)")
            let password = added.text.firstMatch(of: /only now: (\S+)/).map { String($0.1) } ?? ""
            let yaml = try String(contentsOfFile: cluster.configurationPath, encoding: .utf8)
            let laptop = [
                "--config", try write("laptop.yaml", yaml.replacing(": keys}", with: ": none}")),
                "--ca", try write("ca.pem", cluster.holdfast(["certs", "ca"] + own).text),
                "--user", "a:b",
            ]
            let add = ["members", "add", "--node", "n1"] + laptop
            let untidy = ["HOLDFAST_PASSWORD": "\u{feff}\(password)\r"]
            let done = try cluster.holdfast(add, environment: untidy)
            #expect(done.code == 0, "\(done.text)")
            for command in [add, ["session", "list", "alice"] + laptop] {
                let wrong = try cluster.holdfast(command, environment: ["HOLDFAST_PASSWORD": "x"])
                #expect(
                    wrong.code == 1 && wrong.text.contains("refused the login"),
                    "\(wrong.text)"
                )
            }
            let withoutCA = try cluster.holdfast(Array(add.prefix(6)))
            #expect(
                withoutCA.code == 1 && withoutCA.text.contains("pass --ca"),
                "\(withoutCA.text)"
            )
            let empty = try cluster.holdfast(add + ["--password-file", try write("empty", "\r\n")])
            #expect(empty.code == 64 && empty.text.contains("is empty"), "\(empty.text)")
        }
    }
}

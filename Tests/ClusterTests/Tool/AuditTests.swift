// `holdfast audit` on a real cluster.

import Foundation
import HoldfastAdmin
import HoldfastClient
import TestConditions
import TestKit
import Testing

@Suite("The audit trail of a cluster", .realTime, .serialized)
struct AuditTests {
    @Test("contains each login and logout once, however often it is fetched")
    func follow() async throws {
        try await TestCluster.withClient { cluster, client in
            let path = cluster.directory + "/audit.log"
            func run(_ arguments: [String]) throws -> (code: Int32, text: String) {
                try cluster.holdfast(["audit"] + arguments)
            }
            let follow = ["follow", path, "--once", "--config", cluster.configurationPath]
            for subject in ["ann", "bob"] {
                let login = try await client.sessions.create(for: subject)
                _ = try await client.sessions.revoke(login.token, reason: "left", by: "admin")
                let output = try run(follow)
                #expect(output.code == 0 && output.text.contains("\"head\":\""), "\(output.text)")
            }
            #expect(try run(follow).code == 0)
            let trail = try String(contentsOfFile: path, encoding: .utf8)
            for subject in ["ann", "bob"] {
                for event in ["created", "revoked"] {
                    let text = "\"event\":\"session_\(event)\",\"subject\":\"\(subject)\""
                    #expect(trail.components(separatedBy: text).count == 2, "\(trail)")
                }
            }
            #expect(trail.contains("\"reason\":\"left\",\"by\":\"admin\""))
            let whole = try run(["verify", path])
            #expect(whole.code == 0 && whole.text.contains("intact"), "\(whole.text)")
            try trail.replacing("ann", with: "eve")
                .write(toFile: path, atomically: true, encoding: .utf8)
            let changed = try run(["verify", path])
            #expect(changed.code == 65 && changed.text.contains("line"), "\(changed.text)")
        }
    }

    /// Returns the members of the lines with an event of this kind, as `name=value`, without those
    /// that chain the lines.
    private static func lines(_ text: String, kind: String) throws -> [Set<String>] {
        try text.split(separator: "\n").compactMap { line in
            let start = line.firstIndex(of: "{") ?? line.startIndex
            let parsed = try JSONSerialization.jsonObject(with: Data(line[start...].utf8))
            let members = parsed as? [String: Any] ?? [:]
            guard members["kind"] as? String == kind else { return nil }
            let own = members.filter { !["previous", "cursor"].contains($0.key) }
            return Set(own.map { "\($0.key)=\($0.value)" })
        }
    }

    @Test("contains who changed the cluster and who was refused, in a file and in syslog")
    func administration() async throws {
        try await TestCluster.with(groupCount: 2) { cluster in
            let config = ["--config", cluster.configurationPath]
            let password = cluster.directory + "/password"
            try "correct horse battery".write(toFile: password, atomically: true, encoding: .utf8)
            let new = ["--role", "operator", "--new-password-file", password]
            #expect(try cluster.holdfast(["users", "add", "root"] + new + config).code == 0)
            for name in cluster.names {
                let port = try cluster.clusterPort(of: name)
                try await cluster.wait(or: "\(name) does not know the user") {
                    let stranger = try RawClient(port: port, seconds: 90)
                    stranger.send(command: ["AUTH", "root", "wrong"])
                    return stranger.line()?.hasPrefix("-WRONGPASS") == true
                }
                // Each node forwards the command to the leader of the first group, or leads that
                // group.
                let client = try RawClient(port: port, seconds: 90)
                client.send(command: ["AUTH", "root", "correct horse battery"])
                #expect(client.line() == "+OK")
                client.send(command: ["HOLDFAST", "POLICY", "SET", name, "IDLE", "60"])
                #expect(client.line() == "+OK")
            }
            #expect(
                try cluster.holdfast(["users", "add", "ann", "--role", "app"] + config).code == 0
            )
            let login = ["--user", "root", "--password-file", password]
            let file = cluster.directory + "/audit.log"
            let follow = ["audit", "follow", "--once"] + login + config
            var trail = ""
            try await cluster.wait(or: "refused logins are missing: \(trail)") {
                let output = try cluster.holdfast(follow + [file])
                #expect(output.code == 0, "\(output.text)")
                trail = try String(contentsOfFile: file, encoding: .utf8)
                return try Self.lines(trail, kind: "login-refused").count >= 3
            }
            let added = try Self.lines(trail, kind: "user-added")
            #expect(added.count == 2, "\(trail)")
            let wanted: Set = [
                "event=user_created", "subject=ann", "reason=app", "by=holdfast-cluster",
                "ip=127.0.0.1",
            ]
            #expect(added.last?.isSuperset(of: wanted) == true, "\(trail)")
            for name in cluster.names {
                let set = try Self.lines(trail, kind: "policy-set").filter {
                    $0.isSuperset(of: ["subject=\(name)", "by=root", "ip=127.0.0.1"])
                }
                #expect(set.count == 1, "\(trail)")
                let refused = try Self.lines(trail, kind: "login-refused")
                #expect(
                    refused.contains { $0.isSuperset(of: ["subject=\(name)", "ip=127.0.0.1"]) }
                )
            }
            #expect(!trail.contains("horse") && !trail.contains("scrypt"))
            #expect(try cluster.holdfast(["audit", "verify", file]).code == 0)
            try await followBySyslog(cluster, follow, trail)
            try await stopAfterRefusal(cluster) {
                // It exits with another code while the groups elect leaders.
                _ = try cluster.holdfast(follow + [file])
                return try String(contentsOfFile: file, encoding: .utf8)
            }
            try refuseRequestsOfNodes(cluster)
        }
    }

    /// Tests that even an operator cannot forge or bypass an event.
    private func refuseRequestsOfNodes(_ cluster: TestCluster) throws {
        // Only nodes may report who requested a change. (This report is empty.)
        let client = try RawClient(port: cluster.clusterPort(of: "n1"))
        client.send(command: ["AUTH", "root", "correct horse battery"])
        #expect(client.line() == "+OK")
        client.send(command: ["HOLDFAST", "LOG", "RAA"])
        #expect(client.line()?.hasPrefix("-NOPERM") == true)
        // A change of the second group alone would leave no event.
        for change in [["SET", "web", "REVISION", "5"], ["END", "default"]] {
            client.send(command: ["HOLDFAST", "POLICY"] + change + ["SLOT", "16383"])
            #expect(client.line()?.hasPrefix("-NOPERM only nodes may change") == true)
        }
    }

    /// Tests that a node which stops reports at once what it would have reported within a minute.
    private func stopAfterRefusal(
        _ cluster: TestCluster,
        trail: () throws -> String
    ) async throws {
        let stranger = try RawClient(port: try cluster.clusterPort(of: "n3"))
        stranger.send(command: ["AUTH", "root", "wrong"])
        #expect(stranger.line()?.hasPrefix("-WRONGPASS") == true)
        #expect(try cluster.terminate("n3") == 0)
        try await cluster.wait(or: "the last refused login is missing: \(try trail())") {
            try Self.lines(trail(), kind: "login-refused").count { $0.contains("subject=n3") } == 2
        }
    }

    private func followBySyslog(
        _ cluster: TestCluster,
        _ follow: [String],
        _ trail: String
    ) async throws {
        let path = cluster.directory + "/log"
        let server = try #require(LogReceiver(path: path))
        async let received = Task.detached {
            var text = ""
            while true {
                let message = String(decoding: server.next(), as: UTF8.self)
                guard !message.isEmpty, message != "end" else { return text }
                text += message + "\n"
            }
        }.value
        let state = cluster.directory + "/audit.state"
        #expect(try cluster.holdfast(follow + ["--syslog", "tls:logs", state]).code == 64)
        let output = try cluster.holdfast(follow + [state, "--syslog", path])
        #expect(output.code == 0, "\(output.text)")
        _ = try SyslogSocket(.unix(path)).send([Array("end".utf8)])
        let text = await received
        #expect(text.hasPrefix("<86>1 - "))
        #expect(try Self.lines(text, kind: "policy-set") == Self.lines(trail, kind: "policy-set"))
    }
}

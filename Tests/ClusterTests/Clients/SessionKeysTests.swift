// Follows a middleware's logout through a move, a restart of all nodes, and a restore, and its
// attached keys through each interface.

import Foundation
import TestConditions
import Testing

@Suite("Session keys in a cluster", .realTime)
struct SessionKeysTests {
    private static let settings = ["replicas: 3", "snapshot: {entries: 20, trailing: 0}"]

    /// Sends a command for each key, and returns the different replies.
    private func each(_ numbers: Range<Int>, _ words: String..., in cluster: TestCluster) throws
        -> Set<String?>
    {
        let client = try RawClient(port: cluster.port(of: "n2"), seconds: 30)
        return Set(
            numbers.map { number in
                client.send(command: [words[0], "session:secret\(number)"] + words[1...])
                return client.line()
            }
        )
    }

    @discardableResult
    private func tool(_ line: String, code: Int32 = 0, _ cluster: TestCluster) throws -> String {
        let result = try cluster.holdfast(
            line.components(separatedBy: " ") + ["--config", cluster.configurationPath]
        )
        try #require(result.code == code && !result.text.contains("secret"), "\(line): \(result)")
        return result.text
    }

    @Test("a logout stays final")
    func logout() async throws {
        try await TestCluster.with(nodeCount: 4, groupCount: 4, settings: Self.settings) {
            cluster in
            try cluster.write(0..<3)
            #expect(try each(0..<60, "SET", "v", in: cluster) == ["+OK"])
            #expect(
                try tool("session-keys add --preset flask-session --json", cluster).contains(
                    #""keys":60"#
                )
            )
            #expect(try tool("session-keys add sess", code: 1, cluster).contains("overlaps"))
            #expect(try tool("session-keys add s:*", code: 1, cluster).contains("no pattern"))
            let (backup, list) = (cluster.data("backup"), cluster.data("list"))
            try tool("backup \(backup)", cluster)
            #expect(try each(0..<40, "DEL", in: cluster) == [":1"])

            try tool("rebalance --drain n2", cluster)
            for name in cluster.names { try cluster.crash(name) }
            for name in cluster.names { try cluster.start(name) }
            try await cluster.waitUntilReady()
            #expect(try each(0..<40, "SET", "v", in: cluster) == ["+OK"])
            #expect(try each(0..<40, "EXISTS", in: cluster) == [":0"])
            #expect(
                try tool("session-keys list --json", cluster).contains(
                    #""keys":20,"marks":40,"prevented":40,"logins":0,"logouts":40"#
                )
            )
            let events = try tool("session events --all --once --json", cluster)
            #expect(events.contains("used-after-end"))
            let logouts = events.split(separator: "\n").filter { $0.contains(#""revoked""#) }
            try logouts.compactMap { $0.firstMatch(of: /"handle":"(.*?)"/)?.1 }.joined(
                separator: "\n"
            ).write(
                toFile: list,
                atomically: true,
                encoding: .utf8
            )
            try tool("session-keys remove session:", cluster)
            try tool("session-keys remove session:", code: 1, cluster)
            #expect(try each(0..<40, "INCR", in: cluster) != each(0..<40, "INCR", in: cluster))

            try tool("users add web --role app", cluster)
            #expect(try tool("session-keys list", cluster).contains("no rules"))

            try cluster.reconfigure("11111111222", "99999999222")
            try cluster.reconfigure("groups: 4", "groups: 8")
            let restore = "restore \(backup) --groups 8 --node n1 --data \(cluster.data("new"))"
            let some = try tool("\(restore)1 --keep-sessions --revoked \(list)", cluster)
            for part in [
                "20 sessions, 23 values", "ended 40 sessions", "3 keys of the backup",
                "in database 0",
            ] {
                #expect(some.contains(part), "\(some)")
            }
            #expect(try tool("\(restore)2 --end-all", cluster).contains(" 3 values"))
        }
    }

    @Test("attached keys are listed and ended at any node, by the tool and over HTTP")
    func attached() async throws {
        try await TestCluster.with(nodeCount: 4, groupCount: 4, settings: Self.settings) {
            cluster in
            try await cluster.waitUntilWritable(at: "n2")
            let client = try RawClient(port: cluster.port(of: "n2"), seconds: 30)
            var handles: [String] = []
            // One handle in 64 begins with a dash.
            while handles.count < 20 || !handles.contains(where: { $0.hasPrefix("-") }) {
                let key = "session:secret\(handles.count)"
                handles += try client.ask("SESSION ATTACH \(key) ann DEVICE laptop")
                try client.ask("SET \(key) v")
            }
            let listed = try tool("session list ann --json", cluster)
            #expect(handles.allSatisfy(listed.contains) && listed.contains(#""attached":1"#))
            let dashed = try #require(handles.first { $0.hasPrefix("-") })
            #expect(try tool("session revoke \(dashed) --json", cluster).contains(#""ended":1"#))
            #expect(try tool("session history ann --count 1", cluster).contains("revoked"))

            func post(_ path: String) throws -> String {
                let body = #"{"subject":"ann"}"#
                let lines = [
                    "POST /v1/sessions/\(path) HTTP/1.1", "Host: 127.0.0.1", "Connection: close",
                    "Content-Type: application/json", "Content-Length: \(body.count)", "", body,
                ]
                return try HttpTests.send(lines.joined(separator: "\r\n"), to: "n3", cluster).text
            }
            #expect(try post("list").contains(#""attached":1"#))
            #expect(try post("revoke-all").contains(#""ended":\#(handles.count - 1)"#))
            #expect(try each(handles.indices, "SET", "v", in: cluster) == ["+OK"])
            #expect(try each(handles.indices, "EXISTS", in: cluster) == [":0"])
        }
    }
}

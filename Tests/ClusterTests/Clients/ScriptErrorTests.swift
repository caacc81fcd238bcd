// What operators see of the errors of scripts, at the leader and at the nodes that forward them.

import TestConditions
import Testing

@Suite("Errors of scripts", .realTime)
struct ScriptErrorTests {
    @Test("count as SCRIPT, whatever they say; the server's own errors keep their words")
    func labels() async throws {
        let settings = ["database-0: together", "limits: {max-memory: 1MiB}"]
        try await TestCluster.with(groupCount: 1, settings: settings) { cluster in
            let texts = ["sess:secret is locked", "OOM x", "NOAUTH x", "MOVED 1 h:1"]
            let clients = try cluster.names.map { try RawClient(port: cluster.port(of: $0)) }
            func ask(_ client: RawClient, _ command: String...) -> String {
                client.send(command: command)
                return client.line() ?? ""
            }
            for (name, client) in zip(cluster.names, clients) {
                try await cluster.waitUntilWritable(at: name)
                for text in texts + ["UNAVAILABLE no leader; the outcome is unknown"] {
                    let source = "redis.call('INCR', 'runs') return redis.error_reply(ARGV[1])"
                    #expect(ask(client, "EVAL", source, "0", text) == "-" + text)
                }
                #expect(ask(client, "EVAL", "error({err = 'secret'})", "0").contains("secret"))
                #expect(ask(client, "EVAL", "while true do end", "0").hasPrefix("-ERR"))
            }
            // No node has taken a script's error for a reason to send the script again.
            #expect(ask(clients[0], "INCRBY", "runs", "0") == ":15")
            let request = "GET /metrics HTTP/1.1\r\nConnection: close\r\n\r\n"
            var count = 0
            try await cluster.wait {
                count += 1
                return ask(clients[0], "SET", "\(count)", TestCluster.filling).hasPrefix("-OOM")
            }
            for (name, client) in zip(cluster.names, clients) {
                let source = "return redis.call('SET', 'more', ARGV[1])"
                #expect(ask(client, "EVAL", source, "0", TestCluster.filling).hasPrefix("-OOM"))
                let metrics = try HttpTests.send(request, to: name, cluster).text
                let counts = ["ERR": 1, "OOM": client === clients[0] ? 2 : 1, "SCRIPT": 6]
                for (code, count) in counts {
                    #expect(
                        metrics.contains("errors_total{code=\"\(code)\"} \(count)\n"),
                        "\(code)"
                    )
                }
                client.send(command: ["INFO", "everything"])
                let all = metrics + (try #require(client.text())) + (try cluster.words(name))
                #expect(!all.contains("sess:secret") && !all.contains("MOVED"))
            }
        }
    }
}

// Runs `holdfast export` against real Redis servers, and `import` for the promises that both make.

import Foundation
import TestConditions
import Testing

@Suite("An export", .realTime, .needs("redis-server"))
struct ExportTests {
    private static let id = "secret-0123456789abcdefghijklmno"
    private static let express = #"{"cookie":{"originalMaxAge":null}}"#

    /// Stores `count` keys of `bytes` bytes each, which expire in an hour.
    private func fill(_ port: Int, _ prefix: String, _ count: Int, bytes: Int = 1) throws {
        let client = try RawClient(port: port, seconds: 60)
        let value = String(repeating: "x", count: bytes)
        for number in 0..<count {
            try #require(client.ask(["SET", "\(prefix)\(number)", value, "EX", "3600"]) == ["OK"])
        }
    }

    @Test("makes the matching keys equal, and changes nothing unasked")
    func replacing() async throws {
        try await TestCluster.withNode { cluster, here in
            let redis = try await Redis(cluster)
            let export = "export \(redis.url)"
            try ask(here, "SET s:a 1 EX 900; HSET s:h f 1; SADD s:s m; RPUSH s:l 1 2; SET other 1")
            try ask(redis.port, "MSET s:secret 1 s:h old queue 1")
            try cluster.copying("\(export) --match s:*", 1, "--replace")
            try cluster.copying("\(export) --replace --database 1", 1, "has no such keys")
            try cluster.copying("\(export) --replace --match sess:*", 1, "has no such keys")
            try cluster.copying("export redis://127.0.0.1:\(here) --replace", 1, "is Holdfast")
            let line = "\(export) --match s:* --replace"
            try cluster.copying(line + " --dry-run", 0, "4 keys would be copied, and 1 would be")
            #expect(try ask(redis.port, "DBSIZE; GET s:h") == ":3 old")
            for _ in 0..<2 { try cluster.copying(line + " --json", 0, #""copied":4"#) }
            #expect(try ask(redis.port, "EXISTS s:secret other; GET queue; DBSIZE") == ":0 1 :5")
            try cluster.importing("\(redis.url) --match s:* --compare", 0, "4 keys are equal")
        }
    }

    @Test("without --match it deletes only sessions, and refuses if it cannot know them")
    func sessionsOnly() async throws {
        try await TestCluster.withNode { cluster, here in
            let (redis, id, session) = (try await Redis(cluster), Self.id, Self.express)
            let line = "export \(redis.url) --replace"
            try ask(here, "SET plain 1")
            try ask(redis.port, "MSET sess:\(id) \(session) mail:\(id) \(session) cache:\(id) 1")
            try ask(redis.port, "MSET own:1 1 own:1_LOCK 1; RPUSH queue job; ZADD retry 1 job")
            try cluster.copying(line, 1, "knows no key of this database as a session")
            #expect(try ask(redis.port, "DBSIZE") == ":7")
            try ask(here, "SET sess:live-\(id) \(session)")
            try cluster.copying(line + " --dry-run --json", 0, #""deleted":2,"kept":5"#)
            try cluster.copying("session-keys add own: --except-suffix _LOCK", 0, "own:")
            try cluster.copying("session-keys add mail: --remember 0", 0, "mail:")
            try cluster.copying(line, 0, "5 keys that only the target has stay")
            #expect(try ask(redis.port, "EXISTS sess:\(id) own:1; DBSIZE") == ":0 :7")
            try ask(here, "SESSION ATTACH plain alice")
            try cluster.copying(line, 1, "SESSION ATTACH")
            try cluster.copying(line + " --match *", 0, "2 keys copied, and 5 deleted")
        }
    }

    @Test("it follows the rules of the application's database")
    func application() async throws {
        try await TestCluster.withNode { cluster, _ in
            let (redis, company) = (try await Redis(cluster), try Company(cluster))
            try company.tool("session-keys add s: --database 2")
            try company.tool("session-keys add cache:")
            #expect(try company.connect("shop").ask("SET s:new 1") == ["OK"])
            try ask(redis.port, "MSET s:old 1 cache:1 1")
            try company.tool("export \(redis.url) --replace", as: "shop")
            #expect(try ask(redis.port, "EXISTS s:old; EXISTS s:new cache:1") == ":0 :2")
        }
    }

    @Test("a target that refuses a write is found before any deletion, also by a dry run")
    func trial() async throws {
        try await TestCluster.withNode { cluster, here in
            let redis = try await Redis(cluster)
            try ask(here, "SET s:\(Self.id) 1")
            try ask(redis.port, "SET s:old 1")
            let line = try "export \(cluster.reader(at: redis.port, side: "target")) --replace"
            for (limit, text) in [
                ("ACL SETUSER r on >secret ~s:* +@read +@write +@transaction -pexpire", "NOPERM"),
                ("ACL SETUSER r +pexpire; CONFIG SET maxmemory 1", "raise its maxmemory"),
            ] {
                try ask(redis.port, limit)
                try cluster.copying(line + " --match s:* --dry-run", 69, text)
                try cluster.copying(line + " --match s:*", 69, "Nothing was changed")
                #expect(try ask(redis.port, "EXISTS s:old; DBSIZE") == ":1 :1")
            }
            try ask(redis.port, "CONFIG SET maxmemory 0")
            try cluster.copying(line + " --match s:*", 0, "1 keys copied, and 1 deleted")
        }
    }

    @Test("without INFO, its own deletions are no flush, and evictions fail it")
    func withoutInfo() async throws {
        try await TestCluster.withNode { cluster, here in
            let redis = try await Redis(cluster, "--maxmemory-policy volatile-lru")
            try ask(redis.port, "ACL SETUSER r on >secret ~* +@all -@dangerous")
            try redis.fill(600)
            try fill(here, "s:", 40, bytes: 100_000)
            let target = try cluster.reader(at: redis.port, side: "target")
            try cluster.copying("export \(target) --replace --match *", 0, "and 600 deleted")
            try ask(redis.port, "FLUSHALL; CONFIG SET maxmemory 4mb")
            try cluster.copying("export \(target)", 69, "of 40 copies are missing or different")
        }
    }

    @Test(
        "a copy that is lost or changed before the end fails it",
        arguments: ["DEL s:0", "SET s:0 other KEEPTTL", "PERSIST s:0", "EXPIRE s:0 60"]
    )
    func readBack(change: String) async throws {
        try await TestCluster.withNode { cluster, here in
            let redis = try await Redis(cluster)
            try fill(here, "s:", 3)
            let relay = try redis.relay(atScan: 2, change)
            defer { relay.close() }
            try cluster.copying("export \(relay.url)", 69, "1 of 3 copies")
            withExtendedLifetime(redis) {}
        }
    }

    @Test("a neighbor that frees and flushes another database stops neither direction")
    func neighbor() async throws {
        try await TestCluster.withNode { cluster, here in
            let redis = try await Redis(cluster)
            try fill(here, "s:", 3)
            let work = "SADD tags \((0..<200).map { "m\($0)" }.joined(separator: " ")); UNLINK tags"
            let relay = try Relay(to: redis.port) { [port = redis.port] _ in
                (try? ask(port, "\(work); FLUSHDB")) == ":200 :1 +OK"
            }
            defer { relay.close() }
            try cluster.copying("export \(relay.url)/1 --database 0", 0, "3 keys copied")
            try cluster.importing("\(relay.url)/1", 0, "3 keys copied")
            withExtendedLifetime(redis) {}
        }
    }

    @Test("both directions keep the time that is left, whatever the clocks", arguments: [-1, 1])
    func wrongClocks(sign: Int) async throws {
        func clock(_ seconds: Int) -> [String: String] {
            [
                "LD_PRELOAD": NodeProcess.executable("libDiskFaults.so"),
                "CLOCK_FAULT_SECONDS": "\(seconds)",
            ]
        }
        try await TestCluster.withNode { cluster, here in
            let redis = try await Redis(cluster)
            // Behind, the node's clock differs from its groups' too, which never go back.
            try cluster.crash("n1")
            try cluster.start("n1", environment: clock(sign * 7_200))
            try await cluster.waitUntilReady()
            try fill(here, "out", 1)
            try fill(redis.port, "in", 1)
            let own = clock(sign * -10_000)
            for line in ["export \(redis.url) --match out0", "import \(redis.url) --match in0"] {
                try cluster.copying(line, 0, "1 keys copied", environment: own)
            }
            for left in [try ask(redis.port, "TTL out0"), try ask(here, "TTL in0")] {
                #expect(3_300...3_602 ~= Int(left.dropFirst()) ?? 0, "\(left)")
            }
        }
    }

    @Test("the memory of both directions does not grow with the values")
    func memory() async throws {
        try await TestCluster.withNode { cluster, here in
            let redis = try await Redis(cluster)
            func peakBytes(_ line: String) async throws -> Int {
                let (tool, log) = (NodeProcess(), cluster.log("tool"))
                let arguments = words(line) + ["--config", cluster.configurationPath]
                try tool.start(arguments, log: log, program: "holdfast")
                defer { tool.end(by: SIGKILL) }
                let status = "/proc/\(tool.pid)/status"
                var (peak, code): (Int, Int32?) = (0, nil)
                while code == nil {
                    let text = (try? String(contentsOfFile: status, encoding: .utf8)) ?? ""
                    peak = text.firstMatch(of: /VmHWM:\s+(\d+)/).flatMap { Int($0.1) } ?? peak
                    try await Task.sleep(for: .milliseconds(5))
                    code = tool.ended()
                }
                let words = try cluster.words("tool")
                try #require(code == 0 && peak > 0, "\(words)")
                return peak * 1_024
            }
            // One page of names has all of these keys.
            try fill(here, "few", 10, bytes: 1_000_000)
            try fill(here, "many", 90, bytes: 1_000_000)
            for line in ["export \(redis.url)", "import \(redis.url) --database 1"] {
                let few = try await peakBytes(line + " --match few*")
                let many = try await peakBytes(line + " --match many*")
                #expect(many - few < 40_000_000, "\(line): \(few) and \(many) bytes")
            }
            #expect(try ask(redis.port, "DBSIZE") == ":100")
        }
    }

    @Test("with --json a failure is an object too", arguments: ["export", "import"])
    func failures(command: String) async throws {
        try await TestCluster.withNode { cluster, here in
            try ask(here, "SET a 1")
            let redis = try await Redis(cluster, "--requirepass secret")
            let refused =
                command == "import" ? "--finish" : "redis://127.0.0.1:\(try cluster.port(of: "n1"))"
            for (line, code) in [(redis.url, 69), ("nonsense", 64), ("--wrong", 64), (refused, 1)] {
                let text = try cluster.copying("\(command) \(line) --json", Int32(code), "exitCode")
                let lines = text.split(separator: "\n").filter { $0.hasPrefix("{") }
                try #require(lines.count == 1, "\(text)")
                let object = try JSONSerialization.jsonObject(with: Data(lines[0].utf8))
                let fields = try #require(object as? [String: Any])
                #expect(fields["exitCode"] as? Int == code && fields["error"] is String)
            }
            withExtendedLifetime(redis) {}
        }
    }
}

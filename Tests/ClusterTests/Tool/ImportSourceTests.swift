// Runs `holdfast import` against real Redis servers that fail, and follows the advice.

import Foundation
import TestConditions
import Testing

@Suite("The sources of an import", .realTime, .needs("redis-server"))
struct ImportSourceTests {
    @Test("the keys go to the application of HOLDFAST_USER")
    func application() async throws {
        try await TestCluster.withNode { cluster, _ in
            let (redis, company) = (try await Redis(cluster), try Company(cluster))
            try ask(redis.port, "SET a 1")
            try company.tool("import \(redis.url)", as: "shop")
            #expect(try company.connect("shop").ask("GET a") == ["1"])
            #expect(try company.connect("default").ask("GET a") == ["nil"])
            withExtendedLifetime(redis) {}
        }
    }

    @Test("logouts arrive after writes here, and after the import has ended")
    func logouts() async throws {
        try await TestCluster.withNode { cluster, here in
            let redis = try await Redis(cluster)
            try ask(redis.port, "MSET a 1 b 1 c 1 secret 1 e 1")
            try cluster.importing(redis.url, 0, "5 keys copied")
            try ask(here, "EXPIRE a 900; SET b 2; GETEX c EX 900; SET secret 2")
            try ask(redis.port, "DEL a b; MSET c out secret out")
            let list = cluster.directory + "/list"
            try cluster.importing("\(redis.url) --list \(list)", 1, "--prefer source")
            #expect(try String(contentsOfFile: list, encoding: .utf8) == "undecided \"secret\"\n")
            #expect(try ask(here, "EXISTS a b; GET c; GET secret") == ":0 out 2")
            try cluster.importing("--finish --match c", 69, "without --match")
            try cluster.importing("--finish", 0, "has ended")
            try ask(redis.port, "DEL c")
            try cluster.importing("\(redis.url) --again", 0, "2 keys from before this import")
            try ask(redis.port, "DEL e")
            try cluster.importing(redis.url, 0, "1 keys deleted")
            try cluster.importing("\(redis.url) --prefer source", 0, "1 keys copied")
            #expect(try ask(here, "GET secret") == "out")
            try cluster.importing("\(redis.url) --compare --list \(list)2", 1, "1 keys are equal")
            #expect(try String(contentsOfFile: list + "2", encoding: .utf8) == "extra \"c\"\n")
        }
    }

    @Test("after a restore, an import of session keys needs --again")
    func restored() async throws {
        try await TestCluster.withNode { cluster, here in
            let (redis, file) = (try await Redis(cluster), cluster.data("backup"))
            func addRule(in database: Int) async throws {
                let line = "session-keys add s: --database \(database) --config"
                try await cluster.wait {
                    (try? cluster.holdfast(words(line) + [cluster.configurationPath]))?.code == 0
                }
            }
            try ask(redis.port, "SET s:1 alice")
            try await addRule(in: 0)
            #expect(try cluster.backup(to: file).code == 0)
            try cluster.importing(redis.url, 0, "1 keys copied")
            #expect(try ask(here, "DEL s:1") == ":1")
            _ = try await cluster.replace(from: file)
            try cluster.importing(redis.url, 69, "never imported, add --again")
            #expect(try ask(here, "EXISTS s:1; IMPORT.BEGIN").hasPrefix(":0 -ERR the import"))
            try await addRule(in: 1)
            try cluster.importing("\(redis.url) --database 1", 69, "never imported, add --again")
            try cluster.importing("\(redis.url) --database 2", 0, "is from a backup")
            let cut = try redis.relay(atScan: 2)
            defer { cut.close() }
            try cluster.importing("\(cut.url) --database 3", 69, "is from a backup")
            try cluster.importing("\(redis.url) --again", 0, "1 keys copied")
            try cluster.importing(redis.url, 0, "0 keys deleted")
        }
    }

    @Test("a short list keeps its order, and a long one is skipped")
    func lists() async throws {
        try await TestCluster.withNode { cluster, here in
            let redis = try await Redis(cluster)
            try ask(redis.port, "RPUSH ring a a b c d e f g h i j k; EXPIRE ring 900")
            try ask(redis.port, "RPUSH queue" + String(repeating: " job", count: 4_097))
            try cluster.importing(redis.url, 1, "1: a list of more than 4096 elements")
            #expect(try ask(here, "LINDEX ring 2; LINDEX ring -1; LLEN ring") == "b k :12")
            try cluster.importing("\(redis.url) --compare --match ring", 0, "1 keys are equal")
            try ask(here, "SET own 1")
            try cluster.importing("--finish --match ring", 0, "has ended")
            try cluster.importing("--finish --match ring", 1, "no import")
            try ask(here, "EXPIRE ring 300")
            let end = try ask(here, "PEXPIRETIME ring")
            try cluster.importing("\(redis.url) --again --match ring", 0, "1 keys from before")
            #expect(try ask(here, "PEXPIRETIME ring") == end)
            try ask(redis.port, "EXPIRE ring 100")
            for _ in 0..<2 {
                try cluster.importing("\(redis.url) --match ring", 0, "1 keys from before")
            }
        }
    }

    @Test("a wrong, detached or flushed source deletes nothing")
    func wrongSources() async throws {
        try await TestCluster.withNode { cluster, here in
            let (redis, other) = (try await Redis(cluster), try await Redis(cluster))
            try ask(redis.port, "MSET a 1 b 1")
            try cluster.importing(redis.url, 0, "2 keys copied")
            try cluster.importing("\(redis.url)/1 --database 0", 69, "--new-source")
            try cluster.importing("\(redis.url) redis://:secret@127.0.0.1", 64, "one source")
            try cluster.importing(other.url, 69, "--new-source")
            try cluster.importing("\(other.url) --new-source", 1, "2 keys are undecided")
            try ask(other.port, "CONFIG SET masterauth wrong; REPLICAOF 127.0.0.1 \(redis.port)")
            try cluster.importing("\(other.url) --compare", 69, "without a link")
            try ask(redis.port, "FLUSHALL; ACL SETUSER r on >secret ~* +@read")
            try cluster.importing("\(redis.url) --new-source", 1, "flushed")
            let reader = try cluster.reader(at: redis.port)
            try cluster.importing(reader, 69, "--prefer cluster")
            try cluster.importing("\(reader) --prefer cluster", 0, "+info")
            #expect(try ask(here, "DBSIZE") == ":2")
            try cluster.importing("\(reader) --prefer source", 0, "2 keys deleted")
        }
    }

    @Test("an old master is refused, also after it has followed the new one and is promoted again")
    func failover() async throws {
        try await TestCluster.withNode { cluster, here in
            let old = try await Redis(cluster)
            let new = try await Redis(cluster, "--repl-diskless-sync-delay 0")
            try ask(old.port, "MSET a 1 b 1 c 1")
            try ask(new.port, "MSET a 1 d 1")
            try cluster.importing(old.url, 0, "3 keys copied")
            try cluster.importing("\(new.url) --new-source", 1, "2 keys are undecided")
            try ask(new.port, "DEL a")
            try cluster.importing(new.url, 1, "1 keys deleted")
            try cluster.importing("\(old.url) --match x", 69, "has replaced this source")
            try cluster.importing("\(old.url) --new-source --match [bc]", 0, "2 keys copied")
            try cluster.importing("\(old.url) --match [bc]", 0, "2 keys copied")
            try ask(old.port, "REPLICAOF 127.0.0.1 \(new.port)")
            try await cluster.wait { try ask(old.port, "EXISTS d") == ":1" }
            try ask(old.port, "REPLICAOF NO ONE")
            try cluster.importing("\(old.url) --match [bc]", 69, "failed over")
            #expect(try ask(here, "DBSIZE; EXISTS b c d") == ":3 :3")
            withExtendedLifetime((old, new)) {}
        }
    }

    @Test("a further source gets a warning, and no option undoes a deletion here while marks exist")
    func furtherSource() async throws {
        try await TestCluster.withNode { cluster, here in
            let (redis, other) = (try await Redis(cluster), try await Redis(cluster))
            try ask(redis.port, "MSET a 1 here 1 there 1")
            try ask(other.port, "MSET a 2 here 1 there 1 new 1")
            #expect(try !cluster.importing(redis.url, 0, "3 keys copied").contains("warning"))
            try ask(here, "DEL here")
            try ask(redis.port, "DEL there")
            #expect(try !cluster.importing(redis.url, 0, "1 keys deleted").contains("warning"))
            let text = try cluster.importing("\(other.url) --match [hnt]*", 1, "a further one")
            #expect(text.contains("undo logouts"))
            try cluster.importing("\(other.url) --match h* --again --prefer source", 0, "0 keys co")
            #expect(try ask(here, "EXISTS here there; GET a; GET new") == ":0 1 1")
            withExtendedLifetime((redis, other)) {}
        }
    }

    @Test("a key that expires at the source during a run loses its copy in that run")
    func expiryDuringRun() async throws {
        try await TestCluster.withNode { cluster, here in
            let redis = try await Redis(cluster)
            try redis.fill(3)
            try cluster.importing(redis.url, 0, "3 keys copied")
            let relay = try redis.relay(atScan: 2, "EXPIRE k1 0")
            defer { relay.close() }
            try cluster.importing(relay.url, 0, "1 keys deleted")
            #expect(try ask(here, "EXISTS k1; DBSIZE") == ":0 :2")
            withExtendedLifetime(redis) {}
        }
    }

    @Test(
        "a flush during a run deletes nothing, and is not resumed",
        arguments: ["+info", "-info"]
    )
    func flushDuringRun(permission: String) async throws {
        try await TestCluster.withNode { cluster, here in
            let redis = try await Redis(cluster)
            try redis.fill(600)
            try ask(redis.port, "ACL SETUSER r on >secret ~* +@read \(permission)")
            try cluster.importing(redis.url, 0, "600 keys copied")
            let relay = try redis.relay(atScan: 3, "FLUSHALL")
            defer { relay.close() }
            let line = try cluster.reader(at: relay.port) + " --prefer source"
            #expect(
                try !cluster.importing(line, 69, "flushed during").contains("run the command again")
            )
            #expect(try ask(here, "DBSIZE") == ":600")
            withExtendedLifetime(redis) {}
        }
    }

    @Test("a repeat also reports the problems of the run that has lost its connection")
    func repeatAfterLoss() async throws {
        try await TestCluster.withNode { cluster, here in
            let redis = try await Redis(cluster)
            try redis.fill(600)
            try ask(redis.port, (0..<40).map { "ZADD z\($0) 1 m" }.joined(separator: "; "))
            let cut = try redis.relay(atScan: 3)
            defer { cut.close() }
            let text = try cluster.importing(cut.url, 69, "connection")
            #expect(text.contains("run the command again"))
            try cluster.importing(redis.url, 1, "40 keys cannot be copied")
            #expect(try ask(here, "DBSIZE") == ":600")
            withExtendedLifetime(redis) {}
        }
    }

    @Test("a delayed run leaves no value that the source has changed since it was read")
    func delayed() async throws {
        try await TestCluster.withNode { cluster, here in
            let redis = try await Redis(cluster)
            try redis.fill(3)
            var scans = 0
            // INFO follows the reading of a page.
            let relay = try Relay(to: redis.port) { request in
                if request.contains("SCAN") { scans += 1 }
                guard scans == 2, request.contains("INFO") else { return true }
                return (try? ask(redis.port, "DEL k0; SET k1 out")) != nil
            }
            defer { relay.close() }
            try cluster.importing(relay.url, 0, "2 keys copied")
            #expect(try ask(here, "EXISTS k0; GET k1") == ":0 out")
        }
    }

    @Test("a copy that reads back wrong is written again")
    func readBack() async throws {
        try await TestCluster.withNode { cluster, here in
            let redis = try await Redis(cluster)
            try ask(redis.port, "SET a right")
            var (isCopied, changes) = (false, [String?]())
            let relay = try Relay(to: here) { request in
                if isCopied, changes.isEmpty {
                    changes.append(try? ask(here, "IMPORT.PUT a string -1 0 1 wrong"))
                }
                isCopied = isCopied || request.contains("right")
                return true
            }
            defer { relay.close() }
            try cluster.reconfigure("standalone-port: \(here)", "standalone-port: \(relay.port)")
            try cluster.importing(redis.url, 0, "1 keys copied")
            #expect(try changes == [":1"] && ask(here, "GET a") == "right")
            withExtendedLifetime(redis) {}
        }
    }

    @Test("a full memory fails the trial key, and does not use up the first import")
    func trial() async throws {
        try await TestCluster.withNode { cluster, _ in
            let (redis, company) = (try await Redis(cluster), try Company(cluster))
            try ask(redis.port, "SET a 1")
            try company.tool("apps set blog --max-memory 64KiB")
            let blog = try company.connect("blog")
            // Ever smaller values, until not even the trial key fits.
            for size in [10_000, 100, 1] {
                let value = String(repeating: "x", count: size)
                try await cluster.wait {
                    try (0..<100).contains { _ in try blog.ask("SET \(UUID()) \(value)") != ["OK"] }
                }
            }
            try cluster.importing("\(redis.url) --app blog", 69, "OOM")
            try cluster.importing("--finish --app blog", 1, "no import is running")
            withExtendedLifetime(redis) {}
        }
    }

    @Test("copies without a record of their source accept a new one only on demand")
    func unrecorded() async throws {
        try await TestCluster.withNode { cluster, here in
            let redis = try await Redis(cluster)
            try ask(here, "IMPORT.BEGIN; IMPORT.PUT a string -1 0 1 out")
            try ask(redis.port, "SET a in")
            try cluster.importing("\(redis.url) --new-source", 69, "add --prefer source")
            #expect(try ask(here, "GET a") == "out")
            try cluster.importing("\(redis.url) --new-source --prefer source", 0, "1 keys copied")
        }
    }

    @Test("a huge field, or one with a deadline, skips only its key")
    func skipping() async throws {
        try await TestCluster.withNode { cluster, here in
            let redis = try await Redis(cluster)
            try ask(redis.port, "MSET a 1 b 1 c 1; HSET h f 1; HSET t f 1; SETRANGE s 68000000 x")
            try ask(redis.port, "EVAL redis.call('HSET','secret','f',redis.call('GETDEL','s')) 0")
            // Redis has the command from 7.4 on.
            let skipped = try ask(redis.port, "HEXPIRE t 900 FIELDS 1 f") == "*1" ? 2 : 1
            try cluster.importing(redis.url, 1, "\(skipped) keys cannot be copied")
            #expect(try ask(here, "DBSIZE") == ":\(6 - skipped)")
            try ask(redis.port, "DEL a secret; ZADD a 1 m")
            try cluster.importing(redis.url, 1, "1 keys that cannot be copied have lost")
            #expect(try ask(here, "EXISTS a") == ":0")
        }
    }

    @Test("one address gives all of a Redis Cluster, unless a slot is moving")
    func redisCluster() async throws {
        try await TestCluster.withNode { cluster, _ in
            let first = try await Redis(cluster, "--cluster-enabled yes")
            let second = try await Redis(cluster, "--cluster-enabled yes")
            try ask(first.port, "CLUSTER SET-CONFIG-EPOCH 1; CLUSTER ADDSLOTSRANGE 0 8000")
            try ask(second.port, "CLUSTER SET-CONFIG-EPOCH 2; CLUSTER ADDSLOTSRANGE 8001 16383")
            try ask(first.port, "CLUSTER MEET 127.0.0.1 \(second.port) \(second.busPort)")
            try await cluster.wait {
                try ask(first.port, "SET b 1") + ask(second.port, "SET a 1") == "+OK+OK"
            }
            try ask(second.port, "ACL SETUSER r on >secret ~* +@read +info +select +cluster|nodes")
            try ask(first.port, "ACL SETUSER r on >secret ~* +@read +info")
            let reader = try cluster.reader(at: first.port)
            try cluster.importing(reader, 69, "+cluster|nodes")
            try ask(first.port, "ACL SETUSER r +cluster|nodes")
            try cluster.importing(reader, 0, "2 keys copied")
            try ask(first.port, "DEL b")
            try cluster.importing("\(second.url) --compare", 1, "1 keys are only here")
            try cluster.importing(second.url, 0, "1 keys deleted")
            try ask(first.port, "CLUSTER SETSLOT 1 MIGRATING \(ask(second.port, "CLUSTER MYID"))")
            try cluster.importing("\(second.url) --compare", 69, "slots that are moving")
            withExtendedLifetime((first, second)) {}
        }
    }

    @Test("errors of TLS name the option that helps", .needs("openssl"))
    func tls() async throws {
        try await TestCluster.withNode { cluster, _ in
            let (pem, key) = (cluster.directory + "/source.pem", cluster.directory + "/source.key")
            let request =
                "req -x509 -newkey ec -pkeyopt ec_paramgen_curve:prime256v1 -nodes "
                + "-subj /CN=cache.example -keyout \(key) -out \(pem)"
            let openssl = try Process.run(
                URL(filePath: installed("openssl")),
                arguments: words(request)
            )
            try await cluster.wait { !openssl.isRunning }
            let port = try TestCluster.freePorts(1)[0]
            let redis = try await Redis(
                cluster,
                "--tls-port \(port) --tls-cert-file \(pem) --tls-key-file \(key) "
                    + "--tls-ca-cert-file \(pem)"
            )
            try ask(redis.port, "SET a 1")
            var line = "rediss://127.0.0.1:\(port)"
            for option in [
                "--source-ca \(pem)", "--source-name cache.example",
                "--source-cert \(pem) --source-key \(key)",
            ] {
                try cluster.importing(line, 69, words(option)[0])
                line += " " + option
            }
            try cluster.importing(line, 0, "1 keys copied")
            // The server's alert may be lost. The relay passes only the client's first message.
            var messages = 0
            let cut = try Relay(to: port) { _ in
                messages += 1
                return messages == 1
            }
            defer { cut.close() }
            try cluster.importing(
                "rediss://127.0.0.1:\(cut.port) --source-ca \(pem) --source-name cache.example",
                69,
                "give --source-cert"
            )
            withExtendedLifetime(redis) {}
        }
    }
}

// Applications on a real cluster: their limits, the gateway, a restore, and the tool's refusals.

import ClusterStatus
import Foundation
import TestConditions
import Testing

@Suite("Applications of a cluster", .realTime)
struct ApplicationTests {
    @Test("one fills its share, and the logins of others go on, also under new leaders")
    func quota() async throws {
        try await TestCluster.with(settings: [Company.timing]) { cluster in
            let company = try Company(cluster)
            try company.tool("apps set shop --max-memory 128Ki")
            let (shop, blog) = (try company.connect("shop"), try company.connect("blog"))
            let id = try shop.ask("SESSION CREATE alice")[after: "id"]
            let value = String(repeating: "v", count: 1_000)
            let replies = try (0..<160).map { try shop.ask("SET \($0) \(value)")[0] }
            #expect(100...124 ~= replies.count { $0 == "OK" })
            #expect(replies[159].hasPrefix("-OOM this application's share"))
            #expect(
                try shop.ask(["EVAL", "return redis.call('set', 'x', ARGV[1])", "0", value + value]
                )[0].hasPrefix("-OOM")
            )
            #expect(
                try company.tool("apps set shop --max-memory 64KB", exits: 1).contains(
                    "more than the limit"
                )
            )
            #expect(
                try company.tool("apps set blog --max-memory 128", exits: 64).contains("a unit")
            )
            #expect(try blog.ask("SET 0 \(value)") == ["OK"])
            try await cluster.wait { try company.tool("status").contains("application shop uses") }
            #expect(try !blog.ask("INFO").joined().contains("shop"))
            // A cluster client adds up the replies of all nodes.
            try await cluster.wait {
                try ["n1", "n2", "n3"].flatMap {
                    try company.connect("blog", to: $0, standalone: false).ask("DBSIZE")
                }.sorted() == ["0", "0", "1"]
            }

            try cluster.crash("n3")
            // Only a request to all groups shows that each has a leader again.
            try await cluster.wait { try blog.ask("SESSION EVENTS *").first == "cursor" }
            for user in 0..<12 {
                try await cluster.wait { try blog.ask("SESSION CREATE user-\(user)").first == "id" }
                let login = "SESSION CREATE user-\(user) SET large \(value)\(value)"
                #expect(try shop.ask(login)[0].hasPrefix("-OOM"))
            }
            #expect(try shop.ask("SESSION REVOKE \(id)") == ["1"])
            #expect(try shop.ask("FLUSHALL") == ["OK"])
            try await cluster.wait { try shop.ask("SESSION CREATE alice").first == "id" }
            #expect(try blog.ask("DBSIZE") == ["1"])
            let metrics = try company.request("/metrics", as: "shop")
            #expect(metrics.status == 403)
        }
    }

    @Test("a node without an application's group still knows how full that is")
    func placed() async throws {
        let settings = ["replicas: 3", Company.timing]
        try await TestCluster.with(nodeCount: 4, settings: settings) { cluster in
            var company = try Company(cluster)
            try company.addUser("monitor", "--role monitor")
            let blog = try company.connect("blog")
            try await cluster.wait { try blog.ask("SET a 1") == ["OK"] }
            let bytes = try blog.ask("MEMORY USAGE a")[0]
            for node in ["n1", "n2", "n3", "n4"] {
                let monitor = try company.connect("monitor", to: node, standalone: false)
                try await cluster.wait {
                    let row = try monitor.ask("HOLDFAST APPS LIST").drop { $0 != "blog" }
                    return Array(row)[after: "fullest-node"] == bytes
                }
            }
        }
    }

    @Test("a share holds on a follower that has more of the application than the leader")
    func fullerFollower() async throws {
        let settings = ["replicas: 3", Company.timing]
        try await TestCluster.with(nodeCount: 4, groupCount: 4, settings: settings) { cluster in
            // Database n is in group n. Any two groups have two nodes in common.
            var (first, second) = (0, 0)
            try await cluster.wait(or: "each leader has all groups") {
                let status = await ClusterStatus.fetch(cluster.configuration)
                for led in 1...3 {
                    for other in 1...3 where status.leader(of: led)?.groups[other].last == 0 {
                        (first, second) = (other, led)
                    }
                }
                return first > 0
            }
            let added = try cluster.holdfast(
                ["apps", "set", "default", "--max-memory", "64KiB"] + [
                    "--config", cluster.configurationPath,
                ]
            )
            try #require(added.code == 0, "\(added.text)")
            let client = try RawClient(port: cluster.port(of: "n1"), seconds: 30)
            let write = "SET a " + String(repeating: "v", count: 40_000)
            #expect(try client.ask("SELECT \(first)") + client.ask(write) == ["OK", "OK"])
            try client.ask("SELECT \(second)")
            try await cluster.wait(or: "the share is exceeded") {
                try client.ask("DEL a")
                return try client.ask(write)[0].hasPrefix("-OOM this application's share")
            }
            #expect(try client.ask("FLUSHALL") == ["OK"])
            try await cluster.wait { try client.ask(write) == ["OK"] }
        }
    }

    @Test("a replica without a leader, which would miss deletions, does not fill the share")
    func staleReplica() async throws {
        let settings = ["replicas: 3", Company.timing]
        try await TestCluster.with(nodeCount: 4, groupCount: 4, settings: settings) { cluster in
            var holders: [Set<String>] = []
            try await cluster.wait(or: "a group lacks a replica") {
                let nodes = await ClusterStatus.fetch(cluster.configuration).nodes
                holders = (1...2).map { group in
                    Set(
                        nodes.filter { group < $0.groups.count && $0.groups[group].last > 0 }.map(
                            \.name
                        )
                    )
                }
                return holders.allSatisfy { $0.count == 3 }
            }
            try #require(holders[0] != holders[1])
            let survivor = try #require(holders[0].intersection(holders[1]).min())
            let admin = try RawClient(port: cluster.clusterPort(of: survivor), seconds: 30)
            try await cluster.wait {
                try admin.ask("HOLDFAST APPS SET default MAXMEMORY 65536") == ["OK"]
            }
            #expect(try admin.ask("HOLDFAST APPS SET default MAXMEMORY 128")[0].contains("too few"))
            let client = try RawClient(port: cluster.port(of: survivor), seconds: 30)
            let write = "SET a " + String(repeating: "v", count: 40_000)
            #expect(try client.ask("SELECT 1") + client.ask(write) == ["OK", "OK"])
            try client.ask("SELECT 2")
            try await cluster.wait(or: "the share is exceeded") {
                try client.ask("DEL a")
                return try client.ask(write)[0].hasPrefix("-OOM this application's share")
            }
            // Group 2 keeps its majority.
            for name in holders[0] where name != survivor { try cluster.crash(name) }
            try await cluster.wait(or: "group 1 still counts") { try client.ask(write) == ["OK"] }
        }
    }

    @Test("no database changes hands while a node is frozen, and OK means that all nodes know")
    func frozenNode() async throws {
        try await TestCluster.with(groupCount: 1, settings: ["timing: {election: 3s}"]) { cluster in
            let admin = try RawClient(port: cluster.clusterPort(of: "n1"), seconds: 60)
            let previous = try RawClient(port: cluster.port(of: "n3"), seconds: 60)
            #expect(try previous.ask("SELECT 7") == ["OK"])
            #expect(try admin.ask("HOLDFAST APPS ADD shop") == ["OK"])
            try cluster.freeze("n3")
            try await cluster.wait { try admin.ask("HOLDFAST APPS SET shop MAXMEMORY 0") == ["OK"] }
            let refusal = try admin.ask("HOLDFAST APPS SET shop DATABASES 7 FORCE")[0]
            #expect(refusal.hasPrefix("-ERR node 3 does not answer"))
            try cluster.signal("n3", SIGCONT)
            try await cluster.wait { try previous.ask("SET a 1") == ["OK"] }
            for database in 7...12 {
                let clients = try cluster.names.map {
                    try RawClient(port: cluster.port(of: $0), seconds: 60)
                }
                #expect(
                    try admin.ask("HOLDFAST APPS ADD a\(database) DATABASES \(database)") == ["OK"]
                )
                for client in clients {
                    #expect(try client.ask("SELECT \(database)")[0].hasPrefix("-NOPERM"))
                }
            }
            #expect(try previous.ask("GET a")[0].hasPrefix("-NOPERM"))
        }
    }

    @Test("the tool refuses what would lose or hand over data, and empties an application")
    func administration() async throws {
        try await TestCluster.with(nodeCount: 1) { cluster in
            var company = try Company(cluster)
            let shop = try company.connect("shop")
            try shop.ask("SET a 1")
            let id = try shop.ask("SESSION CREATE alice")[after: "id"]
            for (line, cause) in [
                ("apps add news --databases 4,1", "database 1 belongs to 'shop'"),
                ("apps add news --databases 0", "stays with the default"),
                ("apps add news --databases 4,4", "different numbers"),
                ("apps add News", "lower-case"), ("apps add shop", "exists"),
                ("apps set shop --databases 1", "database 2 has keys"),
                ("apps set shop --databases 1,2", "keep it first"),
                ("apps remove shop", "1 sessions and 1 keys"), ("apps empty shop", "--yes"),
                ("apps remove blog", "the user 'blog' belongs"),
                ("users add x --role operator --app shop", "for the whole cluster"),
                ("users role shop monitor", "for the whole cluster"),
                ("users add x --role app --app news", "no application 'news'"),
            ] {
                #expect(try company.tool(line, exits: 1).contains(cause), "\(line)")
            }
            try company.addUser("operator", "--role operator")
            try company.tool("session validate \(id) --app default", as: "operator", exits: 1)
            try company.tool("session validate \(id) --app shop", as: "operator")
            #expect(
                try company.tool("session list alice --app shop", as: "blog", exits: 1).contains(
                    "only an operator"
                )
            )
            #expect(try shop.ask("SCRIPT FLUSH")[0].hasPrefix("-NOPERM"))
            #expect(try company.connect("operator").ask("SCRIPT FLUSH") == ["OK"])

            #expect(try shop.ask("SUBSCRIBE __keyevent@0__:del")[0].contains("real number"))
            try company.tool("ready --user shop", as: "shop")
            #expect(try company.tool("session-keys add sess:").contains("real number"))

            try company.connect("blog").ask("SET b 1")
            try company.tool("session-keys add old: --database 4")
            let notes = try company.tool("apps set blog --databases 4 --force")
            #expect(notes.contains("database 4 keeps its rule 'old:'") && !notes.contains("sess:"))
            let heir = try company.connect("default")
            #expect(try heir.ask("SELECT 3") + heir.ask("GET b") == ["OK", "1"])

            try company.tool("apps empty shop --yes")
            #expect(try shop.ask("SESSION VALIDATE \(id)")[after: "status"] == "revoked")
            try company.tool("users move shop blog")
            #expect(shop.isClosed())
            try company.tool("apps remove shop")
            #expect(try company.connect("default").ask("SELECT 2") == ["OK"])
            let events = try company.request("/dashboard/events", as: "operator").text
            for kind in ["app-added", "app-emptied", "user-moved", "app-removed", #""app":"shop""#]
            {
                #expect(events.contains(kind))
            }
        }
    }

    @Test("a proxy checks the application of its path, and never another than its user's")
    func gateway() async throws {
        let settings = [
            "gateway: {trusted-proxies: [127.0.0.1], oauth: on, public-url: 'https://a.example'}",
            Company.timing,
        ]
        try await TestCluster.with(settings: settings) { cluster in
            let company = try Company(cluster)
            for user in 0..<6 {
                let pair = try company.connect("shop").ask("SESSION CREATE user-\(user) REFRESH")
                let bearer = ["Authorization: Bearer \(pair[after: "id"])"]
                let statuses = try ["/apps/shop", "/apps/blog", "", "/apps/news"].map {
                    try company.request($0 + "/auth/nginx", as: nil, bearer).status
                }
                #expect(statuses == [200, 401, 401, 503])
                let id = try company.connect("default").ask("SESSION CREATE a")[after: "id"]
                let logins = try [("", "shop"), ("/apps/shop", "shop"), ("", "default")].map {
                    let token = ["X-Forwarded-Authorization: Bearer \(id)"]
                    return try company.request($0 + "/auth/nginx", as: $1, token).status
                }
                #expect(logins == [503, 401, 200])
                let refreshes = try ["/apps/blog", "", "/apps/shop"].map {
                    try company.request(
                        $0 + "/auth/token",
                        as: nil,
                        body:
                            "grant_type=refresh_token&refresh_token="
                            + pair[after: "refresh-token"],
                        type: "application/x-www-form-urlencoded"
                    ).status
                }
                #expect(refreshes == [400, 503, 200])
                let token = pair[after: "refresh-token"]
                let forged = pair[after: "id"].prefix { $0 != "." } + id.drop { $0 != "." }
                let revocations = try [token, String(forged)].map {
                    let type = "application/x-www-form-urlencoded"
                    return try company.request(
                        "/auth/revoke",
                        as: nil,
                        body: "token=" + $0,
                        type: type
                    ).status
                }
                #expect(revocations == [503, 200])
            }
            let body = #"{"subject":"user-0"}"#
            #expect(
                try company.request("/apps/shop/v1/sessions", as: "blog", body: body).status == 403
            )
            let long = body + String(repeating: " ", count: 70_000)
            #expect(
                try company.request("/apps/shop/v1/sessions", as: "shop", body: long).status == 200
            )
        }
    }

    @Test("a node that starts without a majority is monitored by the users of its log")
    func monitoredAlone() async throws {
        try await TestCluster.with(groupCount: 1, settings: [Company.timing]) { cluster in
            var company = try Company(cluster)
            for name in ["old", "new"] { try company.addUser(name, "--role monitor") }
            try company.tool("users remove old")
            // An entry can be applied before it is durable here, but a clean stop stores it.
            for name in ["n2", "n3"] { try cluster.crash(name) }
            #expect(try cluster.terminate("n1") == 0)
            try cluster.start("n1")
            try await cluster.wait {
                let metrics = try? company.request("/metrics", as: "new").text
                return metrics?.contains("holdfast_app_sessions") == true
                    && (try? RawClient(port: cluster.clusterPort(of: "n1"))) != nil
            }
            let statuses = try ["old", nil].map { try company.request("/metrics", as: $0).status }
            #expect(statuses == [401, 401])
            for (user, reply) in [("old", "-NOAUTH"), ("shop", "-NOAUTH"), ("new", "# Server")] {
                let client = try RawClient(port: cluster.clusterPort(of: "n1"), seconds: 30)
                #expect(try client.ask("INFO")[0].hasPrefix("-NOAUTH"))
                let login = try client.ask(["AUTH", user, company.passwords[user] ?? ""])[0]
                #expect(login.hasPrefix(user == "new" ? "OK" : "-UNAVAILABLE"))
                #expect(try client.ask("INFO")[0].hasPrefix(reply))
            }
            #expect(try company.tool("status", as: "new", exits: 1).contains("none"))
            #expect(try company.request("/v1/sessions", as: "shop", body: "{}").status == 503)
        }
    }

    @Test("a node serves nobody once its removal is done, and says why after a restart too")
    func removedNode() async throws {
        try await TestCluster.with(groupCount: 3, settings: [Company.timing]) { cluster in
            let company = try Company(cluster)
            let client = try company.connect("default", to: "n3")
            try company.tool("members remove --node n3")
            #expect(try client.ask("SET a 1")[0].contains("was removed"))
            try cluster.crash("n3")
            #expect(try company.tool("members remove --node n3").contains("has not confirmed"))
            try cluster.start("n3")
            try await cluster.wait {
                let reply = try? RawClient(port: cluster.port(of: "n3")).ask("SESSION LIST a")
                return reply?.first?.contains("was removed") == true
            }
        }
    }

    @Test("a node that was removed while frozen cannot serve a removed user through the others")
    func removedWhileFrozen() async throws {
        try await TestCluster.with(groupCount: 3, settings: ["timing: {election: 3s, parking: 8s}"])
        { cluster in
            let company = try Company(cluster)
            let clients = try (0..<12).map { _ in try company.connect("default", to: "n3") }
            for (number, client) in clients.enumerated() { try client.ask("SET \(number) old") }
            try cluster.freeze("n3")
            try company.tool("members remove --node n3")
            try company.tool("users remove default")
            try cluster.signal("n3", SIGCONT)
            for (number, client) in clients.enumerated() {
                client.send("SET \(number) new\r\nQUIT\r\n")
            }
            for client in clients { #expect(client.all().hasPrefix("-UNAVAILABLE")) }
        }
    }

    @Test("a restore into more groups keeps them apart, and applies the logouts of all")
    func restore() async throws {
        try await TestCluster.with(nodeCount: 1, groupCount: 2) { cluster in
            var company = try Company(cluster)
            try company.addUser("operator", "--role operator")
            try company.tool("session-keys add sess: --database 2")
            let users = ["shop", "blog", "default"]
            let ids = try users.map { user in
                let client = try company.connect(user)
                try client.ask("SET name \(user)")
                try client.ask("SET sess:1 \(user)")
                return try (0..<8).map { try client.ask("SESSION CREATE user-\($0)")[after: "id"] }
            }
            let (file, list) = (cluster.data("backup.hfbk"), cluster.data("list"))
            #expect(try cluster.backup(to: file).code == 0)
            let key = try company.connect("shop").ask("SESSION KEY sess:1")
            try (ids.map { String($0[0].prefix(22)) } + key).joined(separator: "\n").write(
                toFile: list,
                atomically: true,
                encoding: .utf8
            )

            #expect(try cluster.terminate("n1") == 0)
            try FileManager.default.removeItem(atPath: cluster.data("n1"))
            try cluster.reconfigure("11111111222233334444555555555555", UUID().uuidString)
            try cluster.reconfigure("groups: 2", "groups: 4")
            try cluster.readConfigurationAgain()
            let restored = try cluster.restore(
                "n1",
                from: file,
                ["--groups", "4", "--revoked", list]
            )
            try #require(restored.code == 0, "\(restored.text)")
            try cluster.start("n1")
            try await cluster.waitUntilReady()
            for (user, own) in zip(users, ids) {
                let client = try company.connect(user)
                let statuses = try ids.joined().map { try client.ask("SESSION VALIDATE \($0)")[1] }
                let expected = ids.joined().map {
                    $0 == own[0] ? "revoked" : own.contains($0) ? "valid" : "unknown"
                }
                #expect(statuses == expected)
                #expect(try client.ask("GET name") == [user])
                #expect(try client.ask("GET sess:1") == [user == "shop" ? "nil" : user])
            }
        }
    }
}

// Opens data that a released commit has stored: in place, and from its backup. The data in
// Tests/ClusterTests/Released was written by the commit after which the file is named.

import Bytes
import ClusterConfig
import ClusterStatus
import Foundation
import HoldfastClient
import HoldfastWire
import TestConditions
import TestKit
import Testing
import Transport

@Suite("Data of released commits", .realTime)
struct ReleasedDataTests {
    /// A released commit, and the cluster that has written its data.
    struct Commit: CustomTestStringConvertible {
        var name: String
        var level: ClusterLevel
        var nodeCount = 3
        var settings: [String] = []

        var testDescription: String { name }
    }

    private static let commits = [
        Commit(name: "dde46be", level: .first), Commit(name: "e5f5478", level: .second),
        Commit(name: "e0f48ce", level: .third, nodeCount: 4, settings: placed),
        Commit(name: "4c836fb", level: .fourth, nodeCount: 4, settings: placed),
        Commit(name: "61faa5b", level: .fifth, nodeCount: 4, settings: placed),
        Commit(name: "df66765", level: .sixth, nodeCount: 4, settings: placed),
    ]

    private static let placed = ["replicas: 3", "database-0: together"]

    /// The content of the data, as recorded by the commit that has written it.
    private struct Expected: Decodable {
        struct Session: Decodable {
            var id: String
            var status: String
            /// These are missing for the earlier ids of a session that was rotated many times.
            var subject: String?
            var fields: [String: String]?
            var aal: Int?
            var ip: String?
        }

        struct User: Decodable {
            var role: String
            var password: String
            var enabled: Bool
        }

        /// A session with a refresh token.
        struct Phone: Decodable {
            var subject: String
            var token: String
            /// An earlier token of the session.
            var stolen: String
        }

        /// `[database, command, reply]`.
        struct Exchange: Decodable {
            var database: [String]
            var command: [String]
            var reply: [String]

            init(from decoder: any Decoder) throws {
                var parts = try decoder.unkeyedContainer()
                database = try parts.decode(Texts.self).all
                command = try parts.decode(Texts.self).all
                reply = try parts.decode(Texts.self).all
            }
        }

        /// A text, a number, or a list of those.
        struct Texts: Decodable {
            var all: [String]

            init(from decoder: any Decoder) throws {
                let value = try decoder.singleValueContainer()
                all =
                    try (try? [value.decode(String.self)]) ?? (try? ["\(value.decode(Int64.self))"])
                    ?? value.decode([Texts].self).flatMap(\.all)
            }
        }

        var values: [String: String]
        var sessions: [Session]
        /// Keys that were deleted.
        var gone: [String]
        var policies: [String]
        /// `nil` for the first release.
        var users: [String: User]?
        /// These are `nil` below level 3.
        var replies: [Exchange]?
        var phones: [Phone]?
        /// `nil` below level 4.
        var steps: [ReleasedStep]?
        /// Further steps for each way to open the data; `nil` below level 5.
        var only: [String: [ReleasedStep]]?
    }

    /// The unpacked files of a commit.
    private struct Release {
        let directory: String
        let expected: Expected
        /// Sets the nodes' clock to a few seconds after the data was written, when no session,
        /// mark, event or device had expired yet.
        let environment: [String: String]

        init(_ commit: String, in parent: String) throws {
            let archive = URL.checkout("Tests/ClusterTests/Released/\(commit).tar.gz").path
            let tar = try Process.run(
                URL(fileURLWithPath: "/bin/tar"),
                arguments: ["xzf", archive, "-C", parent]
            )
            tar.waitUntilExit()
            directory = parent + "/" + commit
            let path = directory + "/expected.json"
            let file = try Data(contentsOf: URL(fileURLWithPath: path))
            expected = try JSONDecoder().decode(Expected.self, from: file)
            let attributes = try FileManager.default.attributesOfItem(atPath: path)
            let written = try #require(attributes[.modificationDate] as? Date)
            environment = [
                "LD_PRELOAD": NodeProcess.executable("libDiskFaults.so"),
                "CLOCK_FAULT_SECONDS": "\(Int(written.timeIntervalSinceNow) + 5)",
            ]
        }
    }

    /// Runs `body` with a cluster that has the release's keys and number of groups, and was not
    /// started.
    private static func with(
        _ commit: Commit,
        _ body: (TestCluster, Release) async throws -> Void
    ) async throws {
        let cluster = try TestCluster(
            nodeCount: commit.nodeCount,
            groupCount: 4,
            settings: commit.settings
        )
        defer { cluster.remove() }
        let release = try Release(commit.name, in: cluster.directory)
        try FileManager.default.removeItem(atPath: cluster.keysPath)
        try FileManager.default.copyItem(
            atPath: release.directory + "/keys",
            toPath: cluster.keysPath
        )
        try await body(cluster, release)
    }

    @Test("opens in place, at new addresses", .nodes(4), arguments: commits)
    func inPlace(commit: Commit) async throws {
        try await Self.with(commit) { cluster, release in
            try await startInPlace(release, cluster)
            try await expect(release, in: cluster)
            try await finalize(cluster, release, from: commit.level)
            try await expect(release, in: cluster)
            try takeSteps(release, "in place", in: cluster)
            try refreshPhones(release, in: cluster)
        }
    }

    @Test("each node refuses what needs level 4 without repeating it", .nodes(4))
    func beforeFinalize() async throws {
        var commit = Self.commits[2]
        // Repeats would outlast the client's wait.
        commit.settings += [
            Company.timing,
            "gateway: {oauth: on, public-url: 'https://app.example'}",
        ]
        try await Self.with(commit) { cluster, release in
            try await startInPlace(release, cluster)
            let token = try #require(release.expected.phones?.first).token
            let password = try #require(release.expected.users?["shop"]).password
            let login = Data("shop:\(password)".utf8).base64EncodedString()
            let form = "grant_type=refresh_token&refresh_token=\(token)"
            for name in cluster.names {
                let client = try RawClient(port: cluster.port(of: name), seconds: 40)
                #expect(try client.ask(["AUTH", "shop", password]) == ["OK"])
                let reply = try client.ask(["SESSION", "REFRESH", token, "ISSUED", "1"])
                #expect(reply[0].hasPrefix("-OLDLEVEL this needs cluster level 4"), "\(reply)")
                try await cluster.wait {
                    let app = try RawClient(port: cluster.httpPort(of: name))
                    app.send(
                        "POST /auth/token HTTP/1.0\r\nHost: localhost\r\n"
                            + "Authorization: Basic \(login)\r\n"
                            + "Content-Type: application/x-www-form-urlencoded\r\n"
                            + "Content-Length: \(form.utf8.count)\r\n\r\n\(form)"
                    )
                    let text = app.all()
                    try #require(text.contains(" 503 "), "\(text)")
                    return text.contains("needs cluster level 4")
                }
            }
            try refreshPhones(release, in: cluster)
        }
    }

    private func startInPlace(_ release: Release, _ cluster: TestCluster) async throws {
        let yaml = try String(
            contentsOfFile: release.directory + "/config.yaml",
            encoding: .utf8
        )
        let id = try #require(
            yaml.split(separator: "\n").first { $0.hasPrefix("cluster-id: ") }
        )
        try cluster.reconfigure("cluster-id: 11111111222233334444555555555555", String(id))
        try cluster.readConfigurationAgain()
        for name in cluster.names {
            let data = release.directory + "/data/" + name
            try FileManager.default.moveItem(atPath: data, toPath: cluster.data(name))
        }
        for name in cluster.names {
            try cluster.start(name, environment: release.environment)
        }
        try await cluster.waitUntilReady()
    }

    /// Raises the cluster level, which stays that of the release until then; this needs all nodes.
    private func finalize(
        _ cluster: TestCluster,
        _ release: Release,
        from level: ClusterLevel
    ) async throws {
        let (options, latest) = (["--config", cluster.configurationPath], ClusterLevel.latest)
        let status = try cluster.holdfast(["upgrade", "status", "--json"] + options)
        #expect(status.text.contains("\"level\":\(level),\"latest\":\(latest)"), "\(status.text)")
        let warning = "the cluster is at level \(level), and refuses"
        for command in ["status", "top"] where level < latest {
            try await cluster.wait {
                try cluster.holdfast([command] + options).text.contains(warning)
            }
        }
        if level < .third {
            let second = try cluster.holdfast(
                ["users", "password", "shop", "--retain-current"] + options
            )
            #expect(second.code == 1 && second.text.contains("upgrade finalize"), "\(second.text)")
        }
        #expect(try cluster.terminate("n3") == 0)
        if level < latest {
            let early = try cluster.holdfast(["upgrade", "finalize"] + options)
            #expect(early.code == 1 && early.text.contains("n3"), "\(early.text)")
        }
        try cluster.start("n3", environment: release.environment)
        try await cluster.waitUntilReady()
        for _ in 0..<2 {
            let done = try cluster.holdfast(["upgrade", "finalize"] + options)
            let text = "the cluster is at level \(latest)"
            #expect(done.code == 0 && done.text.contains(text), "\(done.text)")
        }
        #expect(try !cluster.holdfast(["status"] + options).text.contains(warning))
    }

    @Test("is restored from a backup", .nodes(4), arguments: commits)
    func backup(commit: Commit) async throws {
        try await Self.with(commit) { cluster, release in
            for name in cluster.names {
                let file = release.directory + "/cluster.backup"
                let (code, text) = try cluster.restore(name, from: file)
                #expect(code == 0, "\(text)")
                #expect(text.contains("upgrade finalize") == (commit.level < .latest), "\(text)")
                try cluster.start(name, environment: release.environment)
            }
            try await cluster.waitUntilReady()
            try await expect(release, in: cluster)
            try takeSteps(release, "restored", in: cluster)
            try refreshPhones(release, in: cluster)
        }
    }

    /// Compares the whole content of the cluster with the expected one.
    private func expect(_ release: Release, in cluster: TestCluster) async throws {
        let expected = release.expected
        for (name, user) in expected.users ?? [:] {
            let client = try RawClient(port: cluster.port(of: "n2"))
            client.send(command: ["AUTH", name, user.password])
            #expect(
                client.line()?.hasPrefix(user.enabled ? "+OK" : "-WRONGPASS") == true,
                "\(name)"
            )
            let list = try cluster.holdfast([
                "users", "list", "--json", "--config", cluster.configurationPath,
            ])
            #expect(list.text.contains("\"\(name)\",\"role\":\"\(user.role)\""), "\(list.text)")
        }
        let shop = expected.users?["shop"].map {
            HoldfastClient.Credentials(user: "shop", password: $0.password)
        }
        try await cluster.withClient(as: shop) { client in
            for (key, value) in expected.values {
                #expect(try await client.get(key) == Array(value.utf8), "\(key)")
            }
            for key in expected.gone { #expect(try await client.get(key) == nil, "\(key)") }
            for session in expected.sessions { try await expect(session, client) }
        }
        try expectReplies(release, in: cluster)
        // No user of the data may read the policies; the cluster's keys may.
        let configuration = cluster.configuration
        let policies = try await NodeProbe.send(
            configuration.nodes[0],
            ["HOLDFAST", "POLICY", "LIST"],
            using: Encryption(configuration),
            timeout: .seconds(60)
        )
        guard case .array(let items) = policies else {
            throw ProcessFailure(description: "\(policies)")
        }
        #expect(items.map { ReplyFields($0).text("name") } == expected.policies.sorted())
    }

    /// Checks the databases, hashes, sets, deadlines and scripts.
    private func expectReplies(_ release: Release, in cluster: TestCluster) throws {
        guard let exchanges = release.expected.replies else { return }
        let client = try connect("shop", release, cluster)
        for exchange in exchanges {
            #expect(try client.ask(["SELECT"] + exchange.database) == ["OK"])
            let reply = try client.ask(exchange.command)
            // Hashes and sets have no order.
            #expect(reply.sorted() == exchange.reply.sorted(), "\(exchange.command)")
        }
    }

    /// Checks that each phone's token works, and that its stolen one is recognized. This ends the
    /// sessions.
    private func refreshPhones(_ release: Release, in cluster: TestCluster) throws {
        guard let phones = release.expected.phones else { return }
        let client = try connect("shop", release, cluster)
        for phone in phones {
            let reply = try client.ask(["SESSION", "REFRESH", phone.token])
            #expect(reply.contains(["subject", phone.subject]), "\(phone.subject): \(reply)")
            #expect(try client.ask(["SESSION", "REFRESH", phone.stolen]) == ["status", "reused"])
        }
    }

    /// Checks applications, rules, lists, places, devices and proofs. This changes the data.
    private func takeSteps(_ release: Release, _ way: String, in cluster: TestCluster) throws {
        var steps = release.expected.steps ?? []
        if let only = release.expected.only { steps += try #require(only[way]) }
        var clients: [String: RawClient] = [:]
        for step in steps {
            let client = try clients[step.user] ?? connect(step.user, release, cluster)
            clients[step.user] = client
            try step.check(on: client)
        }
    }

    private func connect(
        _ user: String,
        _ release: Release,
        _ cluster: TestCluster
    ) throws -> RawClient {
        let known = try #require(release.expected.users?[user])
        let port = known.role == "monitor" ? cluster.clusterPort : cluster.port
        let client = try RawClient(port: port("n2"), seconds: 60)
        #expect(try client.ask(["AUTH", user, known.password]) == ["OK"])
        return client
    }

    private func expect(_ session: Expected.Session, _ client: HoldfastClient) async throws {
        let token = try #require(SessionToken(rawValue: session.id))
        let origin = Origin(ip: session.ip)
        switch try await client.sessions.validate(token, from: origin, touch: false, fields: .all) {
        case .valid(let found):
            #expect(session.status == "valid", "\(token)")
            #expect(found.state.subject == session.subject)
            #expect(found.assurance == session.aal)
            #expect(found.fields == session.fields?.mapValues { Array($0.utf8) }, "\(token)")
        case .revoked: #expect(session.status == "revoked", "\(token)")
        case let other: Issue.record("\(token) is \(other), not \(session.status)")
        }
    }
}

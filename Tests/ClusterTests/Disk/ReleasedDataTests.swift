// Opens the data of clusters that a released commit has run and stopped: in place, and from their
// backups.

import Bytes
import ClusterConfig
import ClusterStatus
import Foundation
import HoldfastClient
import HoldfastWire
import TestConditions
import Testing
import Transport

@Suite("Data of released commits", .realTime)
struct ReleasedDataTests {
    /// A released commit, and the cluster that has written its data.
    struct Commit: CustomTestStringConvertible {
        var name: String
        var nodeCount = 3
        var settings: [String] = []

        var testDescription: String { name }
    }

    static let commits = [
        Commit(name: "dde46be"), Commit(name: "e5f5478"),
        Commit(name: "e0f48ce", nodeCount: 4, settings: placed),
        Commit(name: "4c836fb", nodeCount: 4, settings: placed),
        Commit(name: "61faa5b", nodeCount: 4, settings: placed),
        Commit(name: "df66765", nodeCount: 4, settings: placed),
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

    private typealias Release = ReleasedArchive<Expected>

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
        try await body(cluster, Release(commit.name, for: cluster))
    }

    @Test("opens in place, at new addresses", .nodes(4), arguments: commits)
    func inPlace(commit: Commit) async throws {
        try await Self.with(commit) { cluster, release in
            try release.putInPlace()
            try release.start(cluster.names)
            try await cluster.waitUntilReady()
            try await expect(release, in: cluster)
            try await release.waitForLevel(.floor)
            try await finalize(cluster, release)
            try await expect(release, in: cluster)
            try takeSteps(release, "in place", in: cluster)
            try refreshPhones(release, in: cluster)
        }
    }

    /// Raises the level from the floor to the latest, which needs all nodes and can be repeated.
    private func finalize(_ cluster: TestCluster, _ release: Release) async throws {
        #expect(try cluster.terminate("n3") == 0)
        let early = try release.finalize()
        #expect(early.code == 1 && early.text.contains("n3"), "\(early.text)")
        try release.start(["n3"])
        try await cluster.waitUntilReady()
        for _ in 0..<2 {
            let done = try release.finalize()
            #expect(done.code == 0, "\(done.text)")
        }
        try await release.waitForLevel(.latest)
    }

    @Test("is restored from a backup", .nodes(4), arguments: commits)
    func backup(commit: Commit) async throws {
        try await Self.with(commit) { cluster, release in
            try await release.restore(release.directory + "/cluster.backup")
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
        if let only = release.expected.only {
            steps += try #require(only[way])
        } else if way == "restored" {
            // A restore lowers the assurance level of all devices to 1. 0.3.0 kept it.
            for index in steps.indices {
                guard case .fields(var fields) = steps[index].has,
                    case .text("2") = fields["device-aal"]
                else { continue }
                fields["device-aal"] = .text("1")
                steps[index].has = .fields(fields)
            }
        }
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
        let port =
            ["monitor", "operator"].contains(known.role) ? cluster.clusterPort : cluster.port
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

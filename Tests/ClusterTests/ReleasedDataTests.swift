// Opens data that a released commit has stored: in place, and from its backup. The data in
// Tests/ClusterTests/Released was written by the commit after which the file is named.

import ClusterConfig
import ClusterStatus
import Foundation
import HoldfastClient
import HoldfastWire
import Testing
import Transport

@Suite("Data of released commits")
struct ReleasedDataTests {
    private static let commits = ["dde46be", "e5f5478"]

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

        var values: [String: String]
        var sessions: [Session]
        /// Keys that were deleted.
        var gone: [String]
        var policies: [String]
        /// `nil` for the first release.
        var users: [String: User]?
    }

    /// The unpacked files of a commit.
    private struct Release {
        let directory: String
        let expected: Expected
        /// Sets the nodes' clock to a few seconds after the data was written, when no session had
        /// expired yet.
        let environment: [String: String]

        init(_ commit: String, in parent: String) throws {
            let archive = URL(fileURLWithPath: #filePath)
                .appendingPathComponent("../Released/\(commit).tar.gz").standardized.path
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
        _ commit: String,
        _ body: (TestCluster, Release) async throws -> Void
    ) async throws {
        let cluster = try TestCluster(groupCount: 4)
        defer { cluster.remove() }
        let release = try Release(commit, in: cluster.directory)
        try FileManager.default.removeItem(atPath: cluster.keysPath)
        try FileManager.default.copyItem(
            atPath: release.directory + "/keys",
            toPath: cluster.keysPath
        )
        try await body(cluster, release)
    }

    @Test("opens in place, at new addresses", .nodes(3), arguments: commits)
    func inPlace(commit: String) async throws {
        try await Self.with(commit) { cluster, release in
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
            try await expect(release, in: cluster)
            try await finalize(cluster, release)
            try await expect(release, in: cluster)
        }
    }

    /// Raises the cluster level, which stays that of the release until then; this needs all nodes.
    private func finalize(_ cluster: TestCluster, _ release: Release) async throws {
        let options = ["--config", cluster.configurationPath]
        let status = try cluster.holdfast(["upgrade", "status", "--json"] + options)
        let level = release.expected.users == nil ? 1 : 2
        #expect(status.text.contains("\"level\":\(level),\"latest\":3"), "\(status.text)")
        let second = try cluster.holdfast(
            ["users", "password", "shop", "--retain-current"] + options
        )
        #expect(second.code == 1 && second.text.contains("upgrade finalize"), "\(second.text)")
        #expect(try cluster.terminate("n3") == 0)
        let early = try cluster.holdfast(["upgrade", "finalize"] + options)
        #expect(early.code == 1 && early.text.contains("n3"), "\(early.text)")
        try cluster.start("n3", environment: release.environment)
        try await cluster.waitUntilReady()
        for text in ["the cluster is at level 3", "the cluster is at level 3"] {
            let done = try cluster.holdfast(["upgrade", "finalize"] + options)
            #expect(done.code == 0 && done.text.contains(text), "\(done.text)")
        }
    }

    @Test("is restored from a backup", .nodes(3), arguments: commits)
    func backup(commit: String) async throws {
        try await Self.with(commit) { cluster, release in
            for name in cluster.names {
                let file = release.directory + "/cluster.backup"
                let (code, text) = try cluster.restore(name, from: file)
                #expect(code == 0, "\(text)")
                try cluster.start(name, environment: release.environment)
            }
            try await cluster.waitUntilReady()
            try await expect(release, in: cluster)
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
        #expect(items.map { ReplyFields($0).text("name") } == expected.policies)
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

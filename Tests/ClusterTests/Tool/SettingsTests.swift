// `holdfast apply` and `holdfast doctor`, and commands that replace or repeat something.

import ArgumentParser
import ClusterConfig
import Foundation
import Sealing
import TestConditions
import Testing

@testable import holdfast

@Suite("Settings", .realTime, .serialized)
struct SettingsTests {
    private static let file = """
        policies:
          mobile: {preset: Mobile, places: yes, touch: 0}
        apps:
          wiki: {databases: [3]}
          blog: {databases: [4], max-memory: 64MiB}
        users:
          shop: {role: app, app: shop, password-file: password}
          default: {role: check, app: wiki}
        session-keys:
          - {preset: phpredis, database: 3}

        """

    private func write(_ text: String, to path: String) throws {
        try Data(text.utf8).write(to: URL(filePath: path))
    }

    @Test("a file is checked whole, applied once, and printed again")
    func apply() async throws {
        try await TestCluster.with(nodeCount: 1, settings: [Company.timing]) { cluster in
            let (company, path) = (try Company(cluster), cluster.data("settings.yaml"))
            try write(company.passwords["shop"] ?? "", to: cluster.data("password"))
            let (shop, before) = try (company.connect("shop"), company.tool("apply --print"))
            for (right, wrong, line) in [
                ("places", "plases", 2), ("touch: 0", "touch: 9d", 2), ("[3]", "[1]", 4),
                ("64MiB", "", 5),
                (": password", ": absent", 7), ("check", "operator", 8), ("default:", "new:", 8),
                ("  - ", "\t- ", 10),
            ] {
                try write(Self.file.replacing(right, with: wrong), to: path)
                let text = try company.tool("apply \(path)", exits: 78)
                #expect(
                    text.contains(
                        ConfigurationError(file: path, line: line, problem: "").description
                    )
                )
            }
            try write("\u{feff}" + Self.file.replacing("\n", with: "\r\n"), to: path)
            #expect(try company.tool("apply \(path) --dry-run").contains("databases: [3] -> [4]"))
            #expect(try company.tool("apply --print") == before)
            #expect(try company.tool("apply \(path)").contains("kept: user 'blog'"))
            #expect(try company.tool("apply \(path) --json").contains(#""changed":false"#))
            try write(company.tool("apply --print"), to: path)
            #expect(try company.tool("apply \(path)") == "nothing to change\n")
            try company.tool("users password shop --new-password-file \(cluster.data("password"))")
            #expect(try shop.ask("SET sess:secret 1") == ["OK"])

            try write("users: {shop: {role: app}}", to: path)
            #expect(try company.tool("apply \(path)", exits: 78).contains("would lose"))

            let findings = try company.tool("doctor --waive backup", exits: 1)
            #expect(findings.contains("session-keys add --preset connect-redis --database 2"))
            #expect(!findings.contains("systemctl"))
            #expect(
                findings.matches(of: #/\[(\w+)\] /#).map(\.1)
                    == "failures tls sessions rules".split(separator: " ")
            )
        }
    }

    @Test("a replaced policy names what it loses, and a restore takes all its lists")
    func surprises() async throws {
        try await TestCluster.with(nodeCount: 1, settings: [Company.timing]) { cluster in
            func tool(_ line: String) throws -> String {
                try cluster.holdfast(
                    line.split(separator: " ").map(String.init) + [
                        "--config", cluster.configurationPath,
                    ]
                ).text
            }
            _ = try tool("policy set mobile --preset mobile")
            #expect(
                try tool("policy set mobile --places --replace").contains(
                    "grace: 30 seconds -> (not set)"
                )
            )
            let (first, second) = (cluster.data("first"), cluster.data("second"))
            try write("lost 1", to: first)
            try write("# nothing", to: second)
            #expect(
                try tool(
                    "restore backup --node n1 --data new --revoked \(first) --revoked \(second)"
                )
                .contains("line 1 says")
            )
        }
    }

    @Test("a change says what it ends, and brings no replaced password back")
    func harm() async throws {
        try await TestCluster.with(nodeCount: 1, settings: [Company.timing]) { cluster in
            let (company, path) = (try Company(cluster), cluster.data("settings.yaml"))
            let shop = try company.connect("shop")
            for name in ["alice", "bob"] { _ = try shop.ask("SESSION CREATE \(name)") }
            try write("policies: {default: {ttl: 1h}}", to: path)
            #expect(
                try company.tool("apply \(path) --dry-run").contains("about 0 of its 2 sessions")
            )

            try write("users: {shop: {role: app, app: shop, password-file: password}}", to: path)
            // A generated password, and a chosen one.
            for password in [company.passwords["shop"] ?? "", "a password that leaks"] {
                try write(password, to: cluster.data("password"))
                try company.tool("apply \(path)")
                try company.tool("users password shop")
                #expect(try company.tool("apply \(path)", exits: 78).contains("was replaced"))
            }
            let back = "users password shop --new-password-file \(cluster.data("password"))"
            #expect(try company.tool(back).contains("was replaced"))
            #expect(try company.tool("apply \(path)").contains("nothing to change"))

            let rules = try company.tool("session-keys add --preset rails --preset gitea")
            #expect(rules.contains("\n2:: ") && rules.contains("\ngitea: "))
        }
    }

    @Test("several policies are applied in one run, although each needs a sweep")
    func sweeps() async throws {
        try await TestCluster.with(nodeCount: 1, settings: [Company.timing]) { cluster in
            let (company, path) = (try Company(cluster), cluster.data("settings.yaml"))
            let shop = try company.connect("shop")
            // Only the group of this database is slow.
            for batch in 0..<20 {
                _ = try shop.ask(
                    "MSET " + (0..<1_000).map { "\(batch):\($0) a" }.joined(separator: " ")
                )
            }
            try write("policies: {a: {idle: 1h}, b: {idle: 1h}, c: {idle: 1h}}", to: path)
            #expect(try company.tool("apply \(path)").hasSuffix("done\n"))
        }
    }

    @Test("the doctor finds unexplained keys, and a file that would fail the next start")
    func unexplained() async throws {
        try await TestCluster.with(nodeCount: 1, settings: [Company.timing]) { cluster in
            let company = try Company(cluster)
            let shop = try company.connect("shop")
            for number in 0..<12 {
                for command in [
                    "SETEX v2:\(UUID()) 3600 alice", "INCR hits:\(number)",
                    "SET job:\(number) a EX 200",
                ] {
                    _ = try shop.ask(command)
                }
            }
            let findings = try company.tool("doctor", exits: 1)
            #expect(
                findings.matches(of: /\d+ keys that begin with \S+/).map(\.0) == [
                    "12 keys that begin with v2:,"
                ]
            )
            #expect(!findings.contains("[setup]"))

            let copy = cluster.configurationPath + ".moved"
            try FileManager.default.moveItem(atPath: cluster.configurationPath, toPath: copy)
            let edited = try String(contentsOfFile: copy, encoding: .utf8)
                .replacing(/cluster-id: .*/, with: "cluster-id: \(UUID())")
            try write(edited + "\nsentinel-name: other", to: cluster.configurationPath)
            let later = try cluster.holdfast(["doctor", "--other-keys", "v2:", "--config", copy])
                .text
            #expect(
                later.contains("[setup] n1: the node would not start again")
                    && !later.contains("[sessions]")
            )
            #expect(later.contains("was not read again: send SIGHUP (settings: sentinel-name)"))
        }
    }

    @Test("only a repeated option that takes one value gets a warning")
    func repeatedOptions() {
        let words = "--node a --node=b --revoked a --revoked b --json --json --data a -- --data b"
            .split(separator: " ").map(String.init)
        #expect(RestoreCommand.overriddenOptions(in: words) == ["--node"])
        #expect(Doctor.overriddenOptions(in: words).isEmpty)
    }

    @Test("a report leaves out what a keys command has printed")
    func commandOutput() {
        let error = KeySourceError.tooMuchOutput(
            command: "vault",
            errorOutput: "\u{301}+ login secret"
        )
        let text = KeySourceError.withoutOutput("no keys: \(error)")
        #expect(text.contains("vault") && !text.contains("secret"))
    }
}

import Foundation
import RaftCore
import Sealing
import Testing

@testable import ClusterConfig

private let good = """
    cluster-id: 7d3a5c52-93d1-4f0e-9b7e-52d0c1a4a003
    groups: 8
    reactors: 2
    timing:
      tick: 20ms
      heartbeat: 40ms
      election: 1s
    limits:
      value-bytes: 64KiB
    at-rest:
      keys-file: keys
    nodes:
      - name: n2
        id: 2
        host: 127.0.0.1
        cluster-port: 7102
        standalone-port: 7202
        peer-port: 7302
        data: /var/lib/holdfast
      - name: n1
        id: 1
        host: 127.0.0.1
        cluster-port: 7101
        standalone-port: 7201
        peer-port: 7301
    """

/// The message for `good` with one text replaced by another.
private func errorText(_ old: String, _ new: String) -> String? {
    guard let range = good.firstRange(of: old) else { return "the test replaces nothing" }
    var text = good
    text.replaceSubrange(range, with: new)
    do {
        _ = try ClusterConfiguration(yaml: text, file: "c.yaml")
        return nil
    } catch {
        return error.description
    }
}

@Suite("Configuration files")
struct ConfigurationTests {
    @Test("'trusted-proxies' may be an empty list, and its error shows an address")
    func trustedProxies() {
        #expect(errorText("groups: 8", "groups: 8\ngateway: {trusted-proxies: []}") == nil)
        let text = errorText("groups: 8", "groups: 8\ngateway: {trusted-proxies: 10.0.0.1}")
        #expect(text?.hasSuffix("such as '[10.0.0.5]'") == true, "\(text ?? "")")
    }

    @Test("the public routes need a URL that fits into headers")
    func publicURL() {
        func problem(_ text: String) -> String {
            errorText("groups: 8", "groups: 8\ngateway: {\(text)}") ?? "none"
        }
        #expect(problem("oauth: on, public-url: 'HTTPS://[::1]:8443/api/'") == "none")
        #expect(problem("oauth: False") == "none" && problem("oauth: true") == problem("oauth: on"))
        #expect(problem("bound-cookies: on").contains("needs gateway.public-url"))
        for url in ["a.example", "ftp://a", "https://", "https://u@a", "https://a/;b", "https://ä"]
        {
            #expect(problem("public-url: '\(url)'").contains("must be a URL"))
        }
    }

    @Test("attributes with which browsers would drop or misplace the cookie are refused")
    func cookieAttributes() {
        func problem(_ cookie: String, _ attributes: String) -> String {
            let gateway = "gateway: {cookie: \(cookie), cookie-attributes: \"\(attributes)\"}"
            return errorText("groups: 8", "groups: 8\n" + gateway) ?? "none"
        }
        #expect(problem("id", "Domain=example.com; path=/app") == "none")
        #expect(problem("__Host-id", "Path=/; Secure; SameSite=Strict") == "none")
        #expect(problem("id", "Domain=example.com").contains("Path"))
        #expect(problem("__Host-id", "Domain=example.com; Path=/; Secure").contains("no Domain"))
        #expect(problem("__Secure-id", "Path=/").contains("'Secure'"))
        #expect(problem("id", "Path=/\\r\\nX: y") != "none")
    }

    @Test(
        "null is no text",
        arguments: ["null", "Null", "NULL", "~", "", "!!null ''", "!!null x", "&anchor ~"]
    )
    func null(word: String) throws {
        let unset = good + "\n    data: \(word)\n    listen: \(word)\ndisk: \(word)\n"
        let gateway = "gateway:\n  cookie: \(word)\n  trusted-proxies: \(word)"
        #expect(
            try ClusterConfiguration(yaml: unset + gateway, file: "c.yaml")
                == ClusterConfiguration(yaml: good, file: "c.yaml")
        )
        for (old, new, problem) in [
            ("name: n2", "name: \(word)", "c.yaml:13: 'nodes[0].name' needs a value"),
            ("keys-file: keys", "keys-file: \(word)", "names no keys"),
            ("keys-file: keys", "keys-command:\n  - cat\n  - \(word)", "an item without a value"),
            ("groups: 8", "transport: \(word)", "c.yaml:2: 'transport' has no value"),
            ("groups: 8", "grups: \(word)", "did you mean 'groups'"),
        ] {
            #expect(errorText(old, new)?.contains(problem) == true, "\(new)")
        }
    }

    @Test("null in quotes is text", arguments: ["'null'", "\"null\"", "!!str null"])
    func quotedNull(word: String) throws {
        let yaml = good + "\ngateway: {cookie: \(word) }"
        #expect(try ClusterConfiguration(yaml: yaml, file: "c.yaml").gateway.cookie == "null")
    }

    @Test("'authority-id' is a cluster's id, by default the own")
    func authority() throws {
        let plain = try ClusterConfiguration(yaml: good, file: "c.yaml")
        #expect(plain.authority == plain.cluster)
        let yaml = good + "\nauthority-id: 00000000-0000-0000-0000-00000000002a"
        let restored = try ClusterConfiguration(yaml: yaml, file: "c.yaml")
        #expect(restored.authority.low == 42 && restored.cluster == plain.cluster)
        #expect(restored.differences(from: plain, for: "n1") == ["authority-id"])
        #expect(
            errorText("groups: 8", "authority-id: old")?.contains("'authority-id' must") == true
        )
    }

    @Test("an id can stand in a file beside the configuration")
    func idInFile() throws {
        let folder = FileManager.default.temporaryDirectory.appending(path: "id-\(UUID())")
        try FileManager.default.createDirectory(at: folder, withIntermediateDirectories: true)
        defer { try? FileManager.default.removeItem(at: folder) }
        func authority(_ lines: String, id: String) -> String {
            do {
                try Data(id.utf8).write(to: folder.appending(path: "id"))
                let file = folder.appending(path: "c.yaml").path
                let parsed = try ClusterConfiguration(yaml: good + "\n" + lines, file: file)
                return "\(parsed.authority.low)"
            } catch {
                return "\(error)"
            }
        }
        let id = "00000000-0000-0000-0000-00000000002a"
        #expect(authority("authority-id-file: id", id: "\u{feff}\(id)\r\n") == "42")
        #expect(authority("authority-id-file: id", id: "").contains("must name a file with 32"))
        #expect(authority("authority-id-file: absent", id: id).contains("cannot be read"))
        #expect(authority("cluster-id-file: id", id: id).contains("cannot be used with"))
    }

    @Test("'transport.names' are names and addresses that a certificate can contain")
    func certificateNames() throws {
        let names = "[LB.example.com., '*.a.test', holdfast.internal, 10.0.0.5, '[::2]']"
        let yaml = good + "\ntransport: {names: \(names)}"
        #expect(
            try ClusterConfiguration(yaml: yaml, file: "c.yaml").transport?.names
                == ["lb.example.com", "*.a.test", "holdfast.internal", "10.0.0.5", "::2"]
        )
        for name in [
            "lb:7401", "https://lb", "a b", "a..b", "*", "*.com", "a.*.com", "10.0.0.256",
            "0.0.0.0",
            "b\u{fc}ro", "\u{212a}", ".", "node-2.x.Holdfast.internal.", "10.0.0.0/8",
        ] {
            let text = errorText("groups: 8", "transport: {names: ['\(name)']}")
            #expect(text?.hasPrefix("c.yaml:2: 'transport.names' must") == true, "\(name)")
        }
        let both = "transport: {names: [lb], certificate: a, private-key: b}"
        #expect(errorText("groups: 8", both)?.contains("cannot be combined") == true)
    }

    @Test("paths and contacts are split at bytes, also beside characters that combine")
    func combiningCharacters() throws {
        let yaml = good.replacing("keys-file: keys", with: "keys-file: /\u{301}keys")
            .replacing("name: n1", with: "name: n\u{600}")
        let configuration = try ClusterConfiguration(yaml: yaml, file: "etc/c.yaml")
        #expect(configuration.atRest.source == .file("/\u{301}keys"))
        let relative = try ClusterConfiguration(yaml: good, file: "etc/\u{301}c.yaml")
        #expect(relative.atRest.source == .file("etc/keys"))
        let node = configuration.nodes[0]
        #expect(NodeConfiguration(node.id, contact: node.contact.utf8) == node)
    }

    @Test("docs/reference/configuration.md has every setting, with its default")
    func documented() throws {
        let root = URL(fileURLWithPath: #filePath).appendingPathComponent("../../..").standardized
        func text(_ path: String) throws -> String {
            try String(contentsOf: root.appendingPathComponent(path), encoding: .utf8)
        }
        let parts = try text("docs/reference/configuration.md").components(separatedBy: "```")
        let block = try #require(parts.first { $0.hasPrefix("yaml") }).dropFirst(4)
        let least = block.components(separatedBy: "\n\n").filter { part in
            ["cluster-id", "at-rest", "nodes"].contains { "\n\(part)".contains("\n\($0):") }
        }
        #expect(
            try ClusterConfiguration(yaml: String(block), file: "all")
                == ClusterConfiguration(yaml: least.joined(separator: "\n"), file: "all")
        )
        let parser = try text("Sources/Shared/ClusterConfig/ConfigurationParser.swift")
        // All keys that are read; keys that occur only in errors are not found.
        let names = parser.matches(of: /try [a-z]+\.[a-zA-Z]+\(\s*"([a-z-]+)"/).map(\.output.1)
        #expect(names.count >= 35)
        let documented = Set(block.matches(of: /(?:^|[\s#])([a-z-]+):/).map(\.output.1))
        #expect(Set(names).subtracting(documented) == [])
    }

    @Test("differences are named by their keys, and every setting can differ")
    func differences() throws {
        func configuration(_ edits: [(String, String)]) throws -> ClusterConfiguration {
            let yaml = edits.reduce(good) { $0.replacing($1.0, with: $1.1) }
            return try ClusterConfiguration(yaml: yaml, file: "c.yaml")
        }
        let old = try configuration([])
        let new = try configuration([
            ("20ms", "10ms"), ("64KiB", "65536"), ("7302", "7303"), ("/var/lib", "/srv"),
            ("reactors: 2", "log-level: debug\nreads: lease\ntransport: {}\ngateway: {wait: 1s}"),
            ("id: 1\n", "id: 1\n    join: true\n"),
        ])
        #expect(
            new.differences(from: old, for: "n1") == [
                "gateway.wait", "log-level", "nodes[n2].peer-port", "reactors", "reads",
                "timing.tick", "transport",
            ]
        )
        #expect(new.differences(from: old, for: "n2").contains("nodes[n2].data"))
        let renamed = try configuration([("name: n2", "name: n3")])
        #expect(renamed.differences(from: old, for: "n1") == ["nodes[n2]", "nodes[n3]"])

        let path = URL(fileURLWithPath: #filePath)
            .appendingPathComponent("../../../Sources/Shared/ClusterConfig")
            .appendingPathComponent("ConfigurationParser.swift")
        let parser = try String(contentsOf: path.standardized, encoding: .utf8)
        let read = parser.matches(of: /try [a-z]+\.[a-zA-Z]+\(\s*"([a-z-]+)"/).map(\.output.1)
        let compared = new.settings(for: "n1").keys.flatMap { $0.split(separator: ".") }
        // `join` matters only for a new directory.
        #expect(Set(read).subtracting(compared) == ["nodes", "name", "join"])
    }

    @Test("'skip-commands' takes only items as a node logs them, each once")
    func skippedCommands() {
        let item = "7-12-3-0-0000beef"
        #expect(errorText("groups: 8", "groups: 8\nskip-commands: [\(item)]") == nil)
        for wrong in [
            "12", "8-12-3-0-0000beef", "7-12-3--1-0000beef", "7-12-3-0-beef", "\(item), \(item)",
        ] {
            let text = errorText("groups: 8", "groups: 8\nskip-commands: [\(wrong)]")
            #expect(text?.contains("from a node's log") == true, "\(wrong)")
        }
    }

    @Test("'replicas' needs an odd number, explicit groups and enough nodes")
    func replicas() {
        #expect(
            errorText("groups: 8", "groups: 8\nreplicas: 4")?.contains("must be 3 or 5") == true
        )
        #expect(errorText("groups: 8", "replicas: 3")?.contains("needs 'groups'") == true)
        #expect(
            errorText("groups: 8", "groups: 8\nreplicas: 3")?.contains("need 3 nodes, not 2")
                == true
        )
    }

    @Test("a complete file is read, with its nodes sorted by id")
    func whole() throws {
        let configuration = try ClusterConfiguration(yaml: good, file: "c.yaml")
        #expect(
            configuration.cluster
                == ClusterID(high: 0x7d3a_5c52_93d1_4f0e, low: 0x9b7e_52d0_c1a4_a003)
        )
        #expect(configuration.groupCount == 8)
        #expect(configuration.reactors == 2)
        #expect(configuration.nodes.map(\.name) == ["n1", "n2"])
        #expect(configuration.timing.electionTicks == 50)
        #expect(configuration.timing.heartbeatTicks == 2)
        #expect(configuration.limits.valueBytesMax == 65_536)
        #expect(configuration.node(named: "n2")?.dataDirectory == "/var/lib/holdfast")
        #expect(configuration.node(NodeID(1))?.peerPort == 7301)
    }

    @Test(
        "each error is reported with its line and the valid values",
        arguments: [
            (
                "groups: 8", "groups: 0",
                "c.yaml:2: 'groups' must be a whole number from 1 to 1024, not '0'"
            ),
            (
                "groups: 8", "groups: many",
                "c.yaml:2: 'groups' must be a whole number from 1 to 1024, not 'many'"
            ),
            (
                "groups: 8", "group: 8",
                "c.yaml:2: 'group' is not known; did you mean 'groups'?"
            ),
            (
                "groups: 8", "shards: 8",
                "c.yaml:2: 'shards' is not known; allowed here: at-rest, authority-id, "
                    + "authority-id-file, cluster-id, cluster-id-file, "
                    + "database-0, disk, gateway, groups, limits, listed-scripts, log-level, "
                    + "max-clock-drift, nodes, reactors, "
                    + "reads, replicas, scripts, sentinel-name, skip-commands, snapshot, timing, "
                    + "transport"
            ),
            (
                "cluster-id", "cluster_id",
                "c.yaml:1: 'cluster_id' is not known; did you mean 'cluster-id'?"
            ),
            ("at-rest", "atrest", "c.yaml:10: 'atrest' is not known; did you mean 'at-rest'?"),
            ("nodes:", "node:", "c.yaml:12: 'node' is not known; did you mean 'nodes'?"),
            (
                "    id: 2", "    ID: 2",
                "c.yaml:14: 'nodes[0].ID' is not known; did you mean 'id'?"
            ),
            (
                "host: 127.0.0.1", "hots: 127.0.0.1",
                "c.yaml:15: 'nodes[0].hots' is not known; did you mean 'host'?"
            ),
            (
                "host: 127.0.0.1", "host: 127.0.0.1:7101",
                "c.yaml:15: 'nodes[0].host' must not include a port, unlike "
                    + "'127.0.0.1:7101': the ports have their own settings"
            ),
            (
                "host: 127.0.0.1", "host: redis://n1",
                "c.yaml:15: 'nodes[0].host' must be only a name or an address, not 'redis://n1'"
            ),
            (
                "tick: 20ms", "tick: 20",
                "c.yaml:5: 'timing.tick' needs units, the largest first, as in '50ms', '5s' or "
                    + "'1m30s'"
            ),
            (
                "tick: 20ms", "tock: 20ms",
                "c.yaml:5: 'timing.tock' is not known; did you mean 'tick'?"
            ),
            (
                "election: 1s", "election: 50ms",
                "c.yaml:7: 'timing.election' must be at least three times 'timing.heartbeat'"
            ),
            (
                "heartbeat: 40ms", "heartbeat: 10ms",
                "c.yaml:6: 'timing.heartbeat' must not be shorter than 'timing.tick'"
            ),
            (
                "64KiB", "9999999MiB",
                "c.yaml:9: 'limits.value-bytes' must be from 1KiB to 4MiB, and '9999999MiB' is "
                    + "10485758951424 bytes"
            ),
            (
                "value-bytes: 64KiB", "max-memory: 128",
                "c.yaml:9: 'limits.max-memory' must be from 1MiB to 1024TiB, and '128' is 128 "
                    + "bytes: add a unit, such as MiB"
            ),
            (
                "groups: 8", "disk: {ballast: 64}",
                "c.yaml:2: 'disk.ballast' must be 0, or from 64KiB to 1TiB, and '64' is 64 "
                    + "bytes: add a unit, such as MiB"
            ),
            ("id: 1\n", "id: 2\n", "c.yaml:21: 'nodes[1].id' 2 is used by two nodes"),
            ("name: n1", "name: n2", "c.yaml:20: 'nodes[1].name' 'n2' is used by two nodes"),
            (
                "peer-port: 7301", "peer-port: 7102",
                "c.yaml:25: 'nodes[1].peer-port' 127.0.0.1:7102 is also n2 cluster-port"
            ),
            (
                "peer-port: 7301", "peer-port: 70000",
                "c.yaml:25: 'nodes[1].peer-port' must be a whole number from 1 to "
                    + "65535, not '70000'"
            ),
            (
                "7d3a5c52-", "7d3a5c5-",
                "c.yaml:1: 'cluster-id' must be 32 hexadecimal digits (hyphens allowed)"
            ),
            ("reactors: 2", "groups: 2", "c.yaml:2: 'groups' appears here more than once"),
            (
                "host: 127.0.0.1", "host: [1]",
                "c.yaml:15: 'nodes[0].host' must be a non-empty string"
            ),
            (
                "host: 127.0.0.1", "host: my host",
                "c.yaml:15: 'nodes[0].host' must be one word of at most 255 bytes"
            ),
            (
                "groups: 8", "groups: 8\nreads: stale",
                "c.yaml:3: 'reads' must be 'quorum' or 'lease', not 'stale'"
            ),
            (
                "groups: 8", "max-clock-drift: 1%",
                "c.yaml:2: 'max-clock-drift' can only be used with 'reads: lease'"
            ),
            (
                "groups: 8", "reads: lease\nmax-clock-drift: 0.05%",
                "c.yaml:3: 'max-clock-drift' must be a percentage from 0.1% to 20.0%, such as '1%'"
                    + " or '0.5%'"
            ),
            (
                "groups: 8", "reads: lease\nmax-clock-drift: 21%",
                "c.yaml:3: 'max-clock-drift' must be a percentage from 0.1% to 20.0%, such as '1%'"
                    + " or '0.5%'"
            ),
            (
                "groups: 8", "snapshot: {entries: 9}",
                "c.yaml:2: 'snapshot.entries' must be a whole number from 10 to 1000000000, not "
                    + "'9'"
            ),
            (
                "groups: 8", "disk: {low: 64MiB, reserve: 64MiB}",
                "c.yaml:2: 'disk.reserve' must be less than 'disk.low'"
            ),
            (
                "groups: 8", "disk: {high: 1MiB}",
                "c.yaml:2: 'disk.high' is not known; allowed here: ballast, low, reserve"
            ),
            (
                "groups: 8", "snapshot: {every: 9}",
                "c.yaml:2: 'snapshot.every' is not known; allowed here: bytes, entries, interval, "
                    + "trailing"
            ),
            (
                "groups: 8", "transport: {peers: on}",
                "c.yaml:2: 'transport.peers' must be 'plain', 'both' or 'tls', not 'on'"
            ),
            (
                "groups: 8", "transport: {certificate: a.pem}",
                "c.yaml:2: 'transport.certificate' needs 'transport.private-key'"
            ),
            (
                "tick: 20ms", "disk-stop: 3s",
                "c.yaml:5: 'timing.disk-stop' must be longer than 'timing.disk-stall'"
            ),
            (
                "tick: 20ms", "disk-stall: 50ms",
                "c.yaml:5: 'timing.disk-stall' must be from 100ms to 600000ms"
            ),
        ]
    )
    func mistakes(old: String, new: String, message: String) {
        #expect(errorText(old, new) == message)
    }

    private func configuration(adding text: String) throws -> ClusterConfiguration {
        try ClusterConfiguration(yaml: good + "\n" + text, file: "c.yaml")
    }

    @Test("reads use a quorum by default, and a lease assumes 11 percent of clock drift")
    func reads() throws {
        #expect(try configuration(adding: "").reads == .quorum)
        #expect(try configuration(adding: "reads: quorum").reads == .quorum)
        #expect(
            try configuration(adding: "reads: lease").reads == .lease(maxClockDriftPermille: 110)
        )
        for (text, permille) in [("0.1%", 1), ("2%", 20), ("2.5%", 25), ("20.0%", 200)] {
            let lease = "reads: lease\nmax-clock-drift: \(text)"
            #expect(
                try configuration(adding: lease).reads == .lease(maxClockDriftPermille: permille)
            )
        }
        for text in ["1", "%", "1.25%", "-1%", "-0.5%", ".%", "1.%", "1.-%", "a%"] {
            #expect(throws: ConfigurationError.self, "\(text)") {
                try configuration(adding: "reads: lease\nmax-clock-drift: \(text)")
            }
        }
    }

    @Test("the settings for snapshots and disk timeouts have defaults and can be set")
    func snapshots() throws {
        let usual = try configuration(adding: "")
        #expect(usual.snapshot.entries == 100_000)
        #expect(usual.snapshot.bytes == 64 << 20)
        #expect(usual.snapshot.trailing == 4_096)
        #expect(usual.timing.diskStallTicks == 150)
        #expect(usual.timing.diskStopTicks == 1_500)
        let own = try configuration(adding: "snapshot: {entries: 50, bytes: 8MiB, trailing: 0}")
        #expect(own.snapshot.entries == 50)
        #expect(own.snapshot.bytes == 8 << 20)
        #expect(own.snapshot.trailing == 0)
    }

    @Test("the required free disk space has defaults and can be set")
    func space() throws {
        let usual = try configuration(adding: "").space
        #expect(usual == FreeSpaceThresholds(low: 256 << 20, reserve: 32 << 20, ballast: 64 << 20))
        // The default reserve is at most half of 'low'.
        let small = try configuration(adding: "disk: {low: 8MiB, ballast: 0}").space
        #expect(small == FreeSpaceThresholds(low: 8 << 20, reserve: 4 << 20, ballast: 0))
        let own = try configuration(adding: "disk: {low: 8MiB, reserve: 64KiB, ballast: 1MiB}")
        #expect(own.space == FreeSpaceThresholds(low: 8 << 20, reserve: 64 << 10, ballast: 1 << 20))
    }

    @Test("a configuration saved by Windows is read the same way")
    func savedAgain() throws {
        let path = NSTemporaryDirectory() + "holdfast-configuration-\(UUID().uuidString)"
        defer { unlink(path) }
        let saved = good.replacing("\n", with: " \r\n")
        for (encoding, mark) in [(.utf8, "\u{feff}"), (.utf16, "")] as [(String.Encoding, String)] {
            try (mark + saved).write(toFile: path, atomically: false, encoding: encoding)
            #expect(try ClusterConfiguration(path: path).nodes.count == 2)
        }
        try "groups: \u{e9}".write(toFile: path, atomically: false, encoding: .isoLatin1)
        let error = #expect(throws: ConfigurationError.self) {
            try ClusterConfiguration(path: path)
        }
        #expect(
            error?.problem == "cannot be read: it is not UTF-8 text. Save it as UTF-8"
        )
    }

    @Test("a host can be in brackets, and can differ from the address that the node listens on")
    func hosts() throws {
        func node(_ lines: String) throws -> NodeConfiguration {
            let text = good.replacing("host: 127.0.0.1", with: lines, maxReplacements: 1)
            return try #require(try ClusterConfiguration(yaml: text, file: "c").node(NodeID(2)))
        }
        for host in ["'[::1]'", "'::1'"] { #expect(try node("host: \(host)").host == "::1") }
        #expect(try node("host: fe80::1%eth0").host == "fe80::1%eth0")
        #expect(try node("host: n2").listen == nil)
        let apart = try node("host: n2.example.com\n    listen: 0.0.0.0")
        #expect((apart.host, apart.listen) == ("n2.example.com", "0.0.0.0"))
        #expect(["0.0.0.0", "::", "0:0::0"].allSatisfy(HostName.isWildcard))
        #expect(!["127.0.0.1", "::1", "n0"].contains(where: HostName.isWildcard))
    }

    @Test("encryption at rest is read, and invalid settings are reported")
    func atRest() throws {
        func atRest(_ text: String, _ file: String = "c.yaml") throws -> AtRest {
            try ClusterConfiguration(
                yaml: good.replacing("keys-file: keys", with: text),
                file: file
            ).atRest
        }
        #expect(try atRest("keys-file: k") == AtRest(source: .file("k"), seals: true))
        #expect(try atRest("keys-file: k", "/a/c.yaml").source == .file("/a/k"))
        #expect(try atRest("keys-file: /b/k", "/a/c.yaml").source == .file("/b/k"))
        #expect(
            try atRest("keys-command: [vault, 'read it', '']").source
                == .command(["vault", "read it", ""])
        )
        #expect(try atRest("encryption: off") == AtRest(source: nil, seals: false))
        #expect(try atRest("{encryption: off, keys-file: k}").seals == false)
        #expect(
            errorText("keys-file: keys", "encryption: on")?.contains("names no keys") == true
        )
        #expect(
            errorText("at-rest:\n  keys-file: keys\n", "")?
                .hasPrefix("c.yaml:1: 'at-rest' is missing. Set 'keys-file' under 'at-rest'")
                == true
        )
        #expect(
            errorText("keys-file: keys", "{keys-file: k, keys-command: [a]}")?
                .contains("cannot be combined") == true
        )
        for words in ["keys-command: vault", "keys-command: []", "keys-command: [[a]]"] {
            #expect(errorText("keys-file: keys", words)?.contains("must be a list") == true)
        }
        #expect(errorText("keys-file: keys", "encryption: maybe")?.contains("'on' or") == true)
    }

    @Test("votes are withheld for the election timeout, in nanoseconds")
    func votesWithheldFor() throws {
        #expect(try configuration(adding: "").timing.votesWithheldFor == 1_000_000_000)
    }

    @Test("files that are not YAML, empty or without nodes are reported")
    func unreadable() {
        #expect(errorText(good, "") == "c.yaml: is empty")
        #expect(errorText(good, "- a\n- b") == "c.yaml:1: the file must hold keys and values")
        #expect(errorText("groups: 8", "groups:\u{a0}8")?.contains("space in line 2") == true)
        #expect(errorText(good, "a: [")?.hasPrefix("c.yaml:") == true)
        let alone = """
            cluster-id: 7d3a5c52-93d1-4f0e-9b7e-52d0c1a4a003
            at-rest: {encryption: off}
            """
        #expect(
            errorText(good, alone) == "c.yaml:1: 'nodes' must be a list with an item for each node"
        )
    }

}

@Test("limits that are appended to a file add to its own, and replace them")
func appendedLimits() throws {
    let more = "\nlimits: {max-memory: 1GiB, clients: 7}\nlimits: {max-memory: 2GiB}\n"
    let limits = try ClusterConfiguration(yaml: good + more, file: "c.yaml").limits
    #expect(limits.memoryBytesMax == 2 << 30)
    #expect(limits.clientsMax == 7)
}

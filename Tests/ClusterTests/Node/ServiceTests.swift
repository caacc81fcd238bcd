// A node as a supervisor runs it: always with the same command line, with notifications for
// systemd, and as a user of its own.

import ClusterConfig
import ClusterStatus
import Foundation
import TestConditions
import TestKit
import Testing

@Suite("A node as a service", .realTime)
struct ServiceTests {
    private func check(_ name: String, _ cluster: TestCluster) throws -> (code: Int32, text: String)
    {
        try cluster.holdfast(["--check"] + cluster.arguments(name), program: "holdfastd")
    }

    @Test("is ready without its peers, is checked while it runs, and drains", .nodes(3))
    func life() async throws {
        let cluster = try TestCluster(groupCount: 2, settings: ["timing: {drain: 600s}"])
        defer { cluster.remove() }
        let script = "test -z \"$NOTIFY_SOCKET$WATCHDOG_USEC\" && cat \(cluster.keysPath)"
        try cluster.reconfigure("keys-file: keys", "keys-command: [sh, -c, '\(script)']")
        let new = try check("n1", cluster)
        #expect(new.code == 0 && new.text.contains("holds no data"), "\(new.text)")
        #expect(!FileManager.default.fileExists(atPath: cluster.data("n1")))

        let socket = NotifySocket(isAbstract: true)
        let listener = Listener(socket)
        try cluster.start(
            "n1",
            environment: ["NOTIFY_SOCKET": socket.name, "WATCHDOG_USEC": "4000000"]
        )
        try await listener.expect("READY=1\nSTATUS=the new cluster waits for n2, n3", cluster)
        #expect(listener.messages.first?.hasPrefix("EXTEND_TIMEOUT_USEC=") == true)
        try await listener.expect("WATCHDOG=1", cluster)
        let running = try check("n1", cluster)
        #expect(running.code == 0 && running.text.contains("is running"), "\(running.text)")
        for name in ["n2", "n3"] { try cluster.start(name) }
        try await listener.expect("STATUS=serving as n1", cluster)
        try await cluster.waitUntilReady()
        try cluster.signal("n1", SIGHUP)
        try await listener.expect("RELOADING=1\nMONOTONIC_USEC=", cluster)
        try await listener.expect("READY=1", cluster)

        try cluster.signal("n1", SIGTERM)
        try await listener.expect("STOPPING=1\nEXTEND_TIMEOUT_USEC=643000000", cluster)
        #expect(try HttpTests.get("/readyz", cluster).status == 503)
        try await cluster.waitUntilWritable(at: "n1")
        let options = ["--config", cluster.configurationPath]
        #expect(try cluster.holdfast(["ready"] + options).text.contains("n1 is stopping"))
        #expect(try cluster.holdfast(["can-stop", "n2"] + options).code == 1)
        #expect(try cluster.ended("n1") == nil)
    }

    @Test("a node that has waited for a yes counts as stopping, until it withdraws")
    func oneAtATime() async throws {
        try await TestCluster.with(groupCount: 2) { cluster in
            func canStop(_ words: String...) throws -> (code: Int32, text: String) {
                try cluster.holdfast(["can-stop", "--config", cluster.configurationPath] + words)
            }
            #expect(try canStop("n1", "--wait", "60").code == 0)
            let second = try canStop("n2", "--wait", "1")
            #expect(second.code == 75 && second.text.contains("n1 is down, stopping"), "\(second)")
            let first = try RawClient(port: cluster.clusterPort(of: "n1"))
            #expect(try first.ask("HOLDFAST STAYING") == ["OK"])
            #expect(try canStop("n2", "--wait", "60").code == 0)
        }
    }

    @Test("applies settings on SIGHUP, names the others, and survives a wrong file", .nodes(1))
    func reload() async throws {
        let settings = "limits: {value-bytes: 1KiB}"
        let cluster = try TestCluster(nodeCount: 1, groupCount: 2, settings: [settings])
        defer { cluster.remove() }
        let node = NodeProcess()
        defer { node.end(by: SIGKILL) }
        try node.start(Array(cluster.arguments("n1").dropLast(2)), log: cluster.log("n1"))
        try await cluster.waitUntilReady()
        try await cluster.waitUntilWritable(at: "n1")
        func reload(_ old: String, _ new: String, until metric: String) async throws {
            try cluster.reconfigure(old, new)
            node.signal(SIGHUP)
            try await cluster.wait(or: "no \(metric)") {
                try HttpTests.get("/metrics", cluster).text.contains(
                    "\nholdfast_config_\(metric)\n"
                )
            }
        }
        func gateway() throws -> String {
            try HttpTests.get("/auth/nginx", cluster, headers: ["Cookie: sid=1; sid=2"]).text
        }
        let open = try RawClient(port: cluster.port(of: "n1"))
        let value = String(repeating: "x", count: 8_000)
        #expect(open.set("a", to: value)?.hasPrefix("-ERR") == true)
        #expect(try gateway().contains("no session"))

        // A new node needs no restart.
        let ports = "cluster-port: 1, standalone-port: 2, peer-port: 3"
        try cluster.reconfigure(
            "nodes:\n",
            "nodes:\n  - {name: n9, id: 9, host: 127.0.0.1, \(ports), join: true}\n"
        )
        let changed = "limits: {value-bytes: 8KiB}\ngateway: {cookie: sid}\ntiming: {tick: 40ms}"
        try await reload(settings, changed, until: "pending_settings 1")
        try await cluster.wait { open.set("a", to: value) == "+OK" }
        #expect(try gateway().contains("several sessions"))
        try await cluster.wait(for: "applied=gateway.cookie,limits.value-bytes ", from: "n1")
        try await cluster.wait(for: "settings=timing.tick ", from: "n1")

        try await reload("8KiB}", "1KiB, client: 5}", until: "last_reload_successful 0")
        try await cluster.wait(for: "cluster.yaml:7: 'limits.client' is not known", from: "n1")
        try await cluster.wait {
            try cluster.words("n1").components(separatedBy: "keys have not changed").count == 3
        }
        #expect(open.set("a", to: value) == "+OK")

        try await reload(
            "client: 5}",
            "clients: 1}\nlog-level: error",
            until: "last_reload_successful 1"
        )
        try await cluster.wait { open.set("a", to: value)?.hasPrefix("-ERR") == true }
        let second = try RawClient(port: cluster.port(of: "n1"))
        #expect(second.set("a", to: "1") == "-ERR max number of clients reached")
        #expect(chmod(cluster.keysPath, 0o666) == 0)
        try await reload("40ms", "50ms", until: "last_reload_successful 0")
        #expect(node.end(by: SIGTERM) == 0)
        #expect(try !cluster.words("n1").contains("stopped"), "a notice is below the new level")
    }

    private final class Listener {
        private let socket: NotifySocket
        private(set) var messages: [String] = []
        private var next = 0

        init(_ socket: NotifySocket) { self.socket = socket }

        /// Waits for a message that begins so, and comes after the one that was expected last.
        func expect(_ start: String, _ cluster: TestCluster) async throws {
            try await cluster.wait(or: "no '\(start)' in \(messages)") {
                messages += socket.take()
                let index = messages[next...].firstIndex { $0.hasPrefix(start) }
                next = index.map { $0 + 1 } ?? next
                return index != nil
            }
        }
    }

    @Test("that has lost its disk is replaced under its name, and never founds again", .nodes(2))
    func sameName() async throws {
        let cluster = try TestCluster(nodeCount: 2, groupCount: 2)
        defer { cluster.remove() }
        func members(_ words: String...) throws {
            let result = try cluster.holdfast(
                ["members"] + words + ["--config", cluster.configurationPath]
            )
            try #require(result.code == 0, "\(result.text)")
        }
        func start(_ name: String) async throws {
            try cluster.start(name)
            let node = try #require(cluster.configuration.node(named: name))
            try await cluster.wait { (try? await NodeProbe.send(node, ["PING"])) != nil }
        }
        func loseDisk(of name: String) async throws {
            try cluster.crash(name)
            try FileManager.default.removeItem(atPath: cluster.data(name))
            try cluster.start(name)
            #expect(try cluster.wait(name) == 65)
        }
        try cluster.reconfigure("    id: 2\n", "    id: 2\n    join: true\n")
        for name in cluster.names { try await start(name) }
        try await cluster.waitUntilWritable(at: "n1")
        try cluster.write(0..<10)
        // As a learner, because a sole other voter could not replace it.
        try members("add", "--node", "n2", "--learner")

        try await loseDisk(of: "n2")
        #expect(try cluster.words("n2").contains("holdfast members replace --node id:2 --by n2"))
        try cluster.reconfigure("    id: 2\n", "    id: 3\n")
        #expect(try check("n2", cluster).code == 0)
        try await start("n2")
        try members("replace", "--node", "n2", "--by", "n2")
        try cluster.expect(0..<10, at: "n2")

        // The only founder must not start an empty cluster beside the node that has the data.
        try await loseDisk(of: "n1")
    }

    @Test(
        "names the remedy for files of another user, and changes none",
        .enabled(if: geteuid() == 0, "only root can give files away"),
        .nodes(1)
    )
    func owners() async throws {
        let cluster = try TestCluster(nodeCount: 1, groupCount: 1)
        defer { cluster.remove() }
        try cluster.start("n1")
        try await cluster.waitUntilReady()
        #expect(try cluster.terminate("n1") == 0)
        // The tests' own directory may be closed to other users.
        let home = "/tmp/holdfast-owners-\(UUID().uuidString)"
        try FileManager.default.copyItem(atPath: cluster.directory, toPath: home)
        defer { try? FileManager.default.removeItem(atPath: home) }
        let (data, user): (String, uid_t) = (home + "/n1", 54_321)
        for name in try [""] + FileManager.default.subpathsOfDirectory(atPath: data) {
            #expect(chown(data + "/" + name, user, user) == 0)
        }
        let before = try filesBelow(data)
        func expect(_ flags: [String], _ code: Int32, _ words: String) throws {
            let result = try cluster.holdfast(
                flags + ["--data", data],
                program: "holdfastd",
                environment: ["HOLDFAST_CONFIG": home + "/cluster.yaml"]
            )
            #expect(result.code == code && result.text.contains(words), "\(result)")
        }
        try expect([], 73, "sudo -u '#54321'")
        // Root checks as the owner.
        #expect(chmod(home, 0o755) == 0 && chmod(home + "/cluster.yaml", 0o644) == 0)
        try expect(["--check"], 78, "chown 54321 \(home)/keys")
        // As Kubernetes mounts a secret.
        #expect(
            rename(home + "/keys", home + "/..keys") == 0 && symlink("..keys", home + "/keys") == 0
        )
        #expect(chown(home + "/keys", 0, user) == 0 && chmod(home + "/keys", 0o440) == 0)
        try expect(["--check"], 0, "checked as user 54321")
        for name in ["log.db", "peers", "snapshots/" + (try cluster.snapshots(at: "n1")[0])] {
            #expect(chown(data + "/" + name, 0, 0) == 0)
            try expect(["--check"], 73, "\(name) belongs to user root")
            #expect(chown(data + "/" + name, user, user) == 0)
        }
        #expect(try filesBelow(data) == before)
        // Root may use a new directory of another user, as in a container with a mounted one.
        for name in try FileManager.default.contentsOfDirectory(atPath: data) {
            try FileManager.default.removeItem(atPath: data + "/" + name)
        }
        try expect(["--check"], 0, "(the only node): the keys are usable; \(data) holds no data")
    }
}

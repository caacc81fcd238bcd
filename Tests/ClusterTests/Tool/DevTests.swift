// `holdfast dev`, as a developer and an application's CI use it.

import Foundation
import TestConditions
import TestKit
import Testing

@Suite("holdfast dev", .realTime, .serialized)
final class DevTests {
    private struct Addresses: Decodable {
        struct Node: Decodable {
            var pid: pid_t
            var standalonePort: Int
        }
        var nodes: [Node]
    }

    /// Never started: it provides a directory, and runs the tool.
    private let files: TestCluster
    private let dev = NodeProcess()
    private var output: String { files.log("dev") }
    /// The parent of temporary directories.
    private var temporary: String { files.directory + "/tmp" }

    init() throws {
        files = try TestCluster(nodeCount: 1)
        try FileManager.default.createDirectory(
            atPath: temporary,
            withIntermediateDirectories: false
        )
    }

    deinit {
        dev.end(by: SIGTERM)
        files.remove()
    }

    private func start(_ arguments: [String]) async throws -> Addresses {
        try "".write(toFile: output, atomically: false, encoding: .utf8)
        try dev.start(
            ["dev", "--port", "0", "--json"] + arguments,
            log: output,
            program: "holdfast",
            environment: ["TMPDIR": temporary]
        )
        try await files.wait(for: "\"redisUrl\"", from: "dev")
        let line = try #require(
            try files.words("dev").split(separator: "\n").first { $0.hasPrefix("{") }
        )
        return try JSONDecoder().decode(Addresses.self, from: Data(line.utf8))
    }

    private func isGone(_ node: Addresses.Node) -> Bool {
        // Where no process reaps orphans, an ended one stays as a zombie, without a command line.
        FileManager.default.contents(atPath: "/proc/\(node.pid)/cmdline")?.isEmpty != false
            && (try? RawClient(port: node.standalonePort)) == nil
    }

    @Test("three nodes serve, a killed one comes back, and Ctrl-C leaves nothing", .nodes(3))
    func temporaryCluster() async throws {
        let nodes = try await start([]).nodes
        try #require(nodes.count == 3)
        #expect(try RawClient(port: nodes[0].standalonePort).set("a", to: "1") == "+OK")
        kill(nodes[2].pid, SIGKILL)
        try await files.wait(for: "n3 runs again", from: "dev")
        try await files.wait {
            guard let client = try? RawClient(port: nodes[2].standalonePort) else { return false }
            client.send(command: ["GET", "a"])
            return client.line() == "$1"
        }
        #expect(try FileManager.default.contentsOfDirectory(atPath: temporary).count == 1)
        #expect(dev.end(by: SIGINT) == 0)
        #expect(nodes.allSatisfy(isGone))
        #expect(try FileManager.default.contentsOfDirectory(atPath: temporary) == [])
    }

    @Test("--data keeps the data, even if dev is killed, and conflicts are explained", .nodes(1))
    func keptData() async throws {
        let data = ["--data", files.directory + "/kept"]
        let node = try await start(["--nodes", "1"] + data).nodes[0]
        #expect(try RawClient(port: node.standalonePort).set("a", to: "kept") == "+OK")
        let second = try files.holdfast(["dev"] + data)
        #expect(second.code == 73 && second.text.contains("another 'holdfast dev'"), "\(second)")
        let busy = try files.holdfast(["dev", "--port", "\(node.standalonePort)"])
        #expect(busy.code == 69 && busy.text.contains("--port 0"), "\(busy)")

        dev.end(by: SIGKILL)
        try await files.wait(or: "the node outlives dev") { isGone(node) }
        let grown = try files.holdfast(["dev", "--nodes", "3"] + data)
        #expect(grown.code == 64 && grown.text.contains("created with --nodes 1"), "\(grown)")
        let client = try RawClient(port: try await start(data).nodes[0].standalonePort)
        client.send(command: ["GET", "a"])
        #expect(client.bulk() == "kept")
        #expect(dev.end(by: SIGTERM) == 0)

        try FileManager.default.removeItem(atPath: files.directory + "/kept/keys")
        let failed = try files.holdfast(["dev"] + data)
        #expect(failed.code == 78 && failed.text.contains("there is no keys file"), "\(failed)")
    }

    @Test("a command finds the cluster in its environment, and its exit code counts", .nodes(1))
    func command() throws {
        let script = "\"$0\" session create alice && echo \"$HOLDFAST_REDIS_URL\" && exit 7"
        let dev = ["dev", "--nodes", "1", "--port", "0", "--"]
        let environment = ["TMPDIR": temporary]
        let result = try files.holdfast(
            dev + ["sh", "-c", script, NodeProcess.executable("holdfast")],
            environment: environment
        )
        #expect(result.code == 7 && result.text.contains("redis://127.0.0.1:"), "\(result)")
        let missing = try files.holdfast(dev + ["no-such-program"], environment: environment)
        #expect(missing.code == 127, "\(missing)")
        #expect(try files.holdfast(dev, environment: environment).code == 64)
        #expect(try FileManager.default.contentsOfDirectory(atPath: temporary) == [])
    }

    @Test("both programs print the version of the changelog's newest section")
    func version() throws {
        let path = URL.checkout("CHANGELOG.md")
        let lines = try String(contentsOf: path, encoding: .utf8).split(separator: "\n")
        let newest = try #require(lines.first { $0.hasPrefix("## ") && $0 != "## Unreleased" })
        for program in ["holdfast", "holdfastd"] {
            try dev.start(["--version"], log: files.log(program), program: program)
            #expect(dev.wait() == 0)
            #expect(try files.words(program) == newest.dropFirst(3) + "\n")
        }
    }
}

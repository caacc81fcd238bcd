// Checks, with real processes, that the disks of a cluster contain nothing that can be read without
// the keys, and that the keys can be changed while it runs.

import Foundation
import HoldfastClient
import Sealing
import TestConditions
import Testing

@Suite("Encryption at rest", .realTime, .serialized)
struct AtRestTests {
    /// Frequent snapshots, so that there are some.
    private static let settings = ["snapshot: {entries: 40, trailing: 5}"]

    private static let withoutKeys = settings + ["at-rest: {encryption: off}"]

    /// Unique words: a file that contains one of them leaks data.
    private struct Words {
        let subject = "subject-\(UUID().uuidString)"
        let field = "field-\(UUID().uuidString)"
        let value = "value-\(UUID().uuidString)"
        let address = "address-\(UUID().uuidString)"
        let key = "key-\(UUID().uuidString)"
        var tokens: [SessionToken] = []

        var all: [String] {
            // A token's second half is the secret, of which no log may contain even a part.
            let secrets = tokens.map { String($0.rawValue.suffix(20)) }
            return [subject, field, value, address, key] + secrets
        }
    }

    private func with(
        nodeCount: Int = 3,
        settings: [String] = Self.settings,
        _ body: (TestCluster, HoldfastClient) async throws -> Void
    ) async throws {
        try await TestCluster.withClient(nodeCount: nodeCount, settings: settings, body)
    }

    /// Logs in, with fields and an address, and writes plain values.
    private func write(
        _ words: inout Words,
        _ client: HoldfastClient,
        count: Int = 60
    ) async throws {
        for number in 0..<count {
            var options = SessionOptions(fields: [words.field: Array(words.value.utf8)])
            options.ip = words.address
            let subject = "\(words.subject)-\(number % 7)"
            words.tokens.append(try await client.sessions.create(for: subject, options).token)
            try await client.set(
                "\(words.key)-\(number % 11)",
                Array(words.value.utf8),
                repetition: .always
            )
        }
    }

    /// Returns the files below `path` that contain one of the words.
    private func leaks(of words: [String], below path: String) throws -> (
        found: [String], files: Int
    ) {
        let searched = words.map { Data($0.utf8) }
        var found: [String] = []
        var files = 0
        for name in try FileManager.default.subpathsOfDirectory(atPath: path) {
            var isDirectory: ObjCBool = false
            let file = path + "/" + name
            _ = FileManager.default.fileExists(atPath: file, isDirectory: &isDirectory)
            // A snapshot may be renamed or removed meanwhile.
            guard !isDirectory.boolValue, let data = FileManager.default.contents(atPath: file)
            else { continue }
            files += 1
            if searched.contains(where: { data.range(of: $0) != nil }) { found.append(name) }
        }
        return (found, files)
    }

    private func info(_ name: String, _ cluster: TestCluster) throws -> String {
        let client = try RawClient(port: cluster.port(of: name))
        client.send(command: ["INFO"])
        return try #require(client.text())
    }

    private func has(_ line: String, _ name: String, _ cluster: TestCluster) throws -> Bool {
        try info(name, cluster).split(separator: "\r\n").contains { $0 == line }
    }

    @Test("keys that are created at the same time are all in the file", .nodes(1))
    func keysAtOnce() throws {
        let cluster = try TestCluster(nodeCount: 1)
        defer { cluster.remove() }
        let path = cluster.directory + "/new-keys"
        let commands = (0..<8).map { _ in NodeProcess() }
        defer { for command in commands { command.end(by: SIGKILL) } }
        for command in commands {
            let log = cluster.directory + "/keys.out"
            try command.start(["keys", "new", path], log: log, program: "holdfast")
        }
        #expect(commands.map { $0.wait() } == [Int32](repeating: 0, count: 8))
        #expect(try KeyFile.read(path).ids.count == 8)
    }

    private static let wasRead = "the keys were read again"

    @Test("no token, subject, field, value, address or key appears in any file, log or metric")
    func nothingReadable() async throws {
        try await with { cluster, client in
            var words = Words()
            try await write(&words, client)
            try cluster.crash("n2")
            try await write(&words, client)
            try cluster.start("n2")
            try await cluster.waitUntilReady()
            #expect(words.tokens.count == 120)
            // The search must include snapshots, which the nodes store in the background.
            for name in cluster.names {
                try await cluster.wait { try cluster.snapshots(at: name).count > 6 }
            }
            let (found, files) = try leaks(of: words.all, below: cluster.directory)
            #expect(found == [])
            #expect(files >= 50)
            let key = try KeyFile.read(cluster.keysPath).active
            for name in cluster.names {
                // A core dump would contain none of it either.
                #expect(try cluster.coreFilter(name) == "00000000\n")
                let text = try info(name, cluster)
                #expect(try has("sealing_key:\(key)", name, cluster))
                #expect(!words.all.contains { text.contains($0) })
            }
        }
    }

    @Test("without encryption, the node reports that, and the same search finds the data")
    func off() async throws {
        let settings = ["snapshot: {entries: 10, trailing: 0}", "at-rest: {encryption: off}"]
        try await with(nodeCount: 1, settings: settings) { cluster, client in
            var words = Words()
            // Until the groups with these words have stored snapshots.
            try await cluster.wait {
                try await write(&words, client, count: 20)
                return try [words.subject, words.field, words.value, words.address, words.key]
                    .allSatisfy { word in
                        let found = try leaks(of: [word], below: cluster.directory).found
                        return found.contains { $0.hasSuffix(".snapshot") }
                            && found.contains { $0.contains("/log.db") }
                    }
            }
            #expect(try cluster.words("n1").contains("encryption at rest is off"))
            #expect(try has("sealing_key:off", "n1", cluster))
            #expect(try has("sealing_keys_in_use:clear", "n1", cluster))
        }
    }

    @Test("keys are rotated while the cluster runs, and nothing is lost")
    func rotation() async throws {
        try await with { cluster, client in
            var words = Words()
            try await write(&words, client)
            let keys = cluster.keysPath
            let old = try KeyFile.read(keys).active
            #expect(try cluster.holdfast(["keys", "new", keys]).code == 0)
            try await cluster.reload(saying: Self.wasRead)
            let trail = cluster.directory + "/audit.log"
            let follow = [
                "audit", "follow", trail, "--once", "--config", cluster.configurationPath,
            ]
            try await cluster.wait(or: "not all nodes report that they have other keys") {
                #expect(try cluster.holdfast(follow).code == 0)
                let text = try String(contentsOfFile: trail, encoding: .utf8)
                return cluster.names.allSatisfy { name in
                    text.contains("\"subject\":\"\(name)\",\"reason\":\"active \(old), of 2\"")
                }
            }
            #expect(try cluster.holdfast(["keys", "rotate", keys]).code == 0)
            let new = try KeyFile.read(keys).active
            #expect(new != old)
            let list = try cluster.holdfast(["keys", "list", keys]).text.split(separator: "\n")
            #expect(list.first { $0.hasPrefix("\(old) ") }?.hasSuffix("not active") == true)
            #expect(list.first { $0.hasPrefix("\(new) ") }?.hasSuffix("not active") == false)
            try await cluster.reload(saying: Self.wasRead)
            try await write(&words, client, count: 20)
            for name in cluster.names {
                try await cluster.wait {
                    try has("sealing_keys_in_use:\(new)", name, cluster)
                }
                #expect(try has("sealing_key:\(new)", name, cluster))
            }
            #expect(try cluster.holdfast(["keys", "remove", keys, "\(old)"]).code == 0)
            try await cluster.reload(saying: Self.wasRead)
            for name in cluster.names {
                #expect(try cluster.terminate(name) == 0)
                try cluster.start(name)
                try await cluster.waitUntilReady()
            }
            #expect(words.tokens.count == 80)
            #expect(try await client.countValid(words.tokens) == 80)
        }
    }

    @Test("a reload that lacks a needed key is refused, and so is an invalid keys file")
    func refusedReload() async throws {
        try await with(nodeCount: 1) { cluster, client in
            var words = Words()
            try await write(&words, client)
            let keys = cluster.keysPath
            let ring = try KeyFile.read(keys)
            try KeyFile.write(KeyRing(active: .now), to: keys)
            try await cluster.reload(saying: "lack one that is still needed")
            try "nonsense".write(toFile: keys, atomically: false, encoding: .utf8)
            try await cluster.reload(saying: "cannot read the keys again")
            #expect(try has("sealing_key:\(ring.active)", "n1", cluster))
            try await write(&words, client, count: 5)
            // Startup does not accept this, and names the missing key.
            #expect(try cluster.terminate("n1") == 0)
            try cluster.start("n1")
            #expect(try cluster.wait("n1") == 78)
            #expect(try cluster.words("n1").contains("this is not the text of a keys file"))
            try KeyFile.write(KeyRing(active: .now), to: keys)
            try cluster.start("n1")
            #expect(try cluster.wait("n1") == 78)
            #expect(try cluster.words("n1").contains("is sealed with the key \(ring.active)"))
            try FileManager.default.removeItem(atPath: keys)
            try cluster.start("n1")
            #expect(try cluster.wait("n1") == 78)
            try KeyFile.write(ring, to: keys)
            try cluster.start("n1")
            try await cluster.waitUntilReady()
            #expect(try await client.countValid(words.tokens) == 65)
        }
    }

    @Test("encryption is turned on node by node, and no data stays unencrypted")
    func turnedOn() async throws {
        try await with(settings: Self.withoutKeys) {
            cluster,
            client in
            var words = Words()
            try await write(&words, client)
            try cluster.reconfigure("encryption: off", "keys-file: keys")
            for name in cluster.names {
                #expect(try cluster.terminate(name) == 0)
                try cluster.start(name)
                try await cluster.waitUntilReady()
                #expect(
                    try cluster.words(name).contains(
                        "encrypted the log, which was stored unencrypted"
                    )
                )
            }
            try await write(&words, client, count: 10)
            let key = try KeyFile.read(cluster.keysPath).active
            for name in cluster.names {
                try await cluster.wait {
                    try has("sealing_keys_in_use:\(key)", name, cluster)
                }
            }
            let (found, _) = try leaks(of: words.all, below: cluster.directory)
            #expect(found == [])
            #expect(try await client.countValid(words.tokens) == 70)
        }
    }

    @Test(
        "a follower without a snapshot's key logs that, and gets the snapshot once it has the key"
    )
    func missingAtFollower() async throws {
        try await with { cluster, client in
            var words = Words()
            try await write(&words, client, count: 10)
            // Its keys lack the one that becomes active while it is offline.
            try cluster.crash("n3")
            let keys = cluster.keysPath
            let old = try KeyFile.read(keys)
            let new = try old.addingKey(created: .now)
            try KeyFile.write(try new.activating(new.newest), to: keys)
            for name in ["n1", "n2"] { try cluster.signal(name, SIGHUP) }
            for name in ["n1", "n2"] { try await cluster.wait(for: Self.wasRead, from: name) }
            try await write(&words, client, count: 150)
            try KeyFile.write(old, to: keys)
            try cluster.start("n3")
            try await cluster.wait(
                for: "encrypted with a key that this node does not have",
                from: "n3"
            )
            try KeyFile.write(try new.activating(new.newest), to: keys)
            try cluster.signal("n3", SIGHUP)
            try await cluster.wait(for: "snapshot received", from: "n3")
            try cluster.crash("n1")
            #expect(try await client.countValid(words.tokens) == 160)
            try cluster.start("n1")
        }
    }
}

// Backs up a running cluster and restores a new one from it, with an operator's commands.

import ClusterConfig
import Foundation
import HoldfastClient
import HoldfastServer
import TestConditions
import TestKit
import Testing

@Suite("Backup and restore", .realTime, .serialized)
struct BackupTests {
    fileprivate static let oldID = "11111111222233334444555555555555"
    fileprivate static let newID = "99999999222233334444555555555555"

    /// Creates a cluster, with a backup taken under load, and what was acknowledged before that.
    private func withBackup(
        nodeCount: Int = 3,
        _ body: (TestCluster, String, Ledger, HoldfastClient) async throws -> Void
    ) async throws {
        // Frequent snapshots, so that new ones are stored while others are read.
        let settings = ["snapshot: {entries: 20, trailing: 5}"]
        try await TestCluster.withClient(nodeCount: nodeCount, settings: settings) {
            cluster,
            client in
            let load = Load(client: client)
            let file = cluster.data("backup") + ".hfbk"
            let before = try await withThrowingTaskGroup(of: Void.self) { group in
                for worker in 0..<4 { group.addTask { await load.run(worker: worker) } }
                defer { load.stop() }
                try await cluster.wait(forLogins: 80, of: load)
                let before = load.snapshot
                let (code, text) = try cluster.backup(to: file)
                #expect(code == 0, "\(text)")
                #expect(text.contains("6 groups"), "\(text)")
                return before
            }
            #expect(before.revoked.count >= 10)
            #expect(load.snapshot.broken == [])
            try await body(cluster, file, before, client)
        }
    }

    private func statuses(
        of tokens: [SessionToken],
        _ client: HoldfastClient
    ) async throws -> (valid: Int, revoked: Int, other: Int) {
        var counts = (valid: 0, revoked: 0, other: 0)
        for token in tokens {
            switch try await client.sessions.validate(token) {
            case .valid: counts.valid += 1
            case .revoked: counts.revoked += 1
            default: counts.other += 1
            }
        }
        return counts
    }

    @Test("a cluster restored from a backup under load has all that was acknowledged before it")
    func backupAndRestore() async throws {
        try await withBackup { cluster, file, before, client in
            // These sessions end after the backup, so they are alive in it.
            let ended = before.live.prefix(10)
            for token in ended { _ = try await client.sessions.revoke(token, reason: "late") }
            let tail = cluster.data("revoked") + ".txt"
            let unknown = try await client.sessions.create(for: "later").token
            let lines = ended.map { "\($0.handle) logout" } + ["", "# later", "\(unknown.handle)"]
            try lines.joined(separator: "\n").write(toFile: tail, atomically: true, encoding: .utf8)
            // Neither the file nor a list without an end shows that no other session has ended.
            for flags in [[], ["--revoked", tail]] {
                let refusal = try cluster.holdfast(
                    ["restore", file, "--node", "n1", "--data", cluster.data("x")] + flags + [
                        "--config", cluster.configurationPath,
                    ]
                )
                #expect(refusal.code == 64 && refusal.text.contains("--end-all"), "\(refusal)")
            }

            let texts = try await cluster.replace(from: file, ["--revoked", tail])
            // Before that are the directory, and the progress of a slow run.
            let reports = texts.map { $0.components(separatedBy: "the data of cluster").last }
            #expect(Set(reports).count == 1, "\(texts)")
            #expect(texts[0].contains("ended 10 sessions"), "\(texts[0])")
            #expect(texts[0].contains("restored state "), "\(texts[0])")
            try await cluster.wait(for: "the data of this node is from a backup", from: "n1")
            #expect(texts[0].contains(Self.oldID))
            try await cluster.withClient { client in
                let late = try await statuses(of: Array(ended), client)
                #expect(late.revoked == 10)
                let live = try await statuses(of: Array(before.live.dropFirst(10)), client)
                #expect(live.valid == before.live.count - 10)
                let revoked = try await statuses(of: before.revoked, client)
                #expect(revoked.revoked == before.revoked.count)
                #expect(try await statuses(of: [unknown], client).other == 1)
                // It works like any other cluster.
                let fresh = try await client.sessions.create(for: "somebody").token
                #expect(try await statuses(of: [fresh], client).valid == 1)
                print("restored: \(live.valid) alive, \(revoked.revoked + late.revoked) ended")
            }
            let (code, text) = try cluster.restore("n1", from: file)
            #expect(code == 73)
            #expect(text.contains("is not empty"), "\(text)")
            try cluster.crash("n2")
            #expect(
                try cluster.holdfast(["verify", cluster.data("n2"), "--keys", cluster.keysPath])
                    .code == 0
            )
        }
    }

    /// Rotated sessions are the hard part: the backup may know a session by another id than the one
    /// with which it was ended.
    @Test("a restore ends the sessions that ended after the backup, by a list of 0.5.0")
    func endedSince() async throws {
        try await TestCluster.withClient(nodeCount: 1) { cluster, client in
            let sessions = client.sessions
            func rotate(_ token: SessionToken) async throws -> SessionToken {
                let rotation = try await sessions.rotate(token, grace: .zero)
                guard case .rotated(let session) = rotation else {
                    throw ProcessFailure(description: "\(rotation)")
                }
                return session.token
            }
            var tokens: [SessionToken] = []
            for _ in 0..<6 { tokens.append(try await sessions.create(for: "alice").token) }
            let rotatedBefore = try await rotate(tokens[0])
            let (file, tail) = (cluster.data("backup") + ".hfbk", cluster.data("tail"))
            #expect(try cluster.backup(to: file).code == 0)
            let successor = try await rotate(tokens[1])
            let lines = [
                "# cluster \(Self.oldID)", "\(tokens[0].handle) rotated",
                "\(tokens[1].handle) rotated",
                "\(successor.handle) revoked", "\(tokens[2].handle) rotated",
                "\(tokens[3].handle) revoked", "\(tokens[4].handle) expired",
            ]
            func restore(listUntil year: Int) throws -> (code: Int32, text: String) {
                let text = (lines + ["# complete until \(year)-01-01T00:00:00Z"]).joined(
                    separator: "\n"
                )
                try text.write(toFile: tail, atomically: true, encoding: .utf8)
                return try cluster.holdfast([
                    "restore", file, "--revoked", tail, "--node", "n1", "--data",
                    cluster.data("\(year)"),
                    "--config", cluster.grownPath,
                ])
            }
            #expect(try restore(listUntil: 2001).code == 64)
            #expect(try restore(listUntil: 2201).text.contains("the list is complete until 2201"))
            _ = try await cluster.replace(from: file, ["--revoked", tail])
            try await cluster.withClient { client in
                let ended = try await statuses(of: Array(tokens[1...4]), client)
                #expect(ended.revoked == 4)
                let live = try await statuses(of: [rotatedBefore, tokens[5]], client)
                #expect(live.valid == 2)
            }
        }
    }

    @Test("if the other nodes have lost their disks, the data of one node is enough")
    func salvage() async throws {
        let settings = ["snapshot: {entries: 40, trailing: 5}"]
        try await TestCluster.withClient(settings: settings) { cluster, client in
            // From now on, n3 is needed for every acknowledged write.
            try cluster.crash("n1")
            try await cluster.wait { await cluster.groupsLed(by: "n1") == 0 }
            var tokens: [SessionToken] = []
            for number in 0..<120 {
                tokens.append(try await client.sessions.create(for: "user-\(number)").token)
            }
            for token in tokens.prefix(40) { _ = try await client.sessions.revoke(token) }
            try cluster.crash("n2")
            let path = cluster.data("n3")
            let file = cluster.data("salvaged") + ".hfbk"
            let words = ["backup", file, "--config", cluster.configurationPath, "--from", path]
            #expect(try cluster.holdfast(words).code == 73)
            try cluster.crash("n3")
            for name in ["n1", "n2"] {
                try FileManager.default.removeItem(atPath: cluster.data(name) + "/log.db")
                try FileManager.default.removeItem(atPath: cluster.data(name) + "/votes")
                try cluster.start(name)
                #expect(try cluster.wait(name) == 65)
                let (code, text) = try cluster.holdfast(words.dropLast() + [cluster.data(name)])
                #expect(code == 65, "\(text)")
            }
            let before = try filesBelow(path)
            let (code, text) = try cluster.holdfast(words)
            #expect(code == 0, "\(text)")
            #expect(try filesBelow(path) == before)
            #expect(before.count >= 10)
            _ = try await cluster.replace(from: file)
            try await cluster.withClient { client in
                let ended = try await statuses(of: Array(tokens.prefix(40)), client)
                #expect(ended.revoked == 40)
                let live = try await statuses(of: Array(tokens.dropFirst(40)), client)
                #expect(live.valid == 80)
            }
        }
    }

    @Test("an interrupted backup leaves no files behind", .nodes(1))
    func interrupted() async throws {
        // No node answers, so the backup waits for a leader.
        let cluster = try TestCluster(nodeCount: 1)
        defer { cluster.remove() }
        let place = cluster.directory + "/backups"
        try FileManager.default.createDirectory(
            atPath: place,
            withIntermediateDirectories: false
        )
        func files() throws -> [String] {
            try FileManager.default.contentsOfDirectory(atPath: place)
        }
        let backup = NodeProcess()
        try backup.start(
            ["backup", place + "/file", "--config", cluster.configurationPath],
            log: cluster.directory + "/backup.out",
            program: "holdfast"
        )
        defer { backup.end(by: SIGKILL) }
        try await cluster.wait { try files().count == 1 }
        #expect(backup.end(by: SIGINT) == 130)
        #expect(try files() == [])
    }

    @Test("a backup detects a snapshot that is encrypted again while it is read")
    func rotationMeanwhile() async throws {
        try await withBackup(nodeCount: 1) { cluster, _, _, _ in
            let port = try #require(cluster.configuration.nodes.first).clusterPort
            func ask(_ words: String) throws -> RawClient {
                let client = try RawClient(port: port)
                client.send("HOLDFAST BACKUP \(words)\r\n")
                return client
            }
            func number(_ client: RawClient) throws -> Int {
                try #require(client.line().flatMap { Int($0.dropFirst()) })
            }
            let cut = try ask("CUT 0")
            #expect(cut.line() == "*2")
            let place = "0 \(try number(cut)) \(try number(cut))"
            func tag() throws -> Int {
                let piece = try ask("READ \(place) 0")
                #expect(piece.line() == "*3")
                _ = try number(piece)
                return try number(piece)
            }
            let before = try tag()
            #expect(try ask("READ \(place) 1 \(before)").line() == "*3")
            #expect(try cluster.holdfast(["keys", "new", cluster.keysPath]).code == 0)
            #expect(try cluster.holdfast(["keys", "rotate", cluster.keysPath]).code == 0)
            try cluster.signal("n1", SIGHUP)
            try await cluster.wait { try tag() != before }
            #expect(try ask("READ \(place) 1 \(before)").line()?.hasPrefix("-GONE") == true)
        }
    }

    @Test("a backup that waits for a snapshot gets an error if none can be stored")
    func noSnapshot() async throws {
        let settings = ["timing: {tick: 10ms, heartbeat: 20ms, election: 100ms}"]
        try await TestCluster.with(nodeCount: 1, groupCount: 1, settings: settings) { cluster in
            let node = try #require(cluster.configuration.nodes.first)
            let client = try RawClient(port: node.clusterPort)
            client.send(command: ["SET", "key", "1"])
            #expect(client.line() == "+OK")
            let folder = cluster.data("n1") + "/snapshots"
            try FileManager.default.moveItem(atPath: folder, toPath: folder + ".away")
            client.send("HOLDFAST BACKUP CUT 0\r\n")
            #expect(client.line()?.hasPrefix("-ERR the snapshot could not be stored") == true)
            try FileManager.default.moveItem(atPath: folder + ".away", toPath: folder)
            client.send("HOLDFAST BACKUP CUT 0\r\n")
            #expect(client.line() == "*2")
        }
    }

    @Test("a snapshot that the disk has damaged is created again for a backup")
    func badSnapshot() async throws {
        try await TestCluster.with(nodeCount: 1, groupCount: 2) { cluster in
            let file = cluster.data("backup") + ".hfbk"
            try cluster.write(0..<20)
            #expect(try cluster.backup(to: file).code == 0)
            // Nothing was written since, so the next backup would use the same snapshots. Only the
            // node, which has the keys, can detect damage at the end of the seal.
            for place in [100, 9] {
                try cluster.spoilSnapshot(of: 1, at: "n1", fromEnd: place)
                let next = file + ".\(place)"
                let (code, text) = try cluster.backup(to: next)
                #expect(code == 0, "\(text)")
                #expect(try cluster.words("n1").contains("creating a new one for the backup"))
            }
            // A snapshot that is damaged while it is read gives no backup.
            let client = try RawClient(port: cluster.clusterPort(of: "n1"))
            client.send("HOLDFAST BACKUP CUT 1\r\n")
            #expect(client.line() == "*2")
            let position = [client.line(), client.line()].compactMap { $0?.dropFirst() }
            try cluster.spoilSnapshot(of: 1, at: "n1", fromEnd: 9)
            client.send("HOLDFAST BACKUP READ 1 \(position.joined(separator: " ")) 0\r\n")
            #expect(client.line()?.hasPrefix("-ERR the snapshot is damaged") == true)
        }
    }

    @Test("a configuration of another cluster takes no backup")
    func otherConfiguration() async throws {
        try await withBackup(nodeCount: 1) { cluster, file, _, _ in
            for (old, new) in [("groups: 6", "groups: 5"), (Self.oldID, Self.newID)] {
                try cluster.reconfigure(old, new)
                let (code, text) = try cluster.backup(to: file + ".2")
                #expect(code == 78, "\(text)")
                #expect(text.contains("use the cluster's own configuration"), "\(text)")
                #expect(!FileManager.default.fileExists(atPath: file + ".2"))
                try cluster.reconfigure(new, old)
            }
            // The directory's name may be written in any way.
            try cluster.reconfigure(Self.oldID, Self.newID)
            let target = cluster.data("target")
            try FileManager.default.createDirectory(
                atPath: target + "/lost+found",
                withIntermediateDirectories: true
            )
            try FileManager.default.createSymbolicLink(
                atPath: cluster.data("link"),
                withDestinationPath: target
            )
            for data in [cluster.data("link"), cluster.data("slash") + "/"] {
                let (code, text) = try cluster.restore("n1", from: file, ["--data", data])
                #expect(code == 0, "\(text)")
                #expect(FileManager.default.fileExists(atPath: data + "/identity"))
            }
            let (code, text) = try cluster.restore("n1", from: file + ".no", ["--data", target])
            #expect(code == 64)
            #expect(text.contains("cannot be read"), "\(text)")
        }
    }

    @Test("a restore ends an import, can end all sessions, and values stay")
    func endAll() async throws {
        try await withBackup(nodeCount: 1) { cluster, file, before, client in
            try await client.set("kept", Array("yes".utf8))
            let second = file + ".2"
            func beginImport() throws -> String? {
                let raw = try RawClient(port: cluster.port(of: "n1"))
                raw.send(command: ["SELECT", "1"])
                raw.send(command: ["IMPORT.BEGIN"])
                return raw.line() == "+OK" ? raw.line() : nil
            }
            #expect(try beginImport()?.hasPrefix("-") == false)
            #expect(try cluster.backup(to: second).code == 0)
            #expect(try cluster.backup(to: second).code == 64, "it is there already")
            let texts = try await cluster.replace(from: second, ["--end-all"])
            #expect(try beginImport()?.contains("has ended") == true)
            #expect(texts[0].contains("ended"))
            try await cluster.withClient { client in
                let live = try await statuses(of: before.live, client)
                #expect(live.revoked == before.live.count)
                #expect(try await client.get("kept") == Array("yes".utf8))
            }
        }
    }

    @Test("a damaged or truncated backup is refused with the position, and nothing is restored")
    func damaged() async throws {
        try await withBackup(nodeCount: 1) { cluster, file, _, _ in
            try cluster.reconfigure(Self.oldID, Self.newID)
            let sound = try Data(contentsOf: URL(fileURLWithPath: file))
            let copy = file + ".copy"
            let data = cluster.data("x")
            var cases = 0
            func refuse(_ bytes: Data) throws {
                try bytes.write(to: URL(fileURLWithPath: copy))
                let (code, text) = try cluster.restore("n1", from: copy, ["--data", data])
                #expect(code == 65, "\(text)")
                #expect(text.contains("byte "), "\(text)")
                #expect(!FileManager.default.fileExists(atPath: data + "/identity"))
                cases += 1
            }
            for part in 0..<6 {
                let place = sound.count * part / 6 + 7 * part
                try refuse(sound.prefix(place))
                var flipped = sound
                flipped[place] ^= 0x10
                try refuse(flipped)
            }
            try refuse(sound + Data([0]))
            #expect(cases == 13)
            print("damaged backups: \(cases), all refused")
            // With other keys, the backup is not called damaged.
            let keys = cluster.keysPath
            try FileManager.default.moveItem(atPath: keys, toPath: keys + ".away")
            let other = try cluster.holdfast(["keys", "new", keys])
            #expect(other.code == 0, "\(other.text)")
            let (code, text) = try cluster.restore("n1", from: file, ["--data", data])
            #expect(code == 78, "\(text)")
            #expect(text.contains("is sealed with the key"), "\(text)")
        }
    }
}

extension TestCluster {
    /// Stops the cluster's nodes, and starts a new cluster with their addresses.
    func replace(from file: String, _ flags: [String] = []) async throws -> [String] {
        for name in names {
            #expect(try terminate(name) == 0)
            try FileManager.default.moveItem(
                atPath: data(name),
                toPath: data(name) + "-old"
            )
        }
        try reconfigure(BackupTests.oldID, BackupTests.newID)
        var texts: [String] = []
        for name in names {
            let (code, text) = try restore(name, from: file, flags)
            #expect(code == 0, "\(text)")
            texts.append(text)
        }
        for name in names { try start(name) }
        try await waitUntilReady()
        return texts
    }

    func backup(to file: String) throws -> (code: Int32, text: String) {
        try holdfast(["backup", file, "--config", configurationPath])
    }

    func restore(
        _ name: String,
        from file: String,
        _ flags: [String] = []
    ) throws -> (code: Int32, text: String) {
        var words = ["restore", file, "--config", configurationPath, "--node", name] + flags
        if !flags.contains("--data") { words += ["--data", data(name)] }
        if !flags.contains("--end-all") { words.append("--keep-sessions") }
        return try holdfast(words)
    }
}

// `holdfast verify` on the directory of a real node.

import Foundation
import Sealing
import TestConditions
import Testing

@Suite("holdfast verify", .realTime, .serialized)
struct VerifyTests {
    private func verify(_ path: String, _ cluster: TestCluster) throws -> (
        code: Int32, text: String
    ) {
        try cluster.holdfast(["verify", path, "--keys", cluster.keysPath])
    }

    @Test("a node's directory: in use, intact, and with damage in one of several files", .nodes(1))
    func verify() async throws {
        let settings = ["snapshot: {entries: 20, trailing: 5}"]
        let cluster = try TestCluster(nodeCount: 1, groupCount: 2, settings: settings)
        defer { cluster.remove() }
        try cluster.start("n1")
        try await cluster.waitUntilReady()
        let client = try RawClient(port: cluster.port(of: "n1"))
        for number in 0..<200 {
            client.send(command: ["SET", "key-\(number % 50)", "\(number)"])
            #expect(client.line() == "+OK")
        }
        let path = cluster.data("n1")
        let running = try verify(path, cluster)
        #expect(running.0 == 73, "\(running.1)")
        try cluster.crash("n1")
        let sound = try verify(path, cluster)
        #expect(sound.0 == 0, "\(sound.1)")
        #expect(sound.1.contains("no damage found"))
        let unreadable = try cluster.holdfast(["verify", path])
        #expect(unreadable.code == 78, "\(unreadable.text)")
        let key = try KeyFile.read(cluster.keysPath).active
        #expect(unreadable.text.contains("is sealed with the key \(key)"))
        var damaged = 0
        // Not any file there: the crash may have left an unfinished one.
        let snapshots = try cluster.snapshots(at: "n1")
        let names = ["identity", "durable", "log.db-wal", "peers", "snapshots/" + snapshots[0]]
        for name in names {
            let file = URL(fileURLWithPath: path + "/" + name)
            let data = try Data(contentsOf: file)
            var changed = data
            changed[data.count / 2] ^= 4
            try changed.write(to: file)
            let found = try verify(path, cluster)
            #expect(found.0 == 65, "\(name): \(found.1)")
            #expect(found.1.contains("DAMAGED"), "\(name): \(found.1)")
            try data.write(to: file)
            damaged += 1
        }
        #expect(damaged == 5)
        #expect(try verify(path, cluster).0 == 0)
        let nowhere = try verify(path + "/nowhere", cluster)
        #expect(nowhere.0 == 74, "\(nowhere.1)")
        try cluster.start("n1")
        try await cluster.waitUntilReady()
    }

    /// Only the identity and the founders are left: the node must not count as new.
    @Test("a node that has lost all its data does not start as a new one", .nodes(1))
    func emptied() async throws {
        let cluster = try TestCluster(nodeCount: 1, groupCount: 2)
        defer { cluster.remove() }
        try cluster.start("n1")
        try await cluster.waitUntilReady()
        try cluster.write(0..<10)
        try cluster.crash("n1")
        let path = cluster.data("n1")
        for name in try FileManager.default.contentsOfDirectory(atPath: path)
        where name != "identity" && name != "founders" {
            try FileManager.default.removeItem(atPath: path + "/" + name)
        }
        let found = try verify(path, cluster)
        #expect(found.code == 65, "\(found.text)")
        for _ in 0..<2 {
            try cluster.start("n1")
            #expect(try cluster.wait("n1") == 65)
        }
        #expect(try cluster.words("n1").contains("log.db is missing"))
    }

    /// If no snapshot of a group is left, only that file contains its members.
    @Test("a node that needs the file founders does not start without it, and verify reports that")
    func founders() async throws {
        try await TestCluster.with(groupCount: 1) { cluster in
            try cluster.write(0..<10)
            try cluster.crash("n2")
            let path = cluster.data("n2")
            for name in try cluster.snapshots(at: "n2") {
                try FileManager.default.removeItem(atPath: path + "/snapshots/" + name)
            }
            let file = URL(fileURLWithPath: path + "/founders")
            let data = try Data(contentsOf: file)
            var flipped = data
            flipped[data.count / 2] ^= 4
            for (bytes, fault) in [(flipped, "unreadable"), (nil, "missing")] {
                try FileManager.default.removeItem(at: file)
                try bytes?.write(to: file)
                let found = try verify(path, cluster)
                #expect(found.code == 65)
                #expect(found.text.contains("founders is \(fault)"), "\(found.text)")
                try cluster.start("n2")
                #expect(try cluster.wait("n2") == 65)
                #expect(try cluster.words("n2").contains("founders is \(fault)"))
                if bytes == nil { try data.write(to: file) }
            }
            try cluster.start("n2")
            try await cluster.waitForRepair(of: "n2")
            try cluster.crash("n3")
            try await cluster.waitUntilWritable(at: "n1")
            try cluster.expect(0..<10, at: "n2")
        }
    }

    @Test("a single node does not accept an outdated log", .nodes(1))
    func olderLog() async throws {
        let settings = ["snapshot: {entries: 20, trailing: 5}"]
        let cluster = try TestCluster(nodeCount: 1, groupCount: 1, settings: settings)
        defer { cluster.remove() }
        let files = FileManager.default
        let path = cluster.data("n1")
        let names = ["log.db", "log.db-wal", "durable"]
        for round in 0..<2 {
            try cluster.start("n1")
            try await cluster.waitUntilReady()
            try cluster.write(0..<60)
            // The newest snapshot is stored a moment after the entry that caused it.
            try await cluster.wait {
                try files.contentsOfDirectory(atPath: path + "/snapshots").contains {
                    let index = $0.split(separator: "-").dropFirst().first.flatMap { Int($0) }
                    return (index ?? 0) > 60 * round + 40
                }
            }
            try cluster.crash("n1")
            for name in names {
                let own = path + "/" + name
                let old = cluster.directory + "/old-" + name
                if round == 0 {
                    try files.copyItem(atPath: own, toPath: old)
                } else {
                    try files.removeItem(atPath: own)
                    try files.moveItem(atPath: old, toPath: own)
                }
            }
        }
        try cluster.start("n1")
        #expect(try cluster.wait("n1") == 65)
        #expect(try cluster.words("n1").contains("the log is outdated"))
    }
}

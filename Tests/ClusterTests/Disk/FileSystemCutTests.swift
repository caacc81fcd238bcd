// Cuts the power under a real file system, with its own journal and its own order of writes:
// `PowerCutTests` decides itself what is lost, and may be too lenient.

import Foundation
import TestConditions
import TestKit
import Testing

@Suite("A file system whose power is cut", .realTime, .serialized)
struct FileSystemCutTests {
    @Test(
        "under all nodes of a cluster at once, under load: nothing that was acknowledged is lost",
        .enabled(if: LoopDisk.obstacle == nil, "\(LoopDisk.obstacle ?? "")"),
        .nodes(3)
    )
    func allNodes() async throws {
        // Once with the file system's journal written, and once without.
        let rounds = DiskTrial.isLong ? 60 : 2
        let cluster = try TestCluster(settings: ["snapshot: {entries: 60, trailing: 5}"])
        defer { cluster.remove() }
        var disks: [LoopDisk] = []
        defer { for disk in disks { disk.remove() } }
        for name in cluster.names {
            disks.append(try LoopDisk(at: cluster.data(name)))
            try cluster.start(name)
        }
        try await cluster.waitUntilReady()
        try await cluster.withClient { client in
            let load = Load(client: client)
            var codes: [Int32] = []
            try await withThrowingTaskGroup(of: Void.self) { group in
                for worker in 0..<6 { group.addTask { await load.run(worker: worker) } }
                defer { load.stop() }
                for round in 1...rounds {
                    try await cluster.wait(forLogins: 40, of: load)
                    for disk in disks { try disk.cut(writesJournal: round.isMultiple(of: 2)) }
                    codes += try await end(cluster)
                    for disk in disks { try disk.restart() }
                    for name in cluster.names { try cluster.start(name) }
                    try await cluster.waitUntilReady()
                }
            }
            let ledger = try await load.check()
            print(
                """
                power cuts of a file system under all nodes: \(rounds) times; acknowledged: \
                \(ledger.created) logins, \(ledger.revocations) logouts, none lost
                """
            )
            #expect(ledger.broken.prefix(5) == [])
            #expect(ledger.created >= 40 * rounds)
            #expect(ledger.revocations >= 6 * rounds)
            // A node that has nothing to write is killed.
            #expect(codes.allSatisfy { $0 == 74 || $0 == -SIGKILL }, "\(codes)")
            #expect(codes.count { $0 == 74 } >= 2 * rounds)
        }
    }

    /// Without this, the test above would prove nothing.
    @Test(
        "loses data that was not synced, and nothing else",
        .enabled(if: LoopDisk.obstacle == nil, "\(LoopDisk.obstacle ?? "")")
    )
    func loss() throws {
        let directory = NSTemporaryDirectory() + "holdfast-loop-\(UUID().uuidString)"
        let disk = try LoopDisk(at: directory)
        defer { disk.remove() }
        for isSynced in [true, false] {
            let path = directory + (isSynced ? "/kept" : "/lost")
            let file = open(path, O_WRONLY | O_CREAT | O_CLOEXEC, 0o600)
            defer { close(file) }
            #expect(write(file, "bytes", 5) == 5)
            if isSynced { #expect(fsync(file) == 0) }
        }
        try disk.cut(writesJournal: false)
        #expect(open(directory + "/later", O_WRONLY | O_CREAT, 0o600) == -1)
        try disk.restart()
        #expect(try FileManager.default.contentsOfDirectory(atPath: directory) == ["kept"])
        #expect(try String(contentsOfFile: directory + "/kept", encoding: .utf8) == "bytes")
    }

    /// Waits until the nodes detect that their disks are gone, and end.
    private func end(_ cluster: TestCluster) async throws -> [Int32] {
        var codes: [Int32] = []
        for name in cluster.names {
            var code: Int32?
            for _ in 0..<100 where code == nil {
                code = try cluster.ended(name)
                // Processes give no signal at this point, so check again.
                if code == nil { try await Task.sleep(for: .milliseconds(20)) }
            }
            codes.append(try code ?? cluster.crash(name))
        }
        return codes
    }
}

// A node of a running cluster loses a part of its log, in each possible way, and returns: it
// reports that, fetches the missing data from the others, and votes again; nothing acknowledged is
// lost. If a majority has lost its log, the cluster serves nothing rather than incomplete data; if
// each node has lost another group, it serves all groups.

import ClusterStatus
import Foundation
import HoldfastAdmin
import HoldfastServer
import TestConditions
import Testing

@Suite("A log that is repaired from the others", .realTime, .serialized)
struct RepairTests {
    private static let settings = ["snapshot: {entries: 200, trailing: 50}"]

    private enum Loss: CaseIterable {
        case noWriteAheadLog, flippedRow, noJournal, olderJournal
    }

    private func lose(_ loss: Loss, _ path: String, old: Data) throws {
        let files = FileManager.default
        let log = URL(fileURLWithPath: path + "/log.db-wal")
        switch loss {
        case .noWriteAheadLog: try files.removeItem(at: log)
        case .flippedRow:
            var bytes = try Data(contentsOf: log)
            bytes[bytes.count / 3] ^= 8
            try bytes.write(to: log)
        case .noJournal: try files.removeItem(atPath: path + "/log.db")
        case .olderJournal: try old.write(to: log)
        }
    }

    @Test("each kind of loss is detected and repaired, and nothing is missing")
    func losses() async throws {
        try await TestCluster.with(settings: Self.settings) { cluster in
            let victim = "n2"
            let path = cluster.data(victim)
            var written = 0
            for (round, loss) in Loss.allCases.enumerated() {
                try cluster.write(written..<written + 300)
                let old = try Data(contentsOf: URL(fileURLWithPath: path + "/log.db-wal"))
                try cluster.write(written + 300..<written + 400)
                written += 400
                try cluster.crash(victim)
                try lose(loss, path, old: old)
                try cluster.start(victim)
                try await cluster.waitForRepair(of: victim)
                let words = try cluster.words(victim)
                let notices = words.components(separatedBy: "the log is damaged").count - 1
                #expect(notices == round + 1, "\(loss): \(words.suffix(2_000))")
                let names = try FileManager.default.contentsOfDirectory(atPath: path)
                #expect(names.contains("damaged-\(round + 1)"))
                // It has everything again: while another node is down, it is needed.
                try cluster.crash("n3")
                try await cluster.waitUntilWritable(at: "n1")
                try cluster.expect(0..<written, at: victim)
                try cluster.start("n3")
                try await cluster.waitUntilReady()
            }
            #expect(written == 1_600)
        }
    }

    @Test(
        "if two nodes lose the snapshots of different groups, all groups continue and are repaired"
    )
    func snapshots() async throws {
        let settings = ["snapshot: {entries: 20, trailing: 0}"]
        try await TestCluster.with(groupCount: 3, settings: settings) { cluster in
            let losses = ["n2": 0, "n3": 1]
            try cluster.write(0..<300)
            for name in cluster.names { try cluster.crash(name) }
            for (name, group) in losses { try cluster.spoilAllSnapshots(of: group, at: name) }
            for name in cluster.names { try cluster.start(name) }
            // Each group has two nodes that vote.
            try await cluster.waitUntilReady()
            try cluster.write(300..<400)
            for (name, group) in losses {
                try await cluster.waitForRepair(of: name)
                let words = try cluster.words(name)
                let notices = words.split(separator: "\n").filter {
                    $0.contains("a group has no usable snapshot")
                }
                #expect(notices.count == 1, "\(words.suffix(2_000))")
                #expect(notices.first?.contains(" group=\(group) ") == true, "\(notices)")
                #expect(!words.contains("the log is damaged"))
            }
            // They vote again, and have everything.
            try cluster.crash("n1")
            try await cluster.waitUntilWritable(at: "n2")
            for name in losses.keys { try cluster.expect(0..<400, at: name) }
        }
    }

    @Test("an outdated copy of the whole directory is detected, and repaired")
    func oldImage() async throws {
        try await TestCluster.with(settings: Self.settings) { cluster in
            let victim = "n2"
            let path = cluster.data(victim)
            let files = FileManager.default
            try cluster.write(0..<150)
            try cluster.crash(victim)
            try files.copyItem(atPath: path, toPath: path + ".image")
            try cluster.start(victim)
            try await cluster.waitUntilReady()
            try cluster.write(150..<400)
            // The groups that it leads get new leaders, which do not know what it has acknowledged.
            try cluster.crash(victim)
            try files.moveItem(atPath: path, toPath: path + ".newer")
            try files.moveItem(atPath: path + ".image", toPath: path)
            try cluster.start(victim)
            try await cluster.wait(for: "runs on copied or older files", from: victim)
            try await cluster.waitForRepair(of: victim)
            try await cluster.wait(for: "the log is whole again", from: victim)
            try cluster.write(400..<500)
            try cluster.crash("n3")
            try await cluster.waitUntilWritable(at: "n1")
            try cluster.expect(0..<500, at: victim)
        }
    }

    @Test("a majority that has lost its log elects no leader, and serves nothing")
    func majority() async throws {
        try await TestCluster.with(settings: Self.settings) { cluster in
            try cluster.write(0..<100)
            for name in cluster.names { try cluster.crash(name) }
            for name in ["n2", "n3"] { try lose(.noJournal, cluster.data(name), old: Data()) }
            for name in cluster.names { try cluster.start(name) }
            for name in ["n2", "n3"] {
                try await cluster.wait(for: "the log is damaged", from: name)
            }
            // They log it before they can be asked.
            try await cluster.wait {
                let status = await ClusterStatus.fetch(cluster.configuration)
                return status.nodes.allSatisfy { $0.problem == nil }
            }
            // Several times as long as an election takes.
            for _ in 0..<40 {
                try await cluster.wait(or: "a node does not answer") {
                    let status = await ClusterStatus.fetch(cluster.configuration)
                    for group in 0..<status.groupCount { #expect(status.leader(of: group) == nil) }
                    // A node that stalls for a second is listed without its state.
                    guard status.nodes.allSatisfy({ $0.problem == nil }) else { return false }
                    #expect(status.nodes.map(\.repairing) == [0, 6, 6])
                    return true
                }
                try await Task.sleep(for: .milliseconds(100))
            }
        }
    }
}

extension TestCluster {
    /// Waits until all groups have leaders, and the node votes in all of them.
    func waitForRepair(of name: String) async throws {
        try await wait {
            let status = await ClusterStatus.fetch(configuration)
            guard status.isReady else { return false }
            return status.nodes.first { $0.name == name }?.repairing == 0
        }
    }
}

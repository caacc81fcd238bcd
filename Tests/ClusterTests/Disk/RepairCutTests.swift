// Cuts the power of a node before any call that it makes to its disk, while it fetches lost entries
// or a snapshot from the others. It starts again, continues, and has everything in the end. By
// default only a few calls are tried; HOLDFAST_TORTURE=1 tries each.

import ClusterStatus
import Foundation
import HoldfastAdmin
import HoldfastServer
import TestConditions
import Testing

@Suite("A node whose power is cut while it is repaired", .realTime, .serialized)
struct RepairCutTests {
    private enum Need {
        /// It was offline for longer than the others' logs go back.
        case snapshot
        /// Its log is gone: the rest is set aside, and a new log is created.
        case journal
        /// Its snapshots are damaged: the group starts without data.
        case group
    }

    private struct Plan {
        var need: Need
        /// The distance between two tried calls, in the short form.
        var step: Int
        /// More calls than the repair needs.
        var calls: Int
        var cutsMin: (short: Int, long: Int)
    }

    private static let plans = [
        Plan(need: .snapshot, step: 5, calls: 30, cutsMin: (short: 4, long: 12)),
        Plan(need: .journal, step: 19, calls: 100, cutsMin: (short: 4, long: 50)),
        Plan(need: .group, step: 14, calls: 100, cutsMin: (short: 3, long: 30)),
    ]
    private static let victim = "n2"
    private static let others = ["n1", "n3"]
    /// Few keys: the larger the state, the later the next snapshot.
    private static let keyCount = 200

    @Test("before the Nth call to the disk: it starts again, and nothing is missing")
    func everyCall() async throws {
        let settings = [
            "snapshot: {entries: 20, trailing: 0}",
            "timing: {tick: 20ms, heartbeat: 40ms, election: 300ms}",
        ]
        for plan in Self.plans {
            try await TestCluster.with(groupCount: 1, settings: settings) { cluster in
                var written = 0
                var cuts = 0
                for at in stride(from: 1, to: plan.calls, by: DiskTrial.isLong ? 1 : plan.step) {
                    if try await cut(cluster, plan.need, at: at, &written) {
                        cuts += 1
                    } else if !DiskTrial.isLong {
                        break
                    }
                }
                let words = try cluster.words(Self.victim)
                let snapshots = words.components(separatedBy: "snapshot received").count - 1
                // The last fault may still be ahead, so restart without one. Without n3, this node
                // is needed.
                try cluster.crash(Self.victim)
                try cluster.start(Self.victim)
                try await cluster.wait { try await self.isWhole(cluster) }
                try cluster.crash("n3")
                try await cluster.wait { try self.set("probe", "1", cluster) }
                try expect(max(0, written - Self.keyCount)..<written, cluster)
                print(
                    """
                    power cuts, a node that needs a \(plan.need): \(cuts) cuts, \(snapshots) \
                    snapshots received, nothing is missing
                    """
                )
                #expect(cuts >= (DiskTrial.isLong ? plan.cutsMin.long : plan.cutsMin.short))
                // If the power is cut after a snapshot got its name, the node may not have logged
                // it yet.
                #expect(snapshots >= cuts / 2)
            }
        }
    }

    /// Returns whether the power was cut; `false` if the node was repaired before that call.
    private func cut(
        _ cluster: TestCluster,
        _ need: Need,
        at: Int,
        _ written: inout Int
    ) async throws -> Bool {
        let path = cluster.data(Self.victim)
        try cluster.crash(Self.victim)
        // More entries than one snapshot covers.
        try await cluster.wait { try self.set("probe", "0", cluster) }
        let snapshots = try Self.others.map { try newestSnapshot(of: $0, cluster) }
        try write(45, cluster, &written)
        // A leader keeps its log for a moment, for a node that returns soon.
        try await cluster.wait {
            try zip(Self.others, snapshots).allSatisfy { name, before in
                try self.newestSnapshot(of: name, cluster) >= before + 25
            }
        }
        if need == .group { try cluster.spoilAllSnapshots(of: 0, at: Self.victim) }
        if need == .journal { try FileManager.default.removeItem(atPath: path + "/log.db") }
        let fault = DiskFault(kind: .cut, at: at, seed: UInt64(at))
        let environment = fault.environment(
            directory: path,
            armed: nil,
            report: cluster.directory + "/report"
        )
        try cluster.start(Self.victim, environment: environment)
        var code: Int32?
        try await cluster.wait {
            code = try cluster.ended(Self.victim)
            if code != nil { return true }
            return try await isWhole(cluster)
        }
        guard let code else { return false }
        let words = try cluster.words(Self.victim).suffix(2_000)
        #expect(code == DiskFault.cutCode, "\(words)")
        try cluster.start(Self.victim)
        try await cluster.wait { try await isWhole(cluster) }
        return true
    }

    /// Returns the last entry in the newest snapshot of the group, by the name of its file.
    private func newestSnapshot(of name: String, _ cluster: TestCluster) throws -> Int {
        try cluster.snapshots(at: name).compactMap { Int($0.split(separator: "-")[1]) }.max() ?? 0
    }

    /// Whether the node has everything that the others have, and votes.
    private func isWhole(_ cluster: TestCluster) async throws -> Bool {
        let status = await ClusterStatus.fetch(cluster.configuration)
        guard status.isReady, let own = status.nodes.first(where: { $0.name == Self.victim }),
            own.problem == nil, own.repairing == 0, let group = own.groups.first
        else { return false }
        return status.nodes.allSatisfy { $0.groups.first?.commit == group.applied }
    }

    private func set(_ key: String, _ value: String, _ cluster: TestCluster) throws -> Bool {
        let client = try RawClient(port: cluster.port(of: "n1"))
        client.send(command: ["SET", key, value])
        return client.line() == "+OK"
    }

    private func write(_ count: Int, _ cluster: TestCluster, _ written: inout Int) throws {
        let client = try RawClient(port: cluster.port(of: "n1"))
        for _ in 0..<count {
            client.send(command: ["SET", "key-\(written % Self.keyCount)", "\(written)"])
            #expect(client.line() == "+OK")
            written += 1
        }
    }

    private func expect(_ keys: Range<Int>, _ cluster: TestCluster) throws {
        let client = try RawClient(port: cluster.port(of: Self.victim))
        for number in keys {
            client.send(command: ["GET", "key-\(number % Self.keyCount)"])
            #expect(client.bulk() == "\(number)", "write \(number)")
        }
    }
}

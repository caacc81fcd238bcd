// Tests nodes whose files are deleted, or cannot be created, while they run.

import ClusterStatus
import Foundation
import TestConditions
import Testing

@Suite("A running node that loses files", .realTime)
struct LostFilesTests {
    private func wait(for fault: StorageFault?, in cluster: TestCluster) async throws {
        try await cluster.wait {
            let report = await ClusterStatus.fetch(cluster.configuration).nodes[0]
            guard let fault else { return report.condition == "up" }
            return report.storageFaults.contains(fault)
        }
    }

    @Test("it counts as a copy only while it can store snapshots and has its log")
    func copy() async throws {
        try await TestCluster.with(groupCount: 3) { cluster in
            let (files, data) = (FileManager.default, cluster.data("n1"))
            let canStop = ["can-stop", "n2", "--config", cluster.grownPath]
            try cluster.write(0..<10)
            for name in ["snapshots", "identity"] {
                try files.removeItem(atPath: data + "/" + name)
            }
            try await wait(for: .snapshots, in: cluster)
            #expect(try cluster.holdfast(canStop).code == 1)
            try await cluster.wait { await cluster.groupsLed(by: "n1") == 0 }

            try files.createDirectory(
                atPath: data + "/snapshots",
                withIntermediateDirectories: false
            )
            try await wait(for: nil, in: cluster)
            #expect(try cluster.snapshots(at: "n1").count >= 3)
            try cluster.crash("n1")
            try cluster.start("n1")
            try await cluster.waitUntilReady()
            try cluster.expect(0..<10, at: "n1")

            try files.removeItem(atPath: data + "/log.db")
            try await wait(for: .lostLog, in: cluster)
            #expect(try cluster.holdfast(canStop).code == 1)
            try await cluster.wait { await cluster.groupsLed(by: "n1") == 0 }
            try await cluster.waitUntilWritable(at: "n1")
            try cluster.write(10..<11)
            let status = await ClusterStatus.fetch(cluster.configuration)
            let group = status.group(of: "key-10")
            let view = try #require(status.leader(of: group)?.groups[group])
            #expect(view.matches.allSatisfy { $0.id != 1 || $0.match < view.commit })
        }
    }
}

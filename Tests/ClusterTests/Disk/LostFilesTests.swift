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

    @Test("it is no copy while it cannot store snapshots, and acknowledges nothing without its log")
    func copy() async throws {
        try await TestCluster.with(groupCount: 3) { cluster in
            let (files, data) = (FileManager.default, cluster.data("n1"))
            let canStop = ["can-stop", "n2", "--config", cluster.grownPath]
            let backup = ["backup", cluster.directory + "/b.hfbk", "--config", cluster.grownPath]
            try cluster.write(0..<10)
            try await cluster.wait { await cluster.groupsLed(by: "n1") == 1 }
            try cluster.freeze("n1")
            try files.removeItem(atPath: data + "/snapshots")
            try Data().write(to: URL(filePath: data + "/snapshots"))
            try cluster.signal("n1", SIGCONT)
            try await wait(for: .lostFiles, in: cluster)
            #expect(try cluster.holdfast(canStop).code == 1)
            try await cluster.wait { await cluster.groupsLed(by: "n1") == 0 }
            #expect(try cluster.holdfast(backup).code == 0)
            try files.removeItem(atPath: data + "/snapshots")
            try await wait(for: nil, in: cluster)

            try files.moveItem(atPath: data, toPath: data + "-moved")
            try await wait(for: .lostLog, in: cluster)
            #expect(try cluster.holdfast(canStop).code == 1)
            try await cluster.wait { await cluster.groupsLed(by: "n1") == 0 }
            try await cluster.waitUntilWritable(at: "n1")
            for _ in 0..<20 { try cluster.write(10..<11) }
            try await cluster.wait {
                let status = await ClusterStatus.fetch(cluster.configuration)
                guard let view = status.view(of: status.group(of: "key-10")) else { return false }
                return view.matches.contains { $0.id == 1 && $0.match + 20 <= view.commit }
            }
            try files.moveItem(atPath: data + "-moved", toPath: data)
            try await wait(for: nil, in: cluster)
        }
    }

    @Test("nothing is lost if all files of all nodes are deleted")
    func allFiles() async throws {
        let settings = ["snapshot: {entries: 10, trailing: 0}"]
        try await TestCluster.with(groupCount: 3, settings: settings) { cluster in
            try cluster.write(0..<60)
            for name in cluster.names {
                try cluster.freeze(name)
                for file in try FileManager.default.contentsOfDirectory(atPath: cluster.data(name))
                {
                    try FileManager.default.removeItem(atPath: cluster.data(name) + "/" + file)
                }
                try cluster.signal(name, SIGCONT)
            }
            for name in cluster.names {
                try await cluster.wait { try cluster.ended(name) != nil }
                let log = try cluster.words(name)
                #expect(log.contains("nothing is lost"), "\(log.suffix(1_000))")
            }
            for name in cluster.names { try cluster.start(name) }
            try await cluster.waitUntilReady()
            try cluster.expect(0..<60, at: "n1")
        }
    }
}

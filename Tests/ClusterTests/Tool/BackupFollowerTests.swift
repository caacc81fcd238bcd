// Tests how `holdfast backup --follow` starts.

import Foundation
import TestConditions
import TestKit
import Testing

@Suite("A backup's follower", .realTime)
struct BackupFollowerTests {
    @Test("waits for its only --node, and says why")
    func waitsForSeed() async throws {
        try await TestCluster.with(groupCount: 3) { cluster in
            let seed = "127.0.0.1:\(try cluster.clusterPort(of: "n3"))"
            #expect(try cluster.terminate("n3") == 0)
            let (follower, log) = (NodeProcess(), cluster.directory + "/follower.log")
            var output: String { (try? String(contentsOfFile: log, encoding: .utf8)) ?? "" }
            try follower.start(
                ["backup", cluster.directory + "/copy", "--follow", "--node", seed],
                log: log,
                program: "holdfast"
            )
            defer { follower.end(by: SIGTERM) }
            try await cluster.wait(or: output) { output.contains("waiting for a --node address") }
            try cluster.start("n3")
            try await cluster.wait(or: output) { output.contains("following the log") }
        }
    }
}

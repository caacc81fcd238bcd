// Implements `holdfast backup DIRECTORY --follow`.

import Bytes
import ClusterStatus
import HoldfastAdmin
import HoldfastClient
import LogStore
import NodeBasics
import UnixSignals

extension Backup {
    func runFollower() async throws {
        try BackupLogWriter.claim(file)
        while true {
            try await waitForSeed()
            let known = await cluster.connect()
            let follower = try BackupFollower(known, into: file, keep: keep ?? 24, log: reportError)
            let signals = await UnixSignalsSequence(trapping: .sigint, .sigterm)
            let signalHandler = Task {
                for await _ in signals { follower.exit() }
            }
            defer { signalHandler.cancel() }
            try await follower.run(reread: reread) { path, bytes in
                notifySystemdOfStart()
                printOutput(
                    ["file": .text(path), "bytes": .number(bytes)],
                    if: json,
                    else: "\(path): \(bytes) bytes; following the log"
                )
            }
            // The files and the nodes may still name different clusters.
            try await Task.sleep(for: .seconds(1))
        }
    }

    /// A follower may start before the nodes, or while they are too busy to check its password.
    private func waitForSeed() async throws {
        let seeds = cluster.nodes.map { ($0.host, $0.port) }
        guard !seeds.isEmpty else { return }
        for attempt in 0... {
            do {
                _ = try await KnownCluster(seeds: seeds, using: cluster.encryptionForSeeds)
                return
            } catch {
                if error.isDenial { return }
                if attempt % 60 == 0 { reportError("waiting for a --node address: \(error)") }
            }
            try await Task.sleep(for: .seconds(1))
        }
    }

    /// Passwords, keys and authorities change while a follower runs.
    private func reread(_ known: KnownCluster) -> KnownCluster {
        guard cluster.canBeReadAgain else { return known }
        guard !cluster.nodes.isEmpty else { return cluster.connection.cluster(of: cluster.load()) }
        var new = known
        new.encryption = cluster.encryptionForSeeds
        return new
    }
}

// Derives the configuration of a restored cluster: from this machine's file, or else from the one
// in the backup. The cluster needs a new id, or it and the old one would accept each other's nodes.
// That id follows from the backup, so that all nodes get the same.

import Bytes
package import ClusterConfig
import Glibc
import LogStore
package import NodeBasics
import RaftCore
import Sealing

extension OpenBackup {
    /// Returns the configuration for the file at `path`, and writes that and any missing keys.
    package func installConfiguration(
        at path: String,
        hosts: [String],
        keys: [String],
        with files: inout Installation
    ) throws(FatalReason) -> ClusterConfiguration {
        do {
            let saved = try snapshots.configuration()
            let isLocal = access(path, F_OK) == 0
            guard var text = isLocal ? try ClusterConfiguration.read(path) : saved?.text else {
                throw FatalReason.usage(
                    "neither \(name) nor \(path) has a configuration: pass --config FILE"
                )
            }
            var configuration = try ClusterConfiguration(yaml: text, file: path)
            if !isLocal, saved?.isSealed == false, case .command? = configuration.atRest.source {
                throw FatalReason.refused(
                    "\(name) is not encrypted, so its 'keys-command' is not run: pass "
                        + "--config FILE"
                )
            }
            if let old = saved.flatMap({ try? ClusterConfiguration(yaml: $0.text, file: path) }) {
                try compare(configuration, at: path, with: old)
            }
            let original = isLocal ? text : nil
            if configuration.cluster == header.cluster {
                text = configuration.text(text, as: newID)
                configuration = try ClusterConfiguration(yaml: text, file: path)
            }
            if !hosts.isEmpty {
                var list = NodeList(configuration, highestID: 0)
                try list.move(to: hosts)
                (text, configuration) = (
                    try list.written(into: text, path: path), list.configuration
                )
            }
            var given = keys[...]
            for file in configuration.keysFiles where access(file, F_OK) != 0 {
                guard let ring = try given.popFirst().map(KeyFile.read) else { break }
                try files.write(
                    String(decoding: ring.encoded, as: UTF8.self),
                    to: file,
                    isSecret: true
                )
            }
            if text != original { try files.write(text, to: path) }
            return configuration
        } catch let error as ConfigurationError {
            throw FatalReason.configuration("\(error)")
        } catch {
            throw BackupInput.failure(error, in: name)
        }
    }

    private var newID: ClusterID {
        var writer = ByteWriter(capacity: 256)
        for word in [header.cluster.high, header.cluster.low] + ends.map(\.index.rawValue) {
            writer.write(word)
        }
        return ClusterID(
            high: LogStore.fingerprint(of: writer.bytes),
            low: LogStore.fingerprint(of: writer.bytes + [0])
        )
    }

    /// An outdated copy of the file would give a healthy cluster that serves no user.
    private func compare(
        _ new: ClusterConfiguration,
        at path: String,
        with old: ClusterConfiguration
    ) throws(FatalReason) {
        let changed = new.differences(from: old, for: "").filter {
            $0.hasPrefix("gateway.") || $0.hasSuffix("scripts") || $0 == "sentinel-name"
        }
        guard !changed.isEmpty else { return }
        throw FatalReason.configuration(
            "\(path) differs from the cluster's last configuration in "
                + "\(changed.joined(separator: ", ")). "
                + "Move it away to get that one, and make any change after the restore"
        )
    }
}

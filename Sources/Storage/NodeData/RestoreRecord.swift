// The file `restored`: the backup from which a node's data was restored. It is text, so that
// operators can read it, and written with the directory:
//
//     holdfast restored 1
//     state 1a2b3c4d5e6f70                       fingerprint of the whole restored state
//     cluster 11111111222233334444555555555555   the cluster that was backed up
//     taken 2026-12-20T03:00:00Z                 the time of the backup
//     sessions 60                                live sessions after the restore
//     ended 12                                   sessions that --revoked or --end-all ended
//     crc32c 5f0a91c2                            checksum of the lines above
//
// A node that was added to a restored cluster has the same `state`, and no lines about the backup.
// A skipped command changes `state`, or creates the file without such lines (`CommandSkips`).
// Nodes with different states refuse each other (PeerWire, DataOrigin.swift).

import Bytes
package import LogStore
package import NodeBasics
package import PeerWire
package import Sealing

package struct RestoreRecord: Hashable, Sendable {
    /// The fingerprint of the restored state, which nodes compare.
    package let state: UInt64
    /// `nil` for a node that was not restored itself, but added to restored nodes.
    package let backup: Backup?

    package struct Backup: Hashable, Sendable {
        /// 32 hexadecimal digits.
        package let cluster: String
        let taken: CreationTime
        let sessions: Int
        let ended: Int

        package init(cluster: String, taken: CreationTime, sessions: Int, ended: Int) {
            self.cluster = cluster
            self.taken = taken
            self.sessions = sessions
            self.ended = ended
        }
    }

    package init(state: UInt64, backup: Backup?) { (self.state, self.backup) = (state, backup) }

    /// Creates the record of a node that was added to nodes of that origin; `nil` if they were not
    /// restored.
    package init?(addedTo origin: DataOrigin) {
        guard case .restored(let state) = origin else { return nil }
        self.state = state
        backup = nil
    }

    package var origin: DataOrigin { .restored(state: state) }

    /// The state in hexadecimal digits.
    package var stateText: String { String(state, radix: 16) }

    /// The names and values, for the log and for INFO.
    package var fields: [(name: String, value: String)] {
        let stateFields = [("state", stateText)]
        guard let backup else { return stateFields }
        return stateFields + [
            ("cluster", backup.cluster), ("taken", "\(backup.taken)"),
            ("sessions", "\(backup.sessions)"), ("ended", "\(backup.ended)"),
        ]
    }

    // MARK: The file

    private static let firstLine = "holdfast restored 1"
    private static let bytesMax = 4 * 1024

    private var encoded: [UInt8] {
        let lines = [Self.firstLine] + fields.map { "\($0.name) \($0.value)" }
        let text = lines.map { $0 + "\n" }.joined()
        let checksum = String(CRC32C.checksum(Array(text.utf8)), radix: 16)
        return Array((text + "crc32c \(checksum)\n").utf8)
    }

    /// Decodes the file; `nil` if the result does not encode back to the same bytes.
    private init?(decoding bytes: [UInt8]) {
        guard let text = String(validating: bytes, as: UTF8.self) else { return nil }
        var values: [Substring: Substring] = [:]
        for line in text.split(separator: "\n") {
            let words = line.split(separator: " ", maxSplits: 1)
            if words.count == 2 { values[words[0]] = words[1] }
        }
        guard let state = values["state"].flatMap({ UInt64($0, radix: 16) }) else { return nil }
        self.state = state
        if let cluster = values["cluster"] {
            guard let taken = values["taken"].flatMap({ CreationTime(String($0)) }),
                let sessions = values["sessions"].flatMap({ Int($0) }),
                let ended = values["ended"].flatMap({ Int($0) })
            else { return nil }
            backup = Backup(
                cluster: String(cluster),
                taken: taken,
                sessions: sessions,
                ended: ended
            )
        } else {
            backup = nil
        }
        guard encoded == bytes else { return nil }
    }

    private static func path(in directory: String) -> String { directory + "/restored" }

    /// Reads the file of a directory; `nil` if there is none.
    package static func read(in directory: String) throws(FatalReason) -> RestoreRecord? {
        let path = path(in: directory)
        let bytes = try DurableFile.readAtStart(path, bytesMax: bytesMax)
        guard let bytes else { return nil }
        guard let record = RestoreRecord(decoding: bytes) else {
            throw .damage(
                "\(path) cannot be read. It records the backup of this node, so that nodes "
                    + "that were restored from another one are refused. Copy it from another "
                    + "node of the cluster."
            )
        }
        return record
    }

    package func write(in directory: String) throws(LogStoreError) {
        try DurableFile.replace(Self.path(in: directory), with: encoded)
    }
}

// Loads a state machine from a snapshot, at startup or after receiving one from the leader. Also
// writes a snapshot in a single blocking call.

package import Bytes
import Keyspace
package import LogStore
package import RaftCore
package import StateMachine

extension StateMachine {
    /// Creates the state before a group's first entry. Its hash seed is the same on all replicas of
    /// the group, but differs between clusters.
    package init(emptyGroup group: GroupID, of cluster: ClusterID) {
        self.init(seed: HashSeed(low: cluster.low ^ UInt64(group.rawValue), high: cluster.high))
    }

    /// Creates a state machine from the sections that `source` passes in order. Throws the errors
    /// of `source`, and `invalid` if the sections are incomplete.
    package static func load(
        from source: (SectionConsumer) throws(LogStoreError) -> Void,
        invalid: (DecodeError) -> LogStoreError
    ) throws(LogStoreError) -> StateMachine {
        var decoder = SnapshotDecoder()
        try source { (section) throws(DecodeError) in try decoder.append(section) }
        do {
            return try decoder.finish()
        } catch {
            throw invalid(error)
        }
    }

    /// Loads the state machine from a snapshot file. Calls `progress` before each section.
    package static func load(
        _ reader: SnapshotReader,
        progress: () -> Void = {}
    ) throws(LogStoreError) -> StateMachine {
        try load(
            from: { (consume) throws(LogStoreError) in
                try reader.sections { (section) throws(DecodeError) in
                    progress()
                    try consume(section)
                }
            },
            invalid: reader.invalid
        )
    }

    /// Stores the snapshot of a group that is on other nodes: it is empty, and has no members.
    package static func storeAbsent(
        _ group: GroupID,
        of cluster: ClusterID,
        in files: SnapshotFiles
    ) throws(LogStoreError) {
        let mark = SnapshotMark(position: .origin, membership: .none)
        try Self(emptyGroup: group, of: cluster).store(with: files.writer(of: group, at: mark))
    }

    /// Writes all sections, and makes the snapshot durable.
    package func store(with writer: SnapshotWriter) throws(LogStoreError) {
        var encoder = SnapshotEncoder(self)
        while let section = encoder.next() { try writer.append(section[...]) }
        try writer.finish(level: level)
    }
}

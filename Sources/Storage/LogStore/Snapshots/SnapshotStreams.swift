// Keeps a group's snapshots open while followers receive them. A transfer can thus finish even
// after newer snapshots replace its file, unless the Raft core requests a different snapshot.

package import RaftCore

/// The open snapshots of one group's transfers. Used by one thread at a time.
package struct SnapshotStreams {
    private let files: SnapshotFiles
    private let group: GroupID
    /// At most one for each follower, so their number is limited by the group's members.
    private var readers: [(follower: NodeID, reader: SnapshotReader)] = []

    package init(_ files: SnapshotFiles, of group: GroupID) {
        self.files = files
        self.group = group
    }

    package var count: Int { readers.count }

    package mutating func read(_ fetch: SnapshotFetch) throws(LogStoreError) -> FetchedChunk {
        let openReader = readers.first { $0.follower == fetch.follower }?.reader
        if let openReader, openReader.mark.position == fetch.mark.position {
            return try openReader.read(at: fetch.offset, bytesMax: fetch.bytesMax)
        }
        close(fetch.follower)
        guard let reader = try files.reader(of: group, at: fetch.mark.position) else {
            return .gone
        }
        readers.append((fetch.follower, reader))
        return try reader.read(at: fetch.offset, bytesMax: fetch.bytesMax)
    }

    /// Closes a follower's snapshot after its transfer.
    package mutating func close(_ follower: NodeID) {
        readers.removeAll { $0.follower == follower }
    }
}

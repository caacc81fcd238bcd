// Computes the state of a stopped node's group, for the programs that read its directory.

package import Bytes
package import LogStore
package import RaftCore
package import StateMachine

extension RecoveredGroup {
    /// Applies the entries after the snapshot to its state, as if all were committed. Returns the
    /// new mark. The group must be one of `DirectoryContents`, which all have a snapshot.
    package func replay(on machine: inout StateMachine) throws(DecodeError) -> SnapshotMark {
        var mark = snapshot!
        // A snapshot from a leader may have replaced a log that diverged from it.
        guard mark.position == base || entries.contains(where: { $0.position == mark.position })
        else { return mark }
        for entry in entries where entry.index > mark.position.index {
            mark.position = entry.position
            try machine.replay(entry)
        }
        return mark
    }
}

extension StateMachine {
    package mutating func replay(_ entry: Entry) throws(DecodeError) {
        guard case .command(let payload) = entry.content else { return }
        var commands = try EntryPayload(decoding: payload)
        beginEntry(
            at: commands.time,
            dateOffset: commands.dateOffset,
            commandCount: commands.count,
            index: entry.index.rawValue
        )
        while let command = try commands.next() { _ = apply(command) }
    }
}

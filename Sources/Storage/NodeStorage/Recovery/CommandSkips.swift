// Executes the setting `skip-commands` at startup. Each new item takes three durable steps:
//
//     1. The node's origin (`DataOrigin`) becomes one that no other node has.
//     2. The command is replaced in the stored log (`LogRewrite`), if the node has its entry.
//     3. The origin becomes the item's `check`.
//
// Nodes with different origins refuse each other. So two logs that differ in an entry never meet,
// not even after a crash between the steps, and later nodes get only the new entry.
//
// A `check` is a hash of the command's place and of the previous origin. So a node detects an item
// that is mistyped or belongs to another cluster, and an earlier item that it has missed.
//
// It must never: change anything unless all new items fit, or give the new origin to a node whose
// snapshot contains the command.

import Bytes
package import ClusterConfig
import LogStore
import Logging
package import NodeBasics
import NodeData
import PeerWire
import RaftCore

package struct CommandSkips {
    let configuration: ClusterConfiguration
    let node: NodeID
    package let directory: String

    /// Returns the `check` of a command, for nodes with this `RestoreRecord.state`.
    package func check(of skip: SkippedCommand, after state: UInt64?) -> UInt32 {
        hash(skip, [state ?? 0])
    }

    /// The state of this node between steps 1 and 3.
    private func unfinishedState(of skip: SkippedCommand) -> UInt64 {
        DataOrigin.state(afterSkip: hash(skip, [UInt64(skip.check), node.rawValue]))
    }

    private func hash(_ skip: SkippedCommand, _ more: [UInt64]) -> UInt32 {
        let words = [
            configuration.cluster.high, configuration.cluster.low, UInt64(skip.group.rawValue),
            skip.entry.index.rawValue, skip.entry.term.rawValue, UInt64(skip.offset),
        ]
        var writer = ByteWriter(capacity: 64)
        for word in words + more { writer.write(word) }
        return UInt32(truncatingIfNeeded: LogStore.fingerprint(of: writer.bytes))
    }

    /// Returns the items that this node has yet to execute, and changes nothing. Throws if one does
    /// not fit its data. An `isUnusedJoiner` has no entry, and will adopt the origin of its peers.
    package func pending(isUnusedJoiner: Bool) throws(FatalReason) -> ArraySlice<SkippedCommand> {
        let all = configuration.skippedCommands
        guard !all.isEmpty else { return [] }
        var state = try RestoreRecord.read(in: directory)?.state
        if state == nil, isUnusedJoiner { return [] }
        let done = all.lastIndex { DataOrigin.state(afterSkip: $0.check) == state }
        let unfinished = all.firstIndex { unfinishedState(of: $0) == state }
        let pending = all[(done.map { $0 + 1 } ?? unfinished ?? 0)...]
        let snapshots = DirectoryAccess(directory).snapshotIndexes
        for skip in pending {
            guard skip.check == check(of: skip, after: state) || unfinishedState(of: skip) == state
            else { throw Self.doesNotFit(skip) }
            guard snapshots[skip.group] ?? .zero < skip.entry.index else {
                throw .refused(
                    "this node cannot skip \(skip): it has applied that command, and a "
                        + "snapshot contains the result. If most nodes have, remove the item "
                        + "from 'skip-commands'. Otherwise start the other nodes with it, and "
                        + "replace this one ('holdfast members replace')."
                )
            }
            state = DataOrigin.state(afterSkip: skip.check)
        }
        return pending
    }

    private static func doesNotFit(_ skip: SkippedCommand) -> FatalReason {
        .configuration(
            "\(skip) in 'skip-commands' does not fit this node's data. Copy it exactly from "
                + "a node's log. Add one item at a time, and keep the earlier ones in their "
                + "order. A new or restored cluster needs none of the old items."
        )
    }

    /// Executes the new items, on the disk and in `groups`. Returns them.
    func run(
        on groups: inout [RecoveredGroup],
        in store: LogStore,
        isJoining: Bool,
        _ logger: Logger
    ) throws -> ArraySlice<SkippedCommand> {
        let isUnused = groups.allSatisfy {
            $0.entries.isEmpty && $0.snapshot?.position ?? .origin == .origin
        }
        let pending = try pending(isUnusedJoiner: isJoining && isUnused)
        for skip in pending {
            let number = Int(skip.group.rawValue)
            let rewrite: LogRewrite?
            do {
                rewrite = try LogRewrite(groups[number].entries, without: skip)
            } catch {
                throw FatalReason.refused(
                    "this node cannot skip \(skip): its log cannot be read: \(error)"
                )
            }
            try setState(unfinishedState(of: skip))
            if let rewrite, let last = rewrite.entries.last {
                let hardState = groups[number].hardState
                let mark = PersistMark(hardStateTerm: hardState.term, last: last.position)
                let batch = PersistBatch(mark: mark, hardState: hardState, entries: rewrite.entries)
                try store.store([(skip.group, batch)])
                groups[number].entries.removeLast(rewrite.entries.count)
                groups[number].entries += rewrite.entries
            }
            try setState(DataOrigin.state(afterSkip: skip.check))
            logger.warning(
                "skipped a command of the log, as 'skip-commands' says",
                metadata: [
                    "skip": "\(skip)", "group": "\(number)",
                    "entry": "\(skip.entry.index.rawValue)",
                    "command": "\(rewrite?.kind ?? "not-on-this-node")",
                ]
            )
        }
        return pending
    }

    private func setState(_ state: UInt64) throws {
        let backup = try RestoreRecord.read(in: directory)?.backup
        try RestoreRecord(state: state, backup: backup).write(in: directory)
    }
}

// `HOLDFAST BACKUP`, which `holdfast backup` sends to the leaders.
//
// CUT ensures that the shard group has a current snapshot, and returns the term and index that
// identify it. READ downloads that snapshot in chunks. The tag identifies the snapshot's file, so
// that a download does not mix two files: a later file of the same snapshot may be encrypted with
// another key.

import HoldfastWire

/// A step of a backup. The numbers are checked only against the range of their type.
package enum BackupCommand: Hashable, Sendable {
    /// CUT: ensures that a snapshot covers all writes acknowledged so far.
    case snapshot(group: UInt16)
    /// READ: reads part of a snapshot file.
    case read(group: UInt16, term: UInt64, index: UInt64, offset: UInt64, tag: UInt64?)
    /// DONE: records that a backup is complete.
    case done
    /// LISTED: tells one node that the list of logouts is current.
    case listed
}

extension CommandTable {
    static let backup: [CommandRow] = [
        .init(
            "HOLDFAST BACKUP subcommand [argument...]",
            "Takes and downloads snapshots for a backup.",
            .admin,
            .cluster,
            .report
        ),
        .init(
            "HOLDFAST BACKUP CUT group",
            "Returns the term and index of a current snapshot.",
            .admin,
            .cluster,
            .report,
            RequestReader.cutBackup
        ),
        .init(
            "HOLDFAST BACKUP READ group term index offset [tag]",
            "Returns a snapshot's size, its tag, and the chunk at an offset.",
            .admin,
            .cluster,
            .report,
            RequestReader.readBackup
        ),
        .init(
            "HOLDFAST BACKUP DONE",
            "Records that a backup is complete, for the metric of its age.",
            .admin,
            .cluster,
            .report,
            local: .backup(.done)
        ),
        .init(
            "HOLDFAST BACKUP LISTED",
            "Reports to this node that the list of logouts is current, for the metric of its age.",
            .app,
            .cluster,
            .report,
            local: .backup(.listed)
        ),
    ]
}

extension RequestReader {
    func cutBackup(_ frame: RequestFrame) throws(ErrorReply) -> Operation {
        .local(.backup(.snapshot(group: try number(frame, 3))))
    }

    func readBackup(_ frame: RequestFrame) throws(ErrorReply) -> Operation {
        guard frame.count <= 8 else { throw .arity("holdfast|backup|read") }
        let command = BackupCommand.read(
            group: try number(frame, 3),
            term: try number(frame, 4),
            index: try number(frame, 5),
            offset: try number(frame, 6),
            tag: frame.count == 8 ? try number(frame, 7) : nil
        )
        return .local(.backup(command))
    }
}

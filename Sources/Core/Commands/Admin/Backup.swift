// `HOLDFAST BACKUP`, which `holdfast backup` sends to the leaders.
//
// CUT ensures that the shard group has a current snapshot, and returns the term and index that
// identify it. READ downloads that snapshot in chunks. The tag identifies the snapshot's file, so
// that a download does not mix two files: a later file of the same snapshot may be encrypted with
// another key. LOG returns the entries that follow, for `holdfast backup --follow`.

import HoldfastWire

/// A step of a backup. The numbers are checked only against the range of their type.
package enum BackupCommand: Hashable, Sendable {
    /// CUT or LOG, which the group's leader answers.
    case atLeader(group: UInt16, BackupStep)
    /// READ: reads part of a snapshot file.
    case read(group: UInt16, term: UInt64, index: UInt64, offset: UInt64, tag: UInt64?)
    case done
    /// CURRENT: tells one node that the followed backup is current.
    case current
    case settings
}

/// What a backup asks of a leader that has applied all acknowledged entries.
package enum BackupStep: Hashable, Sendable {
    case snapshot
    /// The entries after this one.
    case log(term: UInt64, index: UInt64)
}

extension CommandTable {
    static let backup: [CommandRow] = [
        CommandRow(
            "HOLDFAST BACKUP subcommand [argument...]",
            "Takes and downloads snapshots for a backup.",
            .admin
        ),
        CommandRow(
            "HOLDFAST BACKUP CUT group",
            "Returns the term and index of a current snapshot.",
            .admin,
            RequestReader.cutBackup
        ),
        CommandRow(
            "HOLDFAST BACKUP READ group term index offset [tag]",
            "Returns a snapshot's size, its tag, and the chunk at an offset.",
            .admin,
            RequestReader.readBackup
        ),
        CommandRow(
            "HOLDFAST BACKUP DONE",
            "Records that a backup is complete, for the metric of its age.",
            .admin,
            local: .backup(.done)
        ),
        CommandRow(
            "HOLDFAST BACKUP LOG group term index",
            "Returns sealed entries after this one, as far as the leader has them.",
            .admin,
            RequestReader.readLog
        ),
        CommandRow(
            "HOLDFAST BACKUP SETTINGS",
            "Returns a checksum of the configuration and the keys, and the sealed configuration.",
            .admin,
            local: .backup(.settings)
        ),
        CommandRow(
            "HOLDFAST BACKUP CURRENT",
            "Reports to this node that the followed backup is current, for the metric of its age.",
            .admin,
            local: .backup(.current)
        ),
    ].map { $0.with(.servesBackup) }
}

extension RequestReader {
    func cutBackup(_ frame: RequestFrame) throws(ErrorReply) -> Operation {
        .local(.backup(.atLeader(group: try number(frame, 3), .snapshot)))
    }

    func readLog(_ frame: RequestFrame) throws(ErrorReply) -> Operation {
        let step = BackupStep.log(term: try number(frame, 4), index: try number(frame, 5))
        return .local(.backup(.atLeader(group: try number(frame, 3), step)))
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

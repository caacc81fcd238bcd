// The errors of the log store. There are three main kinds, which the server must distinguish:
// - refused: the directory belongs to another node or is in use, or a key is missing. The data is
//   intact.
// - damage: the directory is this node's, but durable data is missing or changed. The node must not
//   vote, because it may have forgotten a vote or an acknowledged entry. Unreadable data counts as
//   damage, too: treated as an I/O error, it would end every later startup in the same way.
// - io: a call to the disk failed with an unknown result. The store cannot be used any more.

package import Bytes
package import RaftCore
package import Sealing

/// Processes the sections of a snapshot in order. Throws if they cannot be decoded.
package typealias SectionConsumer = (_ section: ArraySlice<UInt8>) throws(DecodeError) -> Void

/// The reason why the store failed. The description says what to do next.
package enum LogStoreError: Error, Hashable, Sendable {
    /// The directory is for another cluster, node or number of shard groups, or SQLite does not
    /// apply a setting there on which durability depends.
    case unsuitable(String)
    /// The directory has a format that this build does not support.
    case unknownFormat(directory: String, found: UInt32)
    /// Another process, or another store in this process, has the directory open.
    case inUse(directory: String)
    /// A restore into the directory was interrupted.
    case unfinishedRestore(directory: String)
    /// Data is sealed with a missing key. The data is not damaged.
    case missingKey(KeyID, of: String)
    /// Unencrypted data cannot be sealed, because the disk has too little free space. Nothing was
    /// done.
    case noSpaceToSeal(directory: String, needed: UInt64, free: UInt64)
    /// Durable data is missing or changed. The node must not vote.
    case damage(Damage)
    /// A call to the disk failed with an unknown result. Stop the process; never retry.
    case io(call: String, reason: String)
    /// A small file could not be replaced because the disk is full. It is unchanged.
    case noSpace(call: String)
    /// A directory could not be synced: names in it may be lost, and a later sync may wrongly
    /// report success. Stop the process; never retry.
    case namesNotDurable(directory: String, reason: String)
    /// An entry exceeds the limit. Nothing was written, and the store can still be used.
    case entryTooLarge(GroupID, LogIndex, bytes: Int)
    /// A received snapshot is invalid. It was discarded; the store and its older snapshots are
    /// unchanged.
    case invalidSnapshot(GroupID, LogPosition, DecodeError)
    case closed
}

/// Stored data that is missing or changed.
package enum Damage: Hashable, Sendable {
    case missingFile(String)
    /// The identity file is unreadable.
    case identity
    /// The sidecar, which records the last durable row, is unreadable.
    case sidecar
    /// The vote file is unreadable.
    case votes
    /// The vote file is outdated: the node has cast later votes.
    case oldVotes
    /// A snapshot covers entries after the end of the group's log, although this node is the only
    /// voter and so stores each entry before it applies it.
    case oldLog(GroupID, last: LogIndex, snapshot: LogIndex)
    /// The log ends before the row that the sidecar records as durable.
    case shorterThanDurable(last: UInt64, durable: UInt64)
    /// The durable row was replaced by another one.
    case otherHistory(sequence: UInt64)
    /// The bytes of a row have changed.
    case row(sequence: UInt64, DecodeError)
    /// Rows inside the log are missing.
    case missingRow(sequence: UInt64)
    /// A row does not continue the previous one.
    case brokenChain(sequence: UInt64)
    /// A row contains a group that this node does not have.
    case unknownGroup(sequence: UInt64, GroupID)
    /// A group's entries are not consecutive.
    case gap(sequence: UInt64, GroupID, LogIndex)
    /// A group's terms decrease, or exceed the term of its hard state.
    case terms(GroupID)
    /// The record of the log's start is missing or invalid.
    case start
    /// The sidecar is older than the start of the log, although it was synced before the start
    /// moved.
    case sidecarBehind(durable: UInt64, start: UInt64)
    /// A group's log does not start where the row says.
    case base(sequence: UInt64, GroupID, LogIndex)
    /// A snapshot file has changed.
    case snapshot(file: String, DecodeError)
    /// No snapshot covers the entries up to `base`, after which the group's log starts.
    case noSnapshot(GroupID, base: LogIndex)
    /// A backup has changed, at this offset or soon after.
    case backup(file: String, offset: UInt64, DecodeError)
    /// SQLite reports that the database file is malformed.
    case database(reason: String)
    /// The disk cannot read a file, or a part of it.
    case unreadable(file: String, reason: String)
}

extension Damage {
    /// Whether the damage is a disk fault that the node can repair from other nodes. `false` for:
    /// - data that is intact but invalid. It comes from another build or from a bug, so every node
    ///   would have the same problem;
    /// - data that no other node can replace, such as this node's identity and votes.
    package var isDiskFault: Bool {
        switch self {
        // Without the sidecar, the node cannot check that its votes are up to date.
        case .missingFile(let path):
            ![DataDirectory.identityName, DataDirectory.sidecarName].contains(where: path.hasSuffix)
        case .shorterThanDurable, .otherHistory, .missingRow, .brokenChain, .start, .sidecarBehind,
            .noSnapshot, .database, .unreadable:
            true
        case .row(_, let error), .snapshot(_, let error):
            error == .checksumMismatch || error == .truncated
        case .identity, .sidecar, .votes, .oldVotes, .oldLog, .unknownGroup, .gap, .terms, .base,
            .backup:
            false
        }
    }
}

extension LogStoreError: CustomStringConvertible {
    package var description: String {
        switch self {
        case .unsuitable(let reason): reason
        case .unknownFormat(let directory, let found):
            "\(directory) has format \(found), for cluster level \(Int(found) - 6), but this "
                + "version only supports levels up to \(ClusterLevel.latest). Start the version of "
                + "holdfastd that wrote it. Nothing was changed."
        case .inUse(let directory):
            "\(directory) is already open. Stop the other process, or configure another directory."
        case .unfinishedRestore(let directory):
            "the restore into \(directory) was interrupted. Run 'holdfast restore' again."
        case .missingKey(let key, let name):
            "\(name) is sealed with the key \(key), which this node does not have. Add it to the "
                + "keys that the configuration names under 'at-rest'. 'holdfast keys list FILE' "
                + "shows the keys in a file; 'holdfast keys add FILE \(key)' adds a removed one."
        case .noSpaceToSeal(let directory, let needed, let free):
            "encrypting the data in \(directory) needs \(needed) bytes of free space, but only "
                + "\(free) are free. Free some space and start again, or start with "
                + "'encryption: off' as before."
        case .damage(.backup(let file, 0, .unknownTag(let version))):
            "\(file) is a backup of format \(version), which this version cannot read. "
                + "Use the version of Holdfast that wrote it."
        case .damage(.backup(let file, let offset, .truncated)):
            "\(file) is not an intact backup: it is cut short in the part that begins at byte "
                + "\(offset). Check the program that wrote or copied it, or use another copy."
        case .damage(.backup(let file, let offset, .trailingBytes)):
            "\(file) is not an intact backup: unexpected data follows at byte \(offset) or later. "
                + "Check that nothing was appended to it, such as a second backup."
        case .damage(.backup(let file, let offset, let error)):
            "\(file) is not an intact backup: it is damaged at byte \(offset) or soon after "
                + "(\(error)). Use another copy of it."
        case .damage(let damage):
            "\(damage) This node may have forgotten a vote or an acknowledged entry and must not "
                + "vote. Keep the directory, and check the disk. "
                + (damage.isDiskFault
                    ? "Start again: if other nodes have the log, the node gets it from them and "
                        + "logs that. If it stops like this again, replace "
                    : "Other nodes cannot repair this. Replace ")
                + "it with a node that has a new id ('holdfast members replace'); if there "
                + "are no other nodes, create a new cluster from a backup ('holdfast restore'). "
                + "Never start it with an empty directory under its old id."
        case .io(let call, let reason):
            "\(call) failed: \(reason). Check the path, its owner and the disk, and start again."
        case .noSpace(let call): "\(call) failed: the disk is full. Free some space."
        case .namesNotDurable(let directory, let reason):
            "fsync of \(directory) failed: \(reason). It is unknown which file names reached the "
                + "disk. Check the disk, and start again."
        case .entryTooLarge(let group, let index, let bytes):
            "entry \(index.rawValue) of group \(group.rawValue) has \(bytes) bytes, but at most "
                + "\(Limits.entryBytesMax) can be stored. Lower the limit on commands."
        case .invalidSnapshot(let group, let position, let error):
            "the snapshot of group \(group.rawValue) at entry \(position.index.rawValue) that was "
                + "received is invalid (\(error)). The node requests it again."
        case .closed:
            "the log store was closed. Open it again."
        }
    }
}

extension Damage: CustomStringConvertible {
    package var description: String {
        switch self {
        case .missingFile(let path):
            "\(path) is missing."
        case .identity:
            "The identity file is unreadable."
        case .sidecar:
            "The file 'durable', which records the last durable row of the log, is unreadable."
        case .votes:
            "The file 'votes' is unreadable."
        case .oldVotes:
            "The file 'votes' is outdated: the log or the file 'durable' records later votes."
        case .shorterThanDurable(let last, let durable):
            "The log ends at row \(last), but row \(durable) was durable."
        case .otherHistory(let sequence):
            "Row \(sequence) of the log differs from the one that was durable."
        case .row(let sequence, let error):
            "Row \(sequence) of the log is unreadable (\(error))."
        case .missingRow(let sequence):
            "Row \(sequence) of the log is missing."
        case .brokenChain(let sequence):
            "Row \(sequence) of the log does not continue the row before it."
        case .unknownGroup(let sequence, let group):
            "Row \(sequence) of the log contains group \(group.rawValue), which does not exist."
        case .gap(let sequence, let group, let index):
            "Row \(sequence) of the log leaves a gap before entry \(index.rawValue) of group "
                + "\(group.rawValue)."
        case .terms(let group):
            "The terms in the log of group \(group.rawValue) decrease, or exceed its current term."
        case .start:
            "The record of the log's start is unreadable."
        case .oldLog(let group, let last, let snapshot):
            "The log of group \(group.rawValue) ends at entry \(last.rawValue), but a snapshot "
                + "covers entries up to \(snapshot.rawValue): the log is outdated."
        case .sidecarBehind(let durable, let start):
            "The file 'durable' records row \(durable) as the last durable one, but the log starts "
                + "after row \(start)."
        case .base(let sequence, let group, let index):
            "Row \(sequence) of the log makes group \(group.rawValue) start after entry "
                + "\(index.rawValue), which the group does not have."
        case .snapshot(let file, let error):
            "The snapshot \(file) is unreadable (\(error))."
        case .noSnapshot(let group, let base):
            "No snapshot of group \(group.rawValue) covers entry \(base.rawValue), after which its "
                + "log starts."
        case .backup(let file, let offset, let error):
            "The backup \(file) is damaged at byte \(offset) or soon after (\(error))."
        case .database(let reason):
            "SQLite reports that the log is malformed (\(reason))."
        case .unreadable(let file, let reason):
            "\(file) cannot be read (\(reason))."
        }
    }
}

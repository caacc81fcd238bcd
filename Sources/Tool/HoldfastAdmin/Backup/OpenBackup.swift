// A backup with the log that continues it, and what can be said about its end.

import LogStore
import NodeData
import RaftCore
package import Sealing
import StateMachine

package struct OpenBackup {
    /// The follower reports each second. The rest is for slow disks, and for clocks that differ.
    private static let reportSecondsMax: Int64 = 5
    /// The time for an operator to copy the directory to all nodes, and to restore it there.
    private static let copySecondsMax: Int64 = 900
    /// A cluster that has not answered for longer has probably run out of the follower's reach.
    private static let outageSecondsMax: Int64 = 86_400

    /// For messages.
    package let name: String
    let snapshots: BackupReader
    let log: BackupLog?
    let openedAt = CreationTime.now

    var header: BackupHeader { snapshots.header }
    var ends: [LogPosition] { log?.ends ?? snapshots.positions }

    /// A report from before the snapshots says nothing about the time after them.
    private var progress: BackupProgress? {
        log?.progress.flatMap { $0.completeUntil >= header.takenAt ? $0 : nil }
    }

    /// All that was acknowledged before this time is in the backup.
    package var completeUntil: CreationTime {
        CreationTime(milliseconds: progress?.completeUntil ?? header.takenAt)
    }

    package var gap: String? { log?.gap }

    /// Returns why sessions may have ended after `completeUntil`; `nil` if the cluster stopped
    /// then. Only a running follower can know that: here, or at the moment of a recent copy.
    func doubt(at now: CreationTime) -> String? {
        guard gap == nil, let silent = progress?.silentAt.map(CreationTime.init(milliseconds:))
        else {
            return gap ?? "the cluster may have run on"
        }
        let read = log?.copiedAt.map(CreationTime.init(milliseconds:)) ?? now
        guard read.unixSeconds - silent.unixSeconds <= Self.reportSecondsMax else {
            return "its follower had stopped, or this is a copy of a copy, so the cluster may "
                + "have run unseen since"
        }
        return now.unixSeconds - silent.unixSeconds <= Self.copySecondsMax
            && now.unixSeconds - completeUntil.unixSeconds <= Self.outageSecondsMax
            ? nil : "the cluster may have run unseen since"
    }

    /// Decrypts and decodes the state of a group, and applies its log.
    func stateMachine(of number: Int) throws(LogStoreError) -> StateMachine {
        let group = GroupID(UInt16(number))
        var machine = try StateMachine.load(
            from: { (consume) throws(LogStoreError) in try snapshots.sections(of: group, consume) },
            invalid: { snapshots.invalid(group, $0) }
        )
        try log?.entries(of: group) { try machine.replay($0) }
        return machine
    }
}

extension BackupHeader {
    var taken: CreationTime { CreationTime(milliseconds: takenAt) }
}

extension CreationTime {
    /// An invalid time is 1970.
    fileprivate init(milliseconds: UInt64) {
        self = Self(unixSeconds: Int64(milliseconds / 1_000)) ?? Self(unixSeconds: 0)!
    }
}

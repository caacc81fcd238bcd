// A backup with the log that continues it, and what can be said about its end.

import Bytes
import LogStore
import NodeData
import RaftCore
package import Sealing
import StateMachine

package struct OpenBackup {
    /// After this time, a cluster that did not answer may have run again without its follower.
    private static let silenceSecondsMax: Int64 = 900
    /// A cluster that has not answered for longer has probably run out of the follower's reach.
    private static let outageSecondsMax: Int64 = 86_400

    /// For messages.
    package let name: String
    let snapshots: BackupReader
    let log: BackupLog?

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
    /// then.
    func doubt(at now: CreationTime) -> String? {
        guard gap == nil, let silent = progress?.silentAt.map(CreationTime.init(milliseconds:))
        else {
            return gap ?? "the cluster may have run on"
        }
        return now.unixSeconds - silent.unixSeconds <= Self.silenceSecondsMax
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

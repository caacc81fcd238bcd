// Counts the events of places, devices and erasure, and keeps the times of backup and restore.
// Replicated like `Counters`, from level 4 on.

import Bytes
import Keyspace

package struct Signals: Equatable, Sendable {
    package internal(set) var moved: UInt64 = 0
    package internal(set) var twoPlaces: UInt64 = 0
    package internal(set) var newDevices: UInt64 = 0
    package internal(set) var forgotten: UInt64 = 0
    /// In seconds since 1970; 0 without one. Only the first group has it.
    package internal(set) var lastBackup: UInt64 = 0

    /// Where the data ended from which the cluster was restored. From level 7 on.
    var restoredAt = MachineTime.zero

    /// In the order of the snapshot header.
    var words: [UInt64] { [moved, twoPlaces, newDevices, forgotten, lastBackup] }

    package init() {}

    init(from reader: inout ByteReader) throws(DecodeError) {
        (moved, twoPlaces) = try (reader.readVarint(), reader.readVarint())
        (newDevices, forgotten) = try (reader.readVarint(), reader.readVarint())
        lastBackup = try reader.readVarint()
    }
}

extension StateMachine {
    /// Notes that the old cluster may have gone on. Its backups lack all that the new one stores.
    package mutating func noteRestore() { (signals.lastBackup, signals.restoredAt) = (0, time) }

    /// In Unix seconds; 0 if there was none.
    package var lastBackupDate: UInt64 {
        let time = MachineTime.zero.advanced(by: .seconds(signals.lastBackup))
        return time == .zero ? 0 : dateOffset.date(of: time).millisecondsSince1970 / 1_000
    }
}

// Counts the events of places, devices and erasure, and keeps the time of the last backup.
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
    /// For a restore: the old cluster's backups lack all that the new one will store.
    package mutating func forgetLastBackup() { signals.lastBackup = 0 }

    /// In Unix seconds; 0 if there was none.
    package var lastBackupDate: UInt64 {
        let time = MachineTime.zero.advanced(by: .seconds(signals.lastBackup))
        return time == .zero ? 0 : dateOffset.date(of: time).millisecondsSince1970 / 1_000
    }
}

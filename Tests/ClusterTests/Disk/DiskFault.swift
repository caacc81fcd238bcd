// A fault of a node's disk. The library DiskFaults, with which the node is started, causes it: see
// Tests/Tools/DiskFaults/include/disk_faults.h.

import Foundation

struct DiskFault: CustomStringConvertible {
    enum Kind: String {
        /// The call does nothing and fails.
        case error
        /// The call takes effect, and then fails.
        case late
        /// Like `error`; and the data that a sync should have made durable is gone.
        case lost
        /// Like `error`; and the data that a sync should have made durable can be read, but only
        /// reaches the disk when it is written again, by this process or a later one.
        case forgotten
        /// The call takes long.
        case hang
        /// The power is cut before the call.
        case cut
        /// No call is affected: a sector of `file`, the one with the byte `at`, cannot be read.
        case unreadable
    }

    var kind: Kind
    /// The number of the affected call, from 1; or the number of a byte.
    var at: Int
    /// If set, only calls for this path count.
    var file: String?
    /// If set, only calls with this name count.
    var call: String?
    var errno = EIO
    /// Whether every later call is affected too.
    var isForever = false
    var milliseconds = 0
    /// Decides what a power cut leaves of the data that was not synced.
    var seed: UInt64 = 0

    /// The exit code of a node whose power was cut.
    static let cutCode: Int32 = 99

    var description: String {
        "\(kind) \(errno) at \(call ?? "call") \(at)\(isForever ? " and later" : ""), seed \(seed)"
    }

    /// Returns the environment for a node with its data in `directory`. Calls count from the moment
    /// at which `armed` exists; affected calls are added to `report`.
    func environment(
        directory: String,
        armed: String?,
        report: String
    ) -> [String: String] {
        var variables = [
            "LD_PRELOAD": NodeProcess.executable("libDiskFaults.so"),
            "DISK_FAULT_DIRECTORY": directory,
            "DISK_FAULT_AT": "\(at)",
            "DISK_FAULT_KIND": kind.rawValue,
            "DISK_FAULT_ERRNO": "\(errno)",
            "DISK_FAULT_MILLISECONDS": "\(milliseconds)",
            "DISK_FAULT_SEED": "\(seed)",
            "DISK_FAULT_REPORT": report,
        ]
        if let file { variables["DISK_FAULT_FILE"] = file }
        if let call { variables["DISK_FAULT_CALL"] = call }
        if let armed { variables["DISK_FAULT_ARMED"] = armed }
        if isForever { variables["DISK_FAULT_FOREVER"] = "1" }
        return variables
    }
}

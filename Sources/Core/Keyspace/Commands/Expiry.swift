// The ways in which commands give and change a key's expiry, and the options that express them.

import HoldfastWire

package enum ExpiryChange: Equatable, Sendable {
    /// Removes the expiry (plain SET; GETEX PERSIST).
    case clear
    /// Keeps the expiry (SET KEEPTTL).
    case keep
    /// Sets a new expiry (EX, PX, EXAT, PXAT).
    case to(ExpiryTime)
}

/// A deadline as the client gave it. Negative numbers count as zero.
package enum ExpiryTime: Equatable, Sendable {
    case at(MachineTime)
    /// By the hosts' clocks.
    case onDate(MachineTime)
    /// From the time of the log entry.
    case after(Milliseconds)

    func resolved(in keyspace: borrowing Keyspace) -> MachineTime {
        switch self {
        case .at(let deadline): deadline
        case .onDate(let date): keyspace.dateOffset.time(of: date)
        case .after(let duration): keyspace.time.advanced(by: duration)
        }
    }
}

/// The meaning of the number in an expiry, named after the options of SET.
enum ExpiryUnit {
    case ex, px, exat, pxat
}

extension Call {
    /// Reads a deadline. SET and GETEX need a positive number; to EXPIRE, others mean "now".
    func expiry(
        _ index: Int,
        _ unit: ExpiryUnit,
        mustBePositive: Bool = true
    ) throws(ErrorReply) -> ExpiryTime {
        let factor: Int64 = unit == .ex || unit == .exat ? 1_000 : 1
        let (count, overflow) = try integer(index).multipliedReportingOverflow(by: factor)
        guard !overflow, count > 0 || !mustBePositive else {
            throw ErrorReply("ERR invalid expire time in '\(command.name)' command")
        }
        let milliseconds = UInt64(clamping: count)
        guard unit == .exat || unit == .pxat else { return .after(Milliseconds(milliseconds)) }
        return .onDate(MachineTime(millisecondsSince1970: milliseconds))
    }

    /// Reads the options of SET or GETEX from `start` on; `nil` if none concerns the expiry.
    /// `keyword` stands for `change`, and `other` consumes the remaining options. As in Redis, an
    /// option may be repeated, and only its last number is read.
    func expiryOptions(
        from start: Int,
        _ keyword: StaticString,
        means change: ExpiryChange,
        other: (Int) -> Bool = { _ in false }
    ) throws(ErrorReply) -> ExpiryChange? {
        var hasKeyword = false
        var time: (unit: ExpiryUnit, index: Int)?
        var index = start
        while index < count {
            if let unit = unit(index) {
                index += 1
                guard index < count, !hasKeyword, unit == time?.unit ?? unit else { throw .syntax }
                time = (unit, index)
            } else if equals(index, keyword), time == nil {
                hasKeyword = true
            } else if !other(index) {
                throw .syntax
            }
            index += 1
        }
        guard let time else { return hasKeyword ? change : nil }
        return .to(try expiry(time.index, time.unit))
    }

    private func unit(_ index: Int) -> ExpiryUnit? {
        if equals(index, "EX") { return .ex }
        if equals(index, "PX") { return .px }
        if equals(index, "EXAT") { return .exat }
        return equals(index, "PXAT") ? .pxat : nil
    }
}

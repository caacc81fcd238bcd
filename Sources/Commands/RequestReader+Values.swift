// Parses the Redis-compatible commands for values: SET and related commands, expiry, SCAN. Checks
// and error texts are those of Redis 7.0, except for the size limits in `RequestBounds`.

import HoldfastWire
import StateMachine

extension RequestReader {
    func get(_ frame: RequestFrame) throws(RequestError) -> Operation {
        try keyed(frame) { .read(.get($0)) }
    }

    func getdel(_ frame: RequestFrame) throws(RequestError) -> Operation {
        try keyed(frame) { .write(.getAndDelete($0), .valueOrNull) }
    }

    func strlen(_ frame: RequestFrame) throws(RequestError) -> Operation {
        try keyed(frame) { .read(.length($0)) }
    }

    func ttl(_ frame: RequestFrame) throws(RequestError) -> Operation {
        try keyed(frame) { .read(.timeToLive($0, .seconds)) }
    }

    func pttl(_ frame: RequestFrame) throws(RequestError) -> Operation {
        try keyed(frame) { .read(.timeToLive($0, .milliseconds)) }
    }

    func persist(_ frame: RequestFrame) throws(RequestError) -> Operation {
        try keyed(frame) { .write(.persist($0), .integer) }
    }

    func type(_ frame: RequestFrame) throws(RequestError) -> Operation {
        try keyed(frame) { .read(.type($0)) }
    }

    /// Parses a command whose only key is its first argument.
    private func keyed(
        _ frame: RequestFrame,
        _ action: (Key) -> Action
    ) throws(RequestError) -> Operation {
        .keyed(slot: slot(frame, 1), action: action(try key(frame, 1)))
    }

    /// `SET key value [NX|XX] [GET] [EX s|PX ms|EXAT s|PXAT ms|KEEPTTL]`
    func set(_ frame: RequestFrame) throws(RequestError) -> Operation {
        var set = SetValue(key: try key(frame, 1), value: try value(frame, 2))
        var keepsExpiry = false
        var expiry: ExpiryOption?
        var index = 3
        while index < frame.count {
            if frame.equals(index, "NX"), set.condition != .ifPresent {
                set.condition = .ifAbsent
            } else if frame.equals(index, "XX"), set.condition != .ifAbsent {
                set.condition = .ifPresent
            } else if frame.equals(index, "GET") {
                set.reply = .oldValue
            } else if frame.equals(index, "KEEPTTL"), expiry == nil {
                keepsExpiry = true
            } else {
                guard !keepsExpiry else { throw .syntax }
                expiry = try expiryOption(frame, &index, replacing: expiry)
            }
            index += 1
        }
        if keepsExpiry { set.expiry = .keep }
        if let expiry { set.expiry = try expiryChange(frame, expiry, "set") }
        let format: ReplyFormat = set.reply == .oldValue ? .valueOrNull : .okOrNull
        return .keyed(slot: slot(frame, 1), action: .write(.set(set), format))
    }

    func setnx(_ frame: RequestFrame) throws(RequestError) -> Operation {
        let set = SetValue(
            key: try key(frame, 1),
            value: try value(frame, 2),
            condition: .ifAbsent
        )
        return .keyed(slot: slot(frame, 1), action: .write(.set(set), .oneOrZero))
    }

    func setex(_ frame: RequestFrame) throws(RequestError) -> Operation {
        try setExpiring(frame, .seconds, "setex")
    }

    func psetex(_ frame: RequestFrame) throws(RequestError) -> Operation {
        try setExpiring(frame, .milliseconds, "psetex")
    }

    private func setExpiring(
        _ frame: RequestFrame,
        _ unit: TimeUnit,
        _ name: String
    ) throws(RequestError) -> Operation {
        let count = try integer(frame, 2)
        let duration = try duration(count, unit, name)
        let set = SetValue(
            key: try key(frame, 1),
            value: try value(frame, 3),
            expiry: .to(.after(duration))
        )
        return .keyed(slot: slot(frame, 1), action: .write(.set(set), .okOrNull))
    }

    /// `GETEX key [EX s|PX ms|EXAT s|PXAT ms|PERSIST]`
    func getex(_ frame: RequestFrame) throws(RequestError) -> Operation {
        let key = try key(frame, 1)
        guard frame.count > 2 else {
            return .keyed(slot: slot(frame, 1), action: .read(.get(key)))
        }
        var index = 2
        var clearsExpiry = false
        var expiry: ExpiryOption?
        while index < frame.count {
            if frame.equals(index, "PERSIST"), expiry == nil {
                clearsExpiry = true
            } else {
                guard !clearsExpiry else { throw .syntax }
                expiry = try expiryOption(frame, &index, replacing: expiry)
            }
            index += 1
        }
        var change = ExpiryChange.clear
        if let expiry { change = try expiryChange(frame, expiry, "getex") }
        return .keyed(
            slot: slot(frame, 1),
            action: .write(.getAndExpire(key, change), .valueOrNull)
        )
    }

    func expire(_ frame: RequestFrame) throws(RequestError) -> Operation {
        try expire(frame, .seconds, isAbsolute: false, "expire")
    }

    func pexpire(_ frame: RequestFrame) throws(RequestError) -> Operation {
        try expire(frame, .milliseconds, isAbsolute: false, "pexpire")
    }

    func expireat(_ frame: RequestFrame) throws(RequestError) -> Operation {
        try expire(frame, .seconds, isAbsolute: true, "expireat")
    }

    func pexpireat(_ frame: RequestFrame) throws(RequestError) -> Operation {
        try expire(frame, .milliseconds, isAbsolute: true, "pexpireat")
    }

    /// `EXPIRE key n [NX|XX|GT|LT]` and its three variants.
    private func expire(
        _ frame: RequestFrame,
        _ unit: TimeUnit,
        isAbsolute: Bool,
        _ name: String
    ) throws(RequestError) -> Operation {
        let key = try key(frame, 1)
        let count = try integer(frame, 2)
        let condition = try expireCondition(frame)
        let milliseconds = try milliseconds(count, unit, name)
        // A time in the past deletes the key, as in Redis.
        let clamped = Milliseconds(UInt64(max(0, milliseconds)))
        let time: ExpiryTime =
            isAbsolute
            ? .at(MachineTime(millisecondsSince1970: clamped.count)) : .after(clamped)
        return .keyed(
            slot: slot(frame, 1),
            action: .write(.expire(key, time, condition), .integer)
        )
    }

    private func expireCondition(
        _ frame: RequestFrame
    ) throws(RequestError) -> ExpireCondition {
        var (nx, xx, gt, lt) = (false, false, false, false)
        for index in 3..<max(3, frame.count) {
            if frame.equals(index, "NX") {
                nx = true
            } else if frame.equals(index, "XX") {
                xx = true
            } else if frame.equals(index, "GT") {
                gt = true
            } else if frame.equals(index, "LT") {
                lt = true
            } else {
                let option = Self.excerpt(frame, index, Self.excerptBytesMax)
                throw RequestError("ERR Unsupported option \(option)")
            }
        }
        if nx, xx || gt || lt {
            throw RequestError(
                "ERR NX and XX, GT or LT options at the same time are not compatible"
            )
        }
        if gt, lt {
            throw RequestError("ERR GT and LT options at the same time are not compatible")
        }
        if nx { return .ifPersistent }
        if gt { return .ifLater }
        if lt { return xx ? .ifExpiringAndEarlier : .ifEarlier }
        return xx ? .ifExpiring : .always
    }

    /// `SCAN cursor [MATCH p] [COUNT n] [TYPE t]`
    func scan(_ frame: RequestFrame) throws(RequestError) -> Operation {
        let text = frame.string(1)
        guard let number = UInt64(text), text.first != "+",
            let cursor = ScanCursor(rawValue: number)
        else { throw RequestError("ERR invalid cursor") }
        var scan = ScanAction(
            position: cursor.position,
            count: 10,
            pattern: nil,
            includesStrings: true
        )
        var index = 2
        while index < frame.count {
            guard index + 1 < frame.count else { throw .syntax }
            if frame.equals(index, "MATCH") {
                guard frame.byteCount(index + 1) <= RequestBounds.patternBytesMax else {
                    throw RequestError(
                        "ERR the pattern has more than \(RequestBounds.patternBytesMax) bytes"
                    )
                }
                scan.pattern = GlobPattern(frame.bytes(index + 1))
            } else if frame.equals(index, "COUNT") {
                let count = try integer(frame, index + 1)
                guard count >= 1 else { throw .syntax }
                scan.count = min(Int(clamping: count), RequestBounds.scanKeysMax)
            } else if frame.equals(index, "TYPE") {
                scan.includesStrings = frame.equals(index + 1, "STRING")
            } else {
                throw .syntax
            }
            index += 2
        }
        return .multiGroup(.scan(cursor, scan))
    }

    // MARK: Several keys

    func mget(_ frame: RequestFrame) throws(RequestError) -> Operation { try keys(frame, .get) }

    func del(_ frame: RequestFrame) throws(RequestError) -> Operation { try keys(frame, .delete) }

    func exists(_ frame: RequestFrame) throws(RequestError) -> Operation {
        try keys(frame, .exists)
    }

    private func keys(
        _ frame: RequestFrame,
        _ command: MultiKeyCommand
    ) throws(RequestError) -> Operation {
        guard frame.count - 1 <= RequestBounds.keysMax else {
            throw RequestError("ERR more than \(RequestBounds.keysMax) keys in one command")
        }
        var keys: [Key] = []
        keys.reserveCapacity(frame.count - 1)
        for index in 1..<frame.count { keys.append(try key(frame, index)) }
        let bytes = keys.reduce(0) { $0 + $1.bytes.count }
        guard command != .delete || bytes <= RequestBounds.deletedKeyBytesMax else {
            throw RequestError(
                "ERR the keys have more than \(RequestBounds.deletedKeyBytesMax) bytes together; "
                    + "delete them in several commands"
            )
        }
        guard keys.count > 1 else {
            return .keyed(slot: slot(frame, 1), action: command.action(keys))
        }
        return .multiGroup(.keys(command, keys))
    }

    // MARK: Times

    /// An `EX`, `PX`, `EXAT` or `PXAT` option whose number is not parsed yet.
    private struct ExpiryOption {
        var unit: TimeUnit
        var isAbsolute: Bool
        var numberIndex: Int
    }

    /// Reads `EX s`, `PX ms`, `EXAT s` or `PXAT ms` at `index`, and advances `index` to the number.
    /// As in Redis, the same option may be repeated, and only its last number is used.
    private func expiryOption(
        _ frame: RequestFrame,
        _ index: inout Int,
        replacing previous: ExpiryOption?
    ) throws(RequestError) -> ExpiryOption {
        let unit: TimeUnit
        let isAbsolute: Bool
        if frame.equals(index, "EX") {
            (unit, isAbsolute) = (.seconds, false)
        } else if frame.equals(index, "PX") {
            (unit, isAbsolute) = (.milliseconds, false)
        } else if frame.equals(index, "EXAT") {
            (unit, isAbsolute) = (.seconds, true)
        } else if frame.equals(index, "PXAT") {
            (unit, isAbsolute) = (.milliseconds, true)
        } else {
            throw .syntax
        }
        if let previous, previous.unit != unit || previous.isAbsolute != isAbsolute {
            throw .syntax
        }
        index += 1
        guard index < frame.count else { throw .syntax }
        return ExpiryOption(unit: unit, isAbsolute: isAbsolute, numberIndex: index)
    }

    /// Parses the number of an expiry option. `name` is the command's name, for errors.
    private func expiryChange(
        _ frame: RequestFrame,
        _ option: ExpiryOption,
        _ name: String
    ) throws(RequestError) -> ExpiryChange {
        let length = try duration(try integer(frame, option.numberIndex), option.unit, name)
        return .to(
            option.isAbsolute
                ? .at(MachineTime(millisecondsSince1970: length.count)) : .after(length)
        )
    }

    /// Converts a time to milliseconds. It must be above zero and fit into 63 bits.
    private func duration(
        _ count: Int64,
        _ unit: TimeUnit,
        _ name: String
    ) throws(RequestError) -> Milliseconds {
        let milliseconds = try milliseconds(count, unit, name)
        guard milliseconds > 0 else { throw .invalidExpire(name) }
        return Milliseconds(UInt64(milliseconds))
    }

    private func milliseconds(
        _ count: Int64,
        _ unit: TimeUnit,
        _ name: String
    ) throws(RequestError) -> Int64 {
        guard case .seconds = unit else { return count }
        let (milliseconds, overflow) = count.multipliedReportingOverflow(by: 1_000)
        guard !overflow else { throw .invalidExpire(name) }
        return milliseconds
    }
}

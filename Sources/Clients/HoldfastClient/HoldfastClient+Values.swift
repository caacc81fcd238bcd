// Reads and writes plain values. A second execution of a write can overwrite what another client
// wrote in between, so a write with an unknown outcome is retried only if the caller allows it.

import HoldfastWire

extension HoldfastClient {
    /// When a write is retried.
    public enum Repetition: Hashable, Sendable {
        /// Only if it is certain that the write did not take effect. Otherwise the call throws
        /// ``HoldfastError/Code/outcomeUnknown``.
        case whenNotDone
        /// Even if the write may have taken effect. Use this for values with a single writer: the
        /// write may be applied twice and overwrite another client's later write.
        case always

        fileprivate var effect: CallEffect { self == .always ? .idempotent : .atMostOnce }
    }

    /// Reads a value. A key has up to 4,096 bytes of UTF-8. `deadline` limits the whole call and
    /// must be above zero; `nil` means ``Configuration/deadline``.
    ///
    /// - Returns: The value; `nil` if there is none.
    public func get(
        _ key: String,
        deadline: Duration? = nil
    ) async throws(HoldfastError) -> [UInt8]? {
        switch try await send(Arguments("GET", key).list, key, .read, deadline) {
        case .null: return nil
        case .bulk(let value): return Array(value)
        default: throw .malformedReply("GET")
        }
    }

    /// Writes a value, replacing an existing one. The key and `deadline` are as for
    /// ``get(_:deadline:)``, and the server limits the size of the value. `timeToLive` is at least
    /// a millisecond, and is rounded up to milliseconds; with `nil` the value does not expire.
    public func set(
        _ key: String,
        _ value: [UInt8],
        expiresAfter timeToLive: Duration? = nil,
        repetition: Repetition = .whenNotDone,
        deadline: Duration? = nil
    ) async throws(HoldfastError) {
        let arguments = try setArguments(key, value, timeToLive)
        guard case .status = try await send(arguments, key, repetition.effect, deadline) else {
            throw .malformedReply("SET")
        }
    }

    /// Writes a value if the key does not exist. A write with an unknown outcome is never retried:
    /// the retry could find the first attempt's value and wrongly return `false`. The arguments are
    /// as for ``set(_:_:expiresAfter:repetition:deadline:)``.
    ///
    /// - Returns: Whether the value was written; `false` if the key already existed.
    public func setIfAbsent(
        _ key: String,
        _ value: [UInt8],
        expiresAfter timeToLive: Duration? = nil,
        deadline: Duration? = nil
    ) async throws(HoldfastError) -> Bool {
        let arguments = try setArguments(key, value, timeToLive) + [Array("NX".utf8)]
        switch try await send(arguments, key, .atMostOnce, deadline) {
        case .status: return true
        case .null: return false
        default: throw .malformedReply("SET NX")
        }
    }

    /// Removes a value. The key and `deadline` are as for ``get(_:deadline:)``.
    ///
    /// - Returns: Whether the final attempt removed a value.
    @discardableResult
    public func delete(
        _ key: String,
        repetition: Repetition = .whenNotDone,
        deadline: Duration? = nil
    ) async throws(HoldfastError) -> Bool {
        let reply = try await send(Arguments("DEL", key).list, key, repetition.effect, deadline)
        guard case .integer(let count) = reply else { throw .malformedReply("DEL") }
        return count > 0
    }

    private func send(
        _ arguments: [[UInt8]],
        _ key: String,
        _ effect: CallEffect,
        _ deadline: Duration?
    ) async throws(HoldfastError) -> RESPValue {
        let slot = HashSlot.of(Array(key.utf8))
        return try await command(arguments, slot: slot, effect: effect, deadline: deadline)
    }

    private func setArguments(
        _ key: String,
        _ value: [UInt8],
        _ timeToLive: Duration?
    ) throws(HoldfastError) -> [[UInt8]] {
        var arguments = Arguments("SET", key)
        arguments.list.append(value)
        guard let timeToLive else { return arguments.list }
        guard timeToLive > .zero, timeToLive <= Limits.deadlineMax else {
            throw .invalid("the expiry must be above zero and at most a hundred years")
        }
        let (seconds, attoseconds) = timeToLive.components
        // Round up. A millisecond has 10^15 attoseconds.
        let milliseconds =
            seconds * 1_000 + (attoseconds + 999_999_999_999_999) / 1_000_000_000_000_000
        arguments.addOption("PX", String(milliseconds))
        return arguments.list
    }
}

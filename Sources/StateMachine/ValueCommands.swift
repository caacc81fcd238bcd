// The options of the Redis-compatible write commands: expiry, conditions, and the reply of SET. The
// comments name the corresponding Redis options.

/// SET and its variants.
package struct SetValue: Equatable, Sendable {
    package var key: Key
    package var value: ArraySlice<UInt8>
    package var expiry: ExpiryChange
    package var condition: SetCondition
    package var reply: SetReply

    package init(
        key: Key,
        value: ArraySlice<UInt8>,
        expiry: ExpiryChange = .clear,
        condition: SetCondition = .always,
        reply: SetReply = .status
    ) {
        self.key = key
        self.value = value
        self.expiry = expiry
        self.condition = condition
        self.reply = reply
    }
}

/// A change of a key's expiry.
package enum ExpiryChange: Equatable, Sendable {
    /// Removes the expiry (plain SET; GETEX PERSIST).
    case clear
    /// Keeps the expiry (SET KEEPTTL; plain GETEX).
    case keep
    /// Sets a new expiry (EX, PX, EXAT, PXAT).
    case to(ExpiryTime)
}

/// A deadline as the client gave it.
package enum ExpiryTime: Equatable, Sendable {
    /// EXAT, PXAT, EXPIREAT, PEXPIREAT. Times before 1970 are passed as zero.
    case at(MachineTime)
    /// EX, PX, EXPIRE, PEXPIRE: from the entry's machine time. Negative durations are passed as
    /// zero.
    case after(Milliseconds)

    func resolved(at now: MachineTime) -> MachineTime {
        switch self {
        case .at(let deadline): deadline
        case .after(let duration): now.advanced(by: duration)
        }
    }
}

/// The condition under which SET stores.
package enum SetCondition: UInt8, Equatable, Sendable {
    case always = 0
    /// NX.
    case ifAbsent = 1
    /// XX.
    case ifPresent = 2
}

/// The reply of SET.
package enum SetReply: UInt8, Equatable, Sendable {
    case status = 0
    /// GET: the previous value, whether or not the new one was stored.
    case oldValue = 1
}

/// The condition under which EXPIRE takes effect, as in Redis 7.0.
package enum ExpireCondition: UInt8, Equatable, Sendable {
    case always = 0
    /// NX: only if the key has no expiry.
    case ifPersistent = 1
    /// XX: only if the key has an expiry.
    case ifExpiring = 2
    /// GT: only to a later time; no expiry counts as infinitely late. Equal to XX GT.
    case ifLater = 3
    /// LT: only to an earlier time; no expiry counts as infinitely late.
    case ifEarlier = 4
    /// XX LT.
    case ifExpiringAndEarlier = 5

    func allows(_ deadline: MachineTime, replacing current: MachineTime?) -> Bool {
        switch self {
        case .always: true
        case .ifPersistent: current == nil
        case .ifExpiring: current != nil
        case .ifLater: current.map { deadline > $0 } ?? false
        case .ifEarlier: current.map { deadline < $0 } ?? true
        case .ifExpiringAndEarlier: current.map { deadline < $0 } ?? false
        }
    }
}

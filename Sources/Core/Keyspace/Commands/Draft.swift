// Lets a script build on the effects of another that are proposed, and not applied yet.
//
// The version that a key will get is not known before that. So the later script's guard names the
// content that it has seen, by a keyed hash. Any key with that content gives the same result,
// whichever write has left it. A timeout counts from the time of its entry, which is not known
// either: the guard has the deadline only if the script has read one.

/// The keys that a script has written, as they will be if its guards hold.
package struct Draft: Sendable {
    /// Each replica hashes a key for each script that builds on it.
    static let bytesMax = 16 * 1024

    let keyspace: Keyspace
}

extension KeyGuard {
    /// A version has only 56 bits.
    fileprivate static let contentFlag: UInt64 = 1 << 63

    var isByContent: Bool { version >= Self.contentFlag }
}

extension Keyspace {
    /// The hash is part of the log's format.
    func contentGuard(of key: DatabaseKey) -> KeyGuard {
        guard let record = find(key) else { return self.guard(of: key) }
        let deadline = records.deadline(record)
        let kind = records.kind(record)
        var sum = UInt64(kind.isString ? 0 : kind.rawValue) << 1 | (deadline == nil ? 0 : 1)
        sum &+= SipHash.hash(value(of: record) ?? [], seed: seed)
        for member in members(of: record) {
            let own = HashSeed(low: SipHash.hash(name(of: member), seed: seed), high: seed.high)
            sum &+= SipHash.hash(value(of: member) ?? [], seed: own)
        }
        return KeyGuard(key: key, version: sum | KeyGuard.contentFlag, deadline: deadline ?? .zero)
    }

    func holds(content expected: KeyGuard) -> Bool {
        guard let record = find(expected.key),
            records.payload(record).count + members[record].bytes <= Draft.bytesMax
        else { return false }
        let found = contentGuard(of: expected.key)
        return found.version == expected.version
            && (expected.deadline == .zero || found.deadline == expected.deadline)
    }
}

extension Call {
    /// Whether its reply, or what it changes, may depend on when its key expires.
    var readsDeadline: Bool {
        command.flags.contains(.readsDeadline) && (!command.isWrite || count > 3)
            || command.flags.contains(.imports)
    }
}

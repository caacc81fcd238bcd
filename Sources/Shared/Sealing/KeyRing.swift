// The master keys of a node: the active one, which seals (encrypts, see `SealingKeys`) new objects,
// and any number of others: old keys that older objects still need, and new keys that are not used
// yet. Operators copy a new key to all nodes before they activate it, because a node without the
// key cannot read what it receives.
//
// In: commands of an operator, and a ring's text. Out: the changed ring, ids and times and, only
// within this module, the keys. It must never reveal a key in a description or through reflection.

import Glibc

/// One active key and others, at most 64 in all, in the order in which they were added.
package struct KeyRing: Equatable, Sendable {
    /// A key with its public properties.
    struct Entry: Equatable, Sendable {
        let id: KeyID
        let created: CreationTime
        let secret: SecretKey

        init(_ secret: SecretKey, created: CreationTime) {
            id = secret.id
            self.created = created
            self.secret = secret
        }
    }

    /// The public properties of a key.
    package struct Listed: Hashable, Sendable {
        package let id: KeyID
        package let created: CreationTime
    }

    /// At least one, at most `Limits.keysMax`, with unique ids.
    let entries: [Entry]
    /// The key that seals new objects; always one of the entries.
    package let active: KeyID

    /// Creates a ring of one new random key, with `created` as its creation time.
    package init(active created: CreationTime) {
        self.init(Entry(.random(), created: created))
    }

    init(_ entry: Entry) {
        self.init(unchecked: [entry], active: entry.id)
    }

    /// Creates a ring of entries that the caller has checked.
    init(unchecked entries: [Entry], active: KeyID) {
        precondition((1...Limits.keysMax).contains(entries.count))
        precondition(entries.contains { $0.id == active })
        self.entries = entries
        self.active = active
    }

    /// All keys, oldest first.
    package var ids: [Listed] { entries.map { Listed(id: $0.id, created: $0.created) } }

    /// The key that was added last.
    package var newest: KeyID { entries[entries.count - 1].id }

    package func contains(_ id: KeyID) -> Bool { entries.contains { $0.id == id } }

    /// Keeps all keys out of swap. Returns the system's error message on failure.
    package func lockInMemory() -> String? {
        entries.allSatisfy { $0.secret.lockInMemory() } ? nil : String(cString: strerror(errno))
    }

    func secret(_ id: KeyID) -> SecretKey? { entries.first { $0.id == id }?.secret }

    var activeSecret: SecretKey {
        guard let secret = secret(active) else { preconditionFailure("the active key is an entry") }
        return secret
    }
}

// MARK: Changes

extension KeyRing {
    /// Returns the ring with a new random key, the `newest`. It is not active: all nodes need it
    /// first.
    package func addingKey(created: CreationTime) throws(KeyRingError) -> KeyRing {
        try adding(Entry(.random(), created: created))
    }

    /// Returns the ring with an additional, inactive key.
    func adding(_ entry: Entry) throws(KeyRingError) -> KeyRing {
        guard entries.count < Limits.keysMax else { throw .full }
        // An id collides by chance in one of 2^58 rings; otherwise the same key was added twice.
        guard !contains(entry.id) else { throw .keyExists(entry.id) }
        return KeyRing(unchecked: entries + [entry], active: active)
    }

    /// Returns the ring with the key `id` of `other`, as an inactive one. The key is
    /// sorted in by its age, so that a rotation does not mistake an old key for the `newest`.
    package func adding(_ id: KeyID, from other: KeyRing) throws(KeyRingError) -> KeyRing {
        let entry = try other.only(id).entries[0]
        var entries = try adding(entry).entries.dropLast()
        let index = entries.firstIndex { $0.created.unixSeconds >= entry.created.unixSeconds }
        entries.insert(entry, at: index ?? entries.endIndex)
        return KeyRing(unchecked: Array(entries), active: active)
    }

    package func only(_ id: KeyID) throws(KeyRingError) -> KeyRing {
        guard let entry = entries.first(where: { $0.id == id }) else { throw .unknownKey(id) }
        return KeyRing(entry)
    }

    /// Returns the ring with `id` as its active key. Objects that were sealed before keep their
    /// key.
    package func activating(_ id: KeyID) throws(KeyRingError) -> KeyRing {
        guard contains(id) else { throw .unknownKey(id) }
        return KeyRing(unchecked: entries, active: id)
    }

    /// Returns the ring without the key `id`. It cannot open objects sealed with that key.
    package func removing(_ id: KeyID) throws(KeyRingError) -> KeyRing {
        guard contains(id) else { throw .unknownKey(id) }
        guard id != active else { throw .isActive(id) }
        return KeyRing(unchecked: entries.filter { $0.id != id }, active: active)
    }
}

extension KeyRing: CustomStringConvertible, CustomDebugStringConvertible, CustomReflectable {
    /// Only the ids.
    package var description: String {
        entries.map { $0.id == active ? "\($0.id) (active)" : "\($0.id)" }.joined(separator: ", ")
    }

    package var debugDescription: String { description }

    package var customMirror: Mirror { Mirror(self, children: ["keys": description]) }
}

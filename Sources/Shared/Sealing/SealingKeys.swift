// Holds the current keys of a node. All code that seals (encrypts, see `Sealer.swift`) or opens
// (decrypts) data shares this holder, so a rotation, which replaces the ring, applies to the next
// object in every thread.
//
// In: a ring, at startup and at each reload, and whether new objects are sealed. Out: the contexts
// of objects. It must never return a key.

import Randomness
import Synchronization

/// A replaceable key ring. Thread-safe.
package final class SealingKeys: Sendable {
    private let state: Mutex<KeyRing?>
    /// Whether new objects are sealed. If not, old ones can still be opened.
    private let seals: Bool
    /// Further keys, which only open objects.
    private let oldRings: [KeyRing]

    /// Creates the holder. `ring` may be `nil` only if nothing is to be sealed; then only
    /// `oldRings` can open sealed objects.
    package init(_ ring: KeyRing?, seals: Bool, oldRings: [KeyRing] = []) {
        precondition(ring != nil || !seals, "nothing is sealed without a key")
        state = Mutex(ring)
        self.seals = seals
        self.oldRings = oldRings
    }

    /// Seals nothing and can open nothing.
    package static var none: SealingKeys { SealingKeys(nil, seals: false) }

    /// The key that seals new objects; `nil` if they are stored unencrypted.
    package var current: KeyID? { seals ? ring?.active : nil }

    package var ring: KeyRing? { state.withLock { $0 } }

    package func has(_ key: KeyID) -> Bool { secret(key) != nil }

    private func secret(_ key: KeyID) -> SecretKey? {
        ring?.secret(key) ?? oldRings.first { $0.contains(key) }?.secret(key)
    }

    package func replace(with ring: KeyRing) {
        state.withLock { $0 = ring }
    }

    /// Creates the context of a new object, and the head to store before it; `nil` if new objects
    /// are stored unencrypted.
    package func begin(purpose: String) -> (head: SealedHead, context: SealingContext)? {
        guard seals, let ring else { return nil }
        let head = SealedHead(key: ring.active, salt: SystemRandom.bytes(SealedHead.saltByteCount))
        return (head, SealingContext(ring.activeSecret, salt: head.salt, purpose: purpose))
    }

    /// Returns the context of an existing object with this head.
    package func resume(
        _ head: SealedHead,
        purpose: String
    ) throws(SealError) -> SealingContext {
        guard let master = secret(head.key) else { throw .missingKey(head.key) }
        return SealingContext(master, salt: head.salt, purpose: purpose)
    }
}

// Errors from opening (decrypting) a sealed object; see `SealingKeys`. Callers must distinguish the
// two cases: a missing key is a problem that the operator can solve; data that is not authentic is
// damaged, and no key helps.

/// Why a sealed object cannot be opened.
package enum SealError: Error, Hashable, Sendable {
    /// The ring does not have the master key that sealed the object.
    case missingKey(KeyID)
    /// The bytes have changed since they were sealed, or belong to another object.
    case notAuthentic
}

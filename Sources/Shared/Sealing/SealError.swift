// Errors from opening (decrypting) a sealed object; see `Sealer`. Callers must distinguish the two
// cases: a missing key is a problem that the operator can solve; data that is not authentic is
// damaged, and no key helps.

/// Why a sealed object cannot be opened. The description says what to do next.
package enum SealError: Error, Hashable, Sendable {
    /// The ring does not have the master key that sealed the object.
    case missingKey(KeyID)
    /// The bytes have changed since they were sealed, or belong to another object.
    case notAuthentic
}

extension SealError: CustomStringConvertible {
    package var description: String {
        switch self {
        case .missingKey(let id):
            "this was sealed with the key \(id), which is missing: add it to the keys file; "
                + "`holdfast keys list FILE` shows what is there."
        case .notAuthentic:
            "the sealed data has changed since, or it belongs to another object. Check the disk, "
                + "and restore the data from another node or a backup."
        }
    }
}

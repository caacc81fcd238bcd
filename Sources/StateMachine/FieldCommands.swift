// Commands that change a session's fields. A client can give each request an id, and the session
// remembers the answers to its last few requests. If a reply is lost, a retry of a remembered
// request gets the same answer and is not applied again.

package import Bytes

/// The id of one request that changes a session, chosen by the client. Never zero.
package struct RequestID: Hashable, Sendable {
    package let rawValue: UInt64

    /// Returns `nil` for zero, which encodes "no id".
    package init?(rawValue: UInt64) {
        guard rawValue != 0 else { return nil }
        self.rawValue = rawValue
    }
}

/// Sets fields; all others keep their values.
package struct SetFields: Equatable, Sendable {
    package var handle: SessionHandle
    package var digest: SecretDigest
    /// Applies the change only if the session has this version; `nil` to apply it unconditionally.
    package var ifVersion: UInt64?
    package var request: RequestID?
    /// If a name occurs twice, the later value is used.
    package var fields: [SessionField]

    package init(handle: SessionHandle, digest: SecretDigest, fields: [SessionField]) {
        self.handle = handle
        self.digest = digest
        self.fields = fields
    }
}

/// Removes fields.
package struct UnsetFields: Equatable, Sendable {
    package var handle: SessionHandle
    package var digest: SecretDigest
    package var request: RequestID?
    package var names: [ArraySlice<UInt8>]

    package init(handle: SessionHandle, digest: SecretDigest, names: [ArraySlice<UInt8>]) {
        self.handle = handle
        self.digest = digest
        self.names = names
    }
}

/// Reads a field and removes it. If several callers take a field, only one gets the value.
package struct TakeField: Equatable, Sendable {
    package var handle: SessionHandle
    package var digest: SecretDigest
    package var request: RequestID?
    package var name: ArraySlice<UInt8>

    package init(handle: SessionHandle, digest: SecretDigest, name: ArraySlice<UInt8>) {
        self.handle = handle
        self.digest = digest
        self.name = name
    }
}

/// A request that was applied, with its answer.
struct RememberedRequest: Equatable, Sendable {
    enum Answer: Equatable, Sendable {
        /// SET: the new version.
        case version(UInt64)
        /// UNSET: how many fields it removed.
        case removed(Int)
        /// TAKE: the value; `nil` if the field did not exist.
        case taken(ArraySlice<UInt8>?)
    }

    var id: RequestID
    var answer: Answer

    /// Bytes of the remembered value.
    var valueBytes: Int {
        if case .taken(let value?) = answer { value.count } else { 0 }
    }
}

// Represents session ids, 69 characters that are safe in URLs and headers:
//
//     19 random + 3 routing  "."  43 random + 3 routing
//     `------ handle ------'      `------ secret -----'
//
// The handle identifies the session and is public; the secret gives access to it. The routing
// characters place both the handle alone and the whole id in the slot of the subject, so that any
// Redis Cluster client finds the session by either. All characters are digits of base64url.
//
// The cluster stores only a hash of the secret, computed over the 46 ASCII characters after the
// dot.
//
// Parsing is strict: each id has exactly one text form. The caller provides the random bytes.
// Printing or dumping an id must never show the secret.

package import Bytes

/// A complete session id, which gives full access to the session.
package struct SessionID: Sendable {
    private static let secretRandomCount = 43
    private static let secretStart = SessionHandle.byteCount + 1
    /// The length of the text form.
    package static let byteCount = secretStart + secretRandomCount + RoutingCharacters.count
    /// The number of random bytes that `mint` needs: one for each random character, of which six
    /// bits are used. That is 114 bits for the handle and 258 for the secret.
    package static let randomByteCount = SessionHandle.randomCount + secretRandomCount

    /// The public identifier of the session.
    package let handle: SessionHandle
    /// The 46 characters after the dot, which are hashed.
    package let secret: [UInt8]

    private init(handle: SessionHandle, secret: [UInt8]) {
        self.handle = handle
        self.secret = secret
    }

    /// Creates an id in `slot` from `randomByteCount` unpredictable bytes.
    package static func mint(randomBytes: [UInt8], slot: UInt16) -> SessionID {
        precondition(randomBytes.count == randomByteCount, "one random byte for each character")
        return SessionID(
            handle: .mint(digits: randomBytes[...], slot: slot),
            digits: randomBytes[SessionHandle.randomCount...]
        )
    }

    /// Creates an id with this handle from the first 43 unpredictable bytes.
    package init(handle: SessionHandle, digits: ArraySlice<UInt8>) {
        precondition(digits.count >= Self.secretRandomCount)
        var text = Self.start(with: handle)
        RoutingCharacters.append(digits: digits.prefix(Self.secretRandomCount), to: &text)
        RoutingCharacters.append(to: &text, for: handle.slot)
        self.init(handle: handle, secret: Array(text[Self.secretStart...]))
    }

    /// Parses the text form; `nil` if it is not valid.
    package init?(parsing text: some Collection<UInt8>) {
        guard let id = text.withRawBytes({ Self(parsing: $0) }) else { return nil }
        self = id
    }

    /// Parses the text form; `nil` if it is not valid.
    package init?(parsing text: UnsafeRawBufferPointer) {
        guard let (handle, secret) = Self.split(text) else { return nil }
        self.init(handle: handle, secret: Array(secret))
    }

    /// Does the same without copying the secret.
    package static func split(_ text: UnsafeRawBufferPointer) -> (
        handle: SessionHandle, secret: UnsafeRawBufferPointer
    )? {
        let dot = SessionHandle.byteCount
        var crc: UInt16 = 0
        guard text.count == byteCount, text[dot] == UInt8(ascii: "."),
            let handle = SessionHandle(.init(rebasing: text[..<dot]), crc: &crc)
        else { return nil }
        let secret = UnsafeRawBufferPointer(rebasing: text[secretStart...])
        guard RoutingCharacters.digits(of: secret) != nil,
            RoutingCharacters.slot(of: .init(rebasing: text[dot...]), crc: &crc) == handle.slot
        else { return nil }
        return (handle, secret)
    }

    /// The complete id, for the session's holder only.
    package var text: String {
        String(decoding: ascii, as: UTF8.self)
    }

    /// The same as bytes.
    package var ascii: [UInt8] {
        var text = Self.start(with: handle)
        text += secret
        return text
    }

    /// Returns the handle and the dot, with capacity for the secret.
    private static func start(with handle: SessionHandle) -> [UInt8] {
        var text: [UInt8] = []
        text.reserveCapacity(byteCount)
        text += repeatElement(UInt8(ascii: "."), count: secretStart)
        text.withUnsafeMutableBytes(handle.write)
        return text
    }
}

extension SessionID: Equatable {
    /// Compares two ids. The secrets are compared in constant time; the handles are public.
    package static func == (left: SessionID, right: SessionID) -> Bool {
        left.handle == right.handle && left.secret.equalsInConstantTime(right.secret)
    }
}

extension SessionID: CustomStringConvertible, CustomDebugStringConvertible, CustomReflectable {
    /// The handle without the secret, which must not get into logs.
    package var description: String { "\(handle).[secret]" }

    package var debugDescription: String { description }

    /// A mirror with only the handle: `dump` must not show more than `print`.
    package var customMirror: Mirror { Mirror(self, children: ["handle": handle]) }
}

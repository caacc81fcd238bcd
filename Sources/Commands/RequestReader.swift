// Parses requests into operations, or throws the error reply. If Redis 7.0 has the same error,
// the text is that of Redis.
//
// `CommandTable` names the parser of each command. The parsers are in `RequestReader+Values`,
// `+Sessions` and the other extensions. This file has the parts that they share.
//
// It must never: trap on any input, put a session's secret into a state machine command (secrets
// are hashed or encrypted here), or generate random numbers itself.

package import Bytes
package import HoldfastWire
package import StateMachine

/// Cryptographic functions for the parser, provided by the server.
package protocol SessionSecrets: Sendable {
    /// Returns the SHA-256 of a secret.
    func digest(ofSecret bytes: [UInt8]) -> SecretDigest
    /// Returns a new random id in this slot.
    func mint(slot: UInt16) -> SessionID
    /// Returns a random id for a request without `REQ`.
    func mintRequest() -> RequestID
    /// Returns an unpredictable number for a device to sign.
    func mintChallenge() -> Challenge
    /// Returns whether the bytes are a P-256 public key (SEC 1, uncompressed).
    func isPublicKey(_ bytes: [UInt8]) -> Bool
    /// Verifies `signature` (r and s, 32 bytes each) over the SHA-256 of `text` with the public
    /// `key`.
    func isSigned(_ text: [UInt8], _ signature: [UInt8], by key: [UInt8]) -> Bool
    /// Encrypts the secret of `new` so that only `old` can decrypt it. The result is at most
    /// `Limits.sealedSecretBytes`.
    func seal(_ new: SessionID, for old: SessionID) -> [UInt8]
    /// Decrypts the output of `seal` for the successor with that handle; `nil` if it is invalid.
    func open(_ sealed: [UInt8], of handle: SessionHandle, for old: SessionID) -> SessionID?
}

/// The error reply to a request. The text is the whole reply, including its code.
package struct RequestError: Error, Hashable, Sendable {
    package var text: String

    init(_ text: String) { self.text = text }

    static let syntax = RequestError("ERR syntax error")
    static let notInteger = RequestError("ERR value is not an integer or out of range")
    /// The presented id cannot be valid. Most commands reply as for a missing session instead.
    static let malformedID = RequestError("ERR the presented text is not a session id")
    /// No stored key is this long. Most commands reply as for a missing key instead.
    static let longKey = RequestError("ERR key is longer than \(RequestBounds.keyBytesMax) bytes")

    static func arity(_ command: String) -> RequestError {
        RequestError("ERR wrong number of arguments for '\(command)' command")
    }

    static func invalidExpire(_ command: String) -> RequestError {
        RequestError("ERR invalid expire time in '\(command)' command")
    }
}

/// Parses requests. It is a class, so that the closure that parses a command does not copy it.
package final class RequestReader: Sendable {
    let secrets: any SessionSecrets
    let bounds: RequestBounds

    package init(secrets: any SessionSecrets, bounds: RequestBounds) {
        self.secrets = secrets
        self.bounds = bounds
    }

    /// Finds the command or subcommand of a request, and checks the number of arguments.
    package func command(_ frame: RequestFrame) throws(RequestError) -> CommandSpec {
        guard var spec = frame.withBytes(0, { CommandTable.spec(named: $0) }) else {
            throw Self.unknownCommand(frame)
        }
        var index = 1
        while !spec.subcommands.isEmpty, index < frame.count {
            if frame.count == index + 1, frame.equals(index, "HELP") {
                return spec.help(Self.path(frame, index).uppercased())
            }
            guard let next = frame.withBytes(index, { spec.subcommand($0) }) else {
                // If the number of arguments is wrong too, report that error instead.
                guard spec.allows(frame.count) else { break }
                let word = Self.excerpt(frame, index, Self.excerptBytesMax)
                let path = Self.path(frame, index).uppercased()
                throw RequestError("ERR unknown subcommand '\(word)'. Try \(path) HELP.")
            }
            spec = next
            index += 1
        }
        guard spec.allows(frame.count), spec.parser != nil else {
            throw .arity(Self.path(frame, index, "|"))
        }
        return spec
    }

    /// Parses a request for this command.
    package func read(
        _ frame: RequestFrame,
        of command: CommandSpec
    ) throws(RequestError) -> Operation {
        guard let parser = command.parser else { throw .arity(command.name) }
        do throws(RequestError) {
            return try parser(self)(frame)
        } catch  where error == .malformedID || error == .longKey {
            // Such a key or session cannot exist, so reply "not found" without asking a group. With
            // several keys that reply could be wrong, because the other keys may exist. (A negative
            // `keys.last` means that the command takes any number of keys.)
            let hasOneKey = command.keys.last >= 0 || frame.count == 2
            guard let reply = command.absentReply, hasOneKey else { throw error }
            return .local(.absent(reply))
        }
    }

    package func read(_ frame: RequestFrame) throws(RequestError) -> Operation {
        try read(frame, of: try command(frame))
    }

    /// Returns the command and subcommand names before `index`, in lower case.
    private static func path(
        _ frame: RequestFrame,
        _ index: Int,
        _ separator: String = " "
    ) -> String {
        (0..<index).map { frame.string($0).lowercased() }.joined(separator: separator)
    }

    private static func unknownCommand(_ frame: RequestFrame) -> RequestError {
        var arguments = ""
        for index in 1..<frame.count {
            guard arguments.utf8.count < Self.excerptBytesMax else { break }
            let available = Self.excerptBytesMax - arguments.utf8.count
            arguments += "'\(excerpt(frame, index, available))' "
        }
        let name = excerpt(frame, 0, Self.excerptBytesMax)
        return RequestError(
            "ERR unknown command '\(name)', with args beginning with: \(arguments)"
        )
    }

    /// Maximum number of bytes of a request that an error reply quotes, as in Redis.
    static let excerptBytesMax = 128

    /// Returns the first `count` bytes of an argument, to quote in an error reply.
    static func excerpt(_ frame: RequestFrame, _ index: Int, _ count: Int) -> String {
        frame.withBytes(index) { String(decoding: $0.prefix(count), as: UTF8.self) }
    }

    // MARK: Arguments

    func key(_ frame: RequestFrame, _ index: Int) throws(RequestError) -> Key {
        guard frame.byteCount(index) <= RequestBounds.keyBytesMax else { throw .longKey }
        return Key(frame.bytes(index))
    }

    func value(_ frame: RequestFrame, _ index: Int) throws(RequestError) -> ArraySlice<UInt8> {
        guard frame.byteCount(index) <= bounds.valueBytesMax else {
            throw RequestError(
                "ERR value is longer than \(bounds.valueBytesMax) bytes (limits.value-bytes)"
            )
        }
        return frame.bytes(index)[...]
    }

    func integer(_ frame: RequestFrame, _ index: Int) throws(RequestError) -> Int64 {
        guard index < frame.count else { throw .syntax }
        guard let integer = frame.integer(index) else { throw .notInteger }
        return integer
    }

    func slot(_ frame: RequestFrame, _ index: Int) -> UInt16 {
        frame.withBytes(index) { HashSlot.of($0) }
    }

    /// Returns the slot in a final `SLOT n`, if there is one, and the index at which the other
    /// arguments end.
    func trailingSlot(
        _ frame: RequestFrame
    ) throws(RequestError) -> (slot: UInt16?, end: Int) {
        guard frame.count >= 5, frame.equals(frame.count - 2, "SLOT") else {
            return (nil, frame.count)
        }
        guard let slot = UInt16(exactly: try integer(frame, frame.count - 1)),
            Int(slot) < HashSlot.count
        else { throw .notInteger }
        return (slot, frame.count - 2)
    }
}

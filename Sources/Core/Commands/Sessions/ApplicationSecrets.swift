// Keeps the secrets of applications apart. The application is a part of each digest, so no command
// has to check it for an id or a token: another application's is unknown.
//
// A leader parses a forwarded request again, and must do so for the same application:
//
//     HOLDFAST AS number command argument...

import Bytes
package import HoldfastWire
import StateMachine

/// The secrets of an application other than the default one.
struct ApplicationSecrets: SessionSecrets {
    let base: any SessionSecrets
    let application: ApplicationID

    func digest(of secret: UnsafeRawBufferPointer) -> SecretDigest {
        base.digest(of: secret).moved(from: .default, to: application)
    }

    /// Equal requests of two applications must not derive the same handle. No purpose of
    /// `Derivation` is `a`.
    func longDigest(of bytes: [UInt8]) -> [UInt8] {
        base.longDigest(of: [UInt8(ascii: "a"), application.number] + bytes)
    }

    func derived(from seed: [UInt8]) -> any SessionSecrets {
        ApplicationSecrets(base: base.derived(from: seed), application: application)
    }

    func sum(ofScript source: [UInt8]) -> String { base.sum(ofScript: source) }
    func mintBytes(_ count: Int) -> [UInt8] { base.mintBytes(count) }
    func mint(slot: UInt16) -> SessionID { base.mint(slot: slot) }
    func mintSeed() -> Seed { base.mintSeed() }
    func mintRequest() -> RequestID { base.mintRequest() }
    func mintChallenge() -> Challenge { base.mintChallenge() }
    func isPublicKey(_ bytes: [UInt8]) -> Bool { base.isPublicKey(bytes) }
    func seal(_ new: SessionID, for old: SessionID) -> [UInt8] { base.seal(new, for: old) }

    func isSigned(_ text: [UInt8], _ signature: [UInt8], by key: [UInt8]) -> Bool {
        base.isSigned(text, signature, by: key)
    }

    func open(_ sealed: [UInt8], of handle: SessionHandle, for old: SessionID) -> SessionID? {
        base.open(sealed, of: handle, for: old)
    }
}

extension SecretDigest {
    /// Returns the digest of the same secret in another application. To match it from here, a
    /// secret would need a chosen SHA-256.
    func moved(from old: ApplicationID, to new: ApplicationID) -> SecretDigest {
        SecretDigest(word0 ^ UInt64(old.number ^ new.number), word1, word2, word3)
    }
}

extension CommandTable {
    static let scoped: [CommandRow] = [
        .init(
            "HOLDFAST AS number argument...",
            "Runs a forwarded session command for an application.",
            .node,
            tariff: .commands,
            RequestReader.runScoped
        )
    ]
}

extension RequestReader {
    /// Returns the request that means a session command of this application to another node.
    package func scoped(_ frame: RequestFrame) -> RequestFrame {
        guard application.id != .default else { return frame }
        let prefix = ["HOLDFAST", "AS", "\(application.id.number)"].map { Array($0.utf8) }
        return RequestFrame(arguments: prefix + (0..<frame.count).map(frame.bytes))
    }

    fileprivate func runScoped(_ frame: RequestFrame) throws(ErrorReply) -> Operation {
        guard let id = ApplicationID(try number(frame, 2)) else { throw .notInteger }
        let inner = frame.dropFirst(3)
        let command = try command(inner)
        guard command.scope == .sessions else { throw .syntax }
        return try reader(for: id, in: applications).read(inner, of: command)
    }
}

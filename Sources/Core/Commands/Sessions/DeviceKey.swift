// `SESSION CHALLENGE` and `PROVE`, which prove that the holder has the device key. The
// signature is checked here; the session's group checks whether the key and the challenge are valid
// for the session.

import Bytes
import HoldfastWire
package import StateMachine

extension Challenge {
    /// The text that the device signs: 32 hexadecimal digits.
    package var text: String { high.hexadecimal + low.hexadecimal }

    package init?(_ text: String) {
        guard text.utf8.count == 32, text.allSatisfy(\.isHexDigit),
            let high = UInt64(text.prefix(16), radix: 16),
            let low = UInt64(text.suffix(16), radix: 16)
        else { return nil }
        self.init(high: high, low: low)
    }
}

extension CommandTable {
    static let deviceKey: [CommandRow] = [
        .init(
            "SESSION CHALLENGE id",
            "Returns a text for the session's device to sign.",
            .app,
            RequestReader.challenge,
            absent: .null
        ),
        .init(
            "SESSION PROVE id challenge public-key signature",
            "Presents the device's signature of a challenge.",
            .app,
            RequestReader.prove,
            absent: .null
        ),
    ]
}

extension RequestReader {
    func challenge(_ frame: RequestFrame) throws(ErrorReply) -> Operation {
        let id = try presentedID(frame)
        let request = ChallengeSession(id: hashed(id), challenge: secrets.mintChallenge())
        return .keyed(slot: id.handle.slot, action: .write(.challenge(request)) { $0.reply })
    }

    func prove(_ frame: RequestFrame) throws(ErrorReply) -> Operation {
        let id = try presentedID(frame)
        guard let challenge = Challenge(Self.excerpt(frame, 3, ErrorReply.excerptBytesMax)) else {
            throw ErrorReply("ERR the challenge is not from SESSION CHALLENGE")
        }
        let proof = ProveSession(
            id: hashed(id),
            challenge: challenge,
            key: try signer(of: Array(challenge.text.utf8), named: "challenge", frame, 4)
        )
        return .keyed(slot: id.handle.slot, action: .write(.prove(proof)) { $0.reply })
    }

    /// Reads a public key and its signature of `text`, and returns the key's digest.
    func signer(of text: [UInt8], named name: String, _ frame: RequestFrame, _ index: Int)
        throws(ErrorReply) -> SecretDigest
    {
        let key = try publicKey(frame, index)
        guard let signature = Base64URL.decode(frame.bytes(index + 1)) else {
            throw ErrorReply("ERR the signature is not base64url")
        }
        guard secrets.isSigned(text, signature, by: key) else {
            throw ErrorReply("ERR the signature does not match the \(name) and the key")
        }
        return secrets.digest(ofSecret: key)
    }

    /// Reads a P-256 public key: a point of 65 bytes (SEC 1, uncompressed) in base64url.
    func publicKey(_ frame: RequestFrame, _ index: Int) throws(ErrorReply) -> [UInt8] {
        guard let key = Base64URL.decode(frame.bytes(index)), secrets.isPublicKey(key) else {
            throw ErrorReply(
                "ERR a device key is a P-256 public key: 65 bytes, uncompressed, in base64url"
            )
        }
        return key
    }
}

// Reads the proofs of DPoP (RFC 9449) and of Device Bound Session Credentials: a JWS in its compact
// form (RFC 7515), signed with ES256.
//
// The challenge of a proof is a hash of the token that comes with it. So a proof fits one token,
// and needs neither a clock nor a list of used proofs.

package import HoldfastWire
import StateMachine

/// A well-formed proof. Its signature is not checked yet.
package struct DeviceProof: Sendable {
    package enum Kind: String, Sendable {
        case dpop = "dpop+jwt"
        case dbsc = "dbsc+jwt"
    }

    /// Real proofs have about 500 bytes.
    package static let bytesMax = 4_096

    package let kind: Kind
    /// The point in the header's `jwk`.
    package let key: [UInt8]?
    package let claims: Members
    fileprivate let signedText: [UInt8]
    fileprivate let signature: [UInt8]

    package init(parsing text: ArraySlice<UInt8>) throws(ErrorReply) {
        guard text.count <= Self.bytesMax else {
            throw .proof("has more than \(Self.bytesMax) bytes")
        }
        let parts = text.split(
            separator: UInt8(ascii: "."),
            maxSplits: 2,
            omittingEmptySubsequences: false
        )
        guard parts.count == 3, let header = Members(decoding: parts[0]),
            let claims = Members(decoding: parts[1])
        else { throw .proof("is not a JWS of two JSON objects without repeated members") }
        guard header.has("alg", "ES256"), header["crit"] == nil else {
            throw .proof("must have the algorithm ES256, and no 'crit'")
        }
        guard let kind = [Kind.dpop, .dbsc].first(where: { header.has("typ", $0.rawValue) }) else {
            throw .proof("must have the type dpop+jwt or dbsc+jwt")
        }
        guard let signature = Base64URL.decode(parts[2]), signature.count == 64 else {
            throw .proof("must have a signature of 64 bytes in base64url, not DER")
        }
        key = try header["jwk"].map(Self.point)
        (self.kind, self.claims, self.signature) = (kind, claims, signature)
        signedText = Array(text[..<parts[1].endIndex])
    }

    private static func point(_ value: JSONInput) throws(ErrorReply) -> [UInt8] {
        guard let jwk = Members(value), jwk.has("kty", "EC"), jwk.has("crv", "P-256"),
            jwk["d"] == nil, let x = jwk.text("x").flatMap(Base64URL.decode),
            let y = jwk.text("y").flatMap(Base64URL.decode), x.count == 32, y.count == 32
        else { throw .proof("must have a public key of P-256 as its 'jwk'") }
        return [4] + x + y
    }

    package func answers(_ challenge: String) -> Bool {
        claims.has(kind == .dpop ? "nonce" : "jti", challenge)
    }

    /// The members of a JSON object in which no name is repeated.
    package struct Members: Sendable {
        private var values: [ArraySlice<UInt8>: JSONInput] = [:]

        fileprivate init?(_ value: JSONInput?) {
            guard case .object(let members)? = value else { return nil }
            for (name, value) in members { values[name] = value }
            guard values.count == members.count else { return nil }
        }

        fileprivate init?(decoding text: ArraySlice<UInt8>) {
            self.init(Base64URL.decode(text).flatMap { try? JSONInput(parsing: $0) })
        }

        package subscript(name: String) -> JSONInput? { values[ArraySlice(name.utf8)] }

        package func text(_ name: String) -> ArraySlice<UInt8>? {
            if case .text(let text)? = self[name] { text } else { nil }
        }

        package func has(_ name: String, _ value: String) -> Bool {
            text(name)?.elementsEqual(value.utf8) == true
        }
    }
}

extension SessionSecrets {
    /// Returns the text that a proof for this id or refresh token must contain.
    package func challenge(of token: some Sequence<UInt8>) -> String {
        let hash = digest(ofSecret: Array("holdfast challenge ".utf8) + token)
        return withUnsafeBytes(of: (hash.word0.littleEndian, hash.word1.littleEndian)) {
            Base64URL.encode($0)
        }
    }
}

extension RequestReader {
    /// Checks a proof, and returns the digest of its key. A login has no `token` yet, and a
    /// browser's refresh has its `key` beside the proof.
    func signer(ofProof text: [UInt8], for token: [UInt8]?, key: [UInt8]? = nil) throws(ErrorReply)
        -> SecretDigest
    {
        let proof = try DeviceProof(parsing: text[...])
        guard let key = key ?? proof.key else { throw .proof("has no 'jwk'") }
        if let token, !proof.answers(plainSecrets.challenge(of: token)) {
            throw .proof("lacks the challenge of this token")
        }
        guard secrets.isSigned(proof.signedText, proof.signature, by: key) else {
            throw .forgedProof
        }
        return secrets.digest(ofSecret: key)
    }
}

extension ErrorReply {
    package static let forgedProof = proof("is not signed by its key")

    fileprivate static func proof(_ fault: String) -> ErrorReply {
        ErrorReply("ERR the proof \(fault)")
    }
}

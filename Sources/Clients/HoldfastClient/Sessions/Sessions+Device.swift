// Proves possession of a device key. The private key never leaves the device: the application sends
// a challenge to the device and passes the signature to the cluster.

import HoldfastWire

extension Sessions {
    /// Requests a challenge for the holder's device to sign.
    ///
    /// - Returns: A challenge that is valid for one signature within 30 seconds; `nil` if the
    ///   session is not valid.
    /// - Throws: ``HoldfastError``, a refusal if the session was created without a key.
    public func challenge(
        for token: SessionToken,
        deadline: Duration? = nil
    ) async throws(HoldfastError) -> String? {
        let arguments = Arguments("SESSION", "CHALLENGE", token.rawValue)
        let reply = try await send(arguments, token.id.handle.slot, .idempotent, deadline)
        if case .null = reply { return nil }
        guard let text = reply.text else { throw .malformedReply("SESSION CHALLENGE") }
        return text
    }

    /// Checks the device's signature of a challenge.
    ///
    /// - Parameters:
    ///   - token: The session's token.
    ///   - challenge: The result of ``challenge(for:deadline:)``.
    ///   - publicKey: The device's P-256 key: 65 bytes (SEC 1, uncompressed; WebCrypto's `raw`).
    ///   - signature: ECDSA with SHA-256 over the challenge's UTF-8: DER, or r and s in 64 bytes.
    ///   - deadline: Time limit for the whole call.
    /// - Returns: Whether the signature proves that the device has the session's key.
    /// - Throws: ``HoldfastError``, a refusal if the signature is malformed.
    public func prove(
        _ token: SessionToken,
        challenge: String,
        publicKey: [UInt8],
        signature: [UInt8],
        deadline: Duration? = nil
    ) async throws(HoldfastError) -> ProofOutcome {
        let arguments = Arguments(
            "SESSION",
            "PROVE",
            token.rawValue,
            challenge,
            Base64URL.encode(publicKey),
            Base64URL.encode(signature)
        )
        let proofs = try await sendForInteger(arguments, token, "SESSION PROVE", deadline)
        return proofs.map { $0 > 0 ? .proven : .notProven } ?? .notValid
    }
}

/// The result of ``Sessions/prove(_:challenge:publicKey:signature:deadline:)``.
public enum ProofOutcome: Hashable, Sendable {
    /// The session's own key signed this challenge in time.
    case proven
    /// The key or the challenge is wrong, or the challenge has expired.
    case notProven
    /// The session is not valid.
    case notValid
}

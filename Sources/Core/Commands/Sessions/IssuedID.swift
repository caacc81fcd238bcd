// Issues the id of a login or a rotation, in one of three ways:
//
//     option   the id                            a retry
//     none     is random                         creates another
//     ID       is the caller's                   has the same id
//     REQ      is derived from the request       has the same handle, and derives the first id
//              and a seed (`Derivation`)         from the stored seed

import HoldfastWire
import Keyspace
import StateMachine

struct IssuedID: Sendable {
    let id: SessionID
    let digest: SecretDigest
    var token: RefreshSecret?
    /// The seed that the session keeps for retries; `nil` without `REQ`.
    var seed: Seed?
    fileprivate var derivation: Derivation?

    /// Returns the reply for the session that this request, or an earlier attempt, has created.
    func reply(_ session: SessionInfo, _ secrets: any SessionSecrets) -> RESPValue {
        guard let derivation, session.origin?.seed != seed else {
            return session.reply(id: id, token: token)
        }
        if let origin = session.origin {
            let (id, token) = derivation.first(id.handle, origin.seed, refreshes: token != nil)
            if secrets.digest(ofSecret: id.secret) == origin.digest {
                return session.reply(id: id, token: token)
            }
        }
        return RESPValue(.usedKey)
    }
}

extension RequestReader {
    /// `scope` is the subject of a login, or the old id of a rotation.
    func issue(
        _ frame: RequestFrame,
        id: SessionID?,
        key: ArraySlice<UInt8>?,
        scope: [UInt8],
        slot: UInt16,
        refreshes: Bool = false
    ) -> IssuedID {
        guard key != nil || refreshes else {
            let id = id ?? secrets.mint(slot: slot)
            return IssuedID(id: id, digest: secrets.digest(ofSecret: id.secret))
        }
        let handle = key.map { secrets.handle(key: $0, scope: scope, slot: slot) }
        let (derivation, seed) = (Derivation(frame, secrets), secrets.mintSeed())
        let (id, token) = derivation.first(
            handle ?? secrets.mint(slot: slot).handle,
            seed,
            refreshes: refreshes
        )
        var issue = IssuedID(id: id, digest: secrets.digest(ofSecret: id.secret), token: token)
        if key != nil { (issue.seed, issue.derivation) = (seed, derivation) }
        return issue
    }

    /// Reads the text after `REQ`.
    func requestKey(_ frame: RequestFrame, _ index: Int) throws(ErrorReply) -> ArraySlice<UInt8> {
        guard frame.byteCount(index) > 0 else { throw ErrorReply("ERR REQ must not be empty") }
        return try label(frame, index)
    }
}

extension ErrorReply {
    fileprivate static let usedKey = ErrorReply(
        "CONFLICT this key was used with other arguments, or its id was replaced or is more than "
            + "\(Limits.retryWindow.count / 60_000) minutes old; use a new key"
    )
}

// SESSION BIND, by which a browser registers its key after the login. The pair follows from the
// presented id and a seed, so a retry with another signature gets the same pair.

package import HoldfastWire
import StateMachine

extension CommandTable {
    static let bind: [CommandRow] = [
        .init(
            "SESSION BIND id JWS proof",
            "Gives a new session a device key, a short-lived id and a refresh token. Experimental.",
            .app,
            RequestReader.bind,
            absent: .unknownSession
        ).with(.servesGateway)
    ]
}

extension RequestReader {
    func bind(_ frame: RequestFrame) throws(ErrorReply) -> Operation {
        let old = try presentedID(frame)
        guard frame.equals(3, "JWS") else { throw .syntax }
        let (derivation, seed) = (Derivation(binding: old, secrets), secrets.mintSeed())
        let bind = BindSession(
            id: hashed(old),
            key: try signer(ofProof: frame.bytes(4), for: old.ascii),
            nextID: secrets.digest(ofSecret: derivation.id(old.handle, seed).secret),
            token: digests(of: derivation.token(old.handle, seed)),
            seed: seed
        )
        let action = Action.write(.bind(bind)) { outcome in
            guard case .refreshed(let session) = outcome else { return outcome.replyOrStatus }
            let first = session.origin?.seed ?? seed
            let (id, token) = derivation.first(old.handle, first, refreshes: true)
            return session.reply(id: id, token: token)
        }
        return .keyed(slot: old.handle.slot, action: action)
    }
}

extension ErrorReply {
    package static let notBindable = ErrorReply(
        "ERR only a login's first id can be bound: within a minute, once, and if the login "
            + "had CHALLENGE"
    )
}

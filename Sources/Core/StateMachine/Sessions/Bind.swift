// SESSION BIND: gives a browser's new session a device key, refresh tokens and a short-lived id. A
// browser creates its key only after the login, so the login cannot do that.
//
// A browser does not repeat a registration whose reply is lost. So the login's id stays valid until
// the new pair is used (`FirstUse`).
//
// It must never work twice, late or unasked: a thief would bind a copied id to another key. A thief
// may still be the first, so a logout with the login's id ends the session at any time.

import Bytes
import Keyspace

/// Binds a plain session to the key that has signed the challenge of its id.
package struct BindSession: Equatable, Sendable {
    package var id: HashedID
    var key: SecretDigest
    /// The first pair, which follows from `seed` and the presented id.
    var nextID: SecretDigest
    var token: FirstToken
    var seed: Seed

    package init(
        id: HashedID,
        key: SecretDigest,
        nextID: SecretDigest,
        token: FirstToken,
        seed: Seed
    ) {
        (self.id, self.key) = (id, key)
        (self.nextID, self.token, self.seed) = (nextID, token, seed)
    }

    func encode(into writer: inout ByteWriter) {
        writer.write(id)
        writer.write(key)
        writer.write(nextID)
        writer.write(token)
        writer.write(seed)
    }

    init(from reader: inout ByteReader) throws(DecodeError) {
        id = try reader.readID()
        (key, nextID) = (try reader.readDigest(), try reader.readDigest())
        token = try reader.readFirstToken()
        seed = try reader.readSeed()
    }
}

extension SessionView {
    /// The lifetime of a bound browser's ids. No policy shortens it: the browser refreshes only
    /// when its cookie ends. It may exceed the idle timeout, which each use restarts.
    var cookieLifetime: Milliseconds {
        max(SessionPolicy.builtIn.idLifetime(idle: idle), Limits.boundIDLifetimeMin)
    }
}

extension StateMachine {
    mutating func apply(_ bind: BindSession) -> Outcome {
        guard let record = unexpiredRecord(bind.id.handle, bind.id.digest) else {
            return .sessionNotFound
        }
        let payload = records.payload(record)
        guard records.kind(record) == .session else {
            return .ended(TombstoneView(payload: payload).end)
        }
        let session = SessionView(payload: payload)
        if isRetry(bind, of: session) { return refreshed(session) }
        guard !session.hasRefreshTokens, session.tail.loginID != nil,
            time.duration(since: session.createdAt) < Limits.bindWindow
        else { return .refused(.notBindable) }
        beginGrace(before: session)
        var tail = session.tail
        tail.isUnused = false
        tail.tokens = RefreshTokens(
            family: bind.token.family,
            current: bind.token.token,
            previous: bind.token.token,
            previousID: ShortDigest(bind.id.digest),
            idEndsAt: time.advanced(by: session.cookieLifetime),
            previousIDEndsAt: time.advanced(by: Limits.idLifetime),
            isUsed: false,
            needsProof: true,
            isForBrowser: true
        )
        tail.seed = KeptSeed(seed: bind.seed, until: time.advanced(by: Limits.bindWindow))
        let id = NewID(handle: bind.id.handle, digest: bind.nextID, sequence: session.sequence)
        let next = SessionLayout.reissued(session, as: id, at: time, session.login, nil, tail)
        var binding = session.bindingRecord
        binding.key = DeviceKey(hash: bind.key, provenAt: time)
        store(SessionView(payload: SessionLayout.payload(of: next, with: binding)), in: record)
        report(.renewed, of: session, "bound".utf8, [])
        return refreshed(next)
    }

    private func isRetry(_ bind: BindSession, of session: SessionView) -> Bool {
        guard let tokens = session.tokens, let seed = session.seed else { return false }
        return tokens.isForBrowser && tokens.previous == tokens.current && seed.until > time
            && tokens.previousID == ShortDigest(bind.id.digest)
            && session.bindingRecord.key?.hash == bind.key
    }
}

// Parses `SESSION ROTATE`, which replaces a session's id. The old id stays valid for a grace
// period, in which a repeated rotation must return the same new id. So the new secret is stored,
// encrypted with a key derived from the old secret: it cannot be recovered from the disk alone.

import HoldfastWire
import StateMachine

extension RequestReader {
    /// `SESSION ROTATE id [ID new] [GRACE s] [AAL n] [IP a AGENT ua]`
    func rotate(_ frame: RequestFrame) throws(RequestError) -> Operation {
        let old = try presentedID(frame)
        var requestedID: SessionID?
        var grace = RequestBounds.defaultGraceSeconds
        var assurance: UInt8?
        var ip: ArraySlice<UInt8>?
        var agent: ArraySlice<UInt8>?
        for index in stride(from: 3, to: frame.count, by: 2) {
            guard index + 1 < frame.count else { throw .syntax }
            if frame.equals(index, "ID") {
                requestedID = try id(frame, index + 1)
                guard requestedID?.handle.slot == old.handle.slot else {
                    throw RequestError(
                        "ERR the new id is in another slot; create it for the session's subject"
                    )
                }
            } else if frame.equals(index, "GRACE") {
                grace = try integer(frame, index + 1)
                guard 0...RequestBounds.graceSecondsMax ~= grace else {
                    throw RequestError(
                        "ERR GRACE must be 0 to \(RequestBounds.graceSecondsMax) seconds"
                    )
                }
            } else if frame.equals(index, "AAL") {
                assurance = try self.assurance(frame, index + 1)
            } else if frame.equals(index, "IP") {
                ip = try label(frame, index + 1)
            } else if frame.equals(index, "AGENT") {
                agent = self.agent(frame, index + 1)
            } else {
                throw .syntax
            }
        }
        let new = requestedID ?? secrets.mint(slot: old.handle.slot)
        var rotate = RotateSession(
            handle: old.handle,
            digest: secrets.digest(ofSecret: old.secret),
            successor: new.handle,
            successorDigest: secrets.digest(ofSecret: new.secret),
            sealedSecret: secrets.seal(new, for: old)[...],
            grace: .seconds(UInt64(grace))
        )
        rotate.assurance = assurance
        switch (ip, agent) {
        case (nil, nil): break
        case (let ip?, let agent?): rotate.client = ClientInfo(ip: ip, agent: agent)
        default:
            throw RequestError("ERR give both IP and AGENT: the session is bound to the new values")
        }
        let reply = RotationReply(old: old, new: new, secrets: secrets)
        return .keyed(
            slot: old.handle.slot,
            action: .write(.rotate(rotate), .rotatedSession(reply))
        )
    }
}

/// Determines the new session id for the reply to a rotation.
package struct RotationReply: Sendable {
    private let old: SessionID
    private let new: SessionID
    private let secrets: any SessionSecrets

    init(old: SessionID, new: SessionID, secrets: any SessionSecrets) {
        self.old = old
        self.new = new
        self.secrets = secrets
    }

    /// Returns the new id; `nil` if its secret cannot be decrypted, which means that the data is
    /// damaged.
    func newID(from rotated: Rotated) -> SessionID? {
        if rotated.successor == new.handle { return new }
        // An earlier request has rotated the session, so return the id that it chose.
        return secrets.open(Array(rotated.sealedSecret), of: rotated.successor, for: old)
    }
}

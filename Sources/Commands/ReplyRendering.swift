// Encodes the outcome of a write command as a RESP reply. Reads are in `ReplyRendering+Reads`, and
// SESSION VALIDATE is in `ReplyRendering+Validation`.
//
// A session id consists of a handle, which names the session, and a secret, of which the state
// machine knows only the hash. A session's subject is the user that it belongs to.
//
// `map(n)` writes only a header: exactly n pairs must follow. Maps and nulls are encoded in the
// client's protocol version, RESP2 or RESP3.

package import HoldfastWire
package import StateMachine

extension ReplyWriter {
    /// Writes the reply to a write command that the state machine has applied.
    ///
    /// One outcome can need different replies: `.ok` is OK for SET, but 1 for SETNX. `format` says
    /// which one the command expects.
    package mutating func writeOutcome(_ outcome: Outcome, as format: ReplyFormat) {
        switch outcome {
        // Simple results, of Redis commands and some others.
        case .ok:
            if case .oneOrZero = format { integer(1) } else { status("OK") }
        case .notStored:
            if case .oneOrZero = format { integer(0) } else { null() }
        case .integer(let count): integer(Int64(count))
        case .value(let value): writeBulkOrNull(value)

        // SESSION CREATE, RENEW and ROTATE reply with a map that describes the session.
        case .created(let session, evicted: _): writeCreatedSession(session, as: format)
        case .renewed(let session): writeSessionInfo(session, id: nil)
        case .rotated(let result): writeRotatedSession(result, as: format)
        case .handleTaken: error("CONFLICT another session has this id; create a new one")
        case .limitReached: error("LIMIT the subject has reached its session limit")

        // SESSION SET replies with the session's new version.
        case .version(let newVersion): integer(Int64(clamping: newVersion))
        case .conflict(let storedVersion): writeConflict(with: storedVersion, as: format)

        // SESSION LOCK replies with a fencing number, or with 0 if another caller holds the lock or
        // is first in its queue.
        case .locked(let fencingNumber, until: _): integer(Int64(clamping: fencingNumber))
        case .lockHeld: integer(0)

        // SESSION CHALLENGE replies with the text that the client's device must sign.
        case .challenged(let challenge): bulk(challenge.text)

        // The number of sessions that were revoked, or whose idle timeout was restarted.
        case .revoked(let count), .touched(let count): integer(Int64(count))

        // Failures that many commands share.
        case .ended(let cause): writeSessionEnded(cause, as: format)
        case .sessionNotFound: writeSessionNotFound(as: format)
        case .refused(let refusal): writeRefusal(refusal)
        }
    }

    // MARK: Sessions

    /// Writes the reply to SESSION CREATE. The outcome lacks the id's secret, so `format` brings
    /// the id from the request.
    private mutating func writeCreatedSession(_ session: SessionInfo, as format: ReplyFormat) {
        guard case .createdSession(let id) = format else {
            return writeSessionInfo(session, id: nil)
        }
        writeSessionInfo(session, id: id)
    }

    /// Writes the reply to SESSION ROTATE, which gives a session a new id. If an earlier request
    /// has already rotated the session, `newID` decrypts the id that it chose. That fails only if
    /// the stored data is damaged.
    private mutating func writeRotatedSession(_ result: Rotated, as format: ReplyFormat) {
        guard case .rotatedSession(let request) = format, let newID = request.newID(from: result)
        else {
            return error("ERR the server cannot recover the rotated session's id; log in again")
        }
        writeSessionInfo(result.info, id: newID)
    }

    /// Writes a map that describes a session. It includes the id if one is given.
    private mutating func writeSessionInfo(_ session: SessionInfo, id: SessionID?) {
        let idPairs = id == nil ? 0 : 1
        map(idPairs + 3 + Self.timestampPairs)
        if let id { pair("id", id.text) }
        pair("handle", session.handle)
        pair("subject", session.subject)
        pair("version", Int64(clamping: session.version))
        writeTimestamps(
            createdAt: session.createdAt,
            idleExpiresAt: session.idleExpiresAt,
            expiresAt: session.expiresAt
        )
    }

    // MARK: Failures

    /// Writes the error for a write whose session version or policy revision is out of date.
    private mutating func writeConflict(with storedVersion: UInt64, as format: ReplyFormat) {
        if case .okOrPolicyConflict = format {
            error("CONFLICT the policy already has revision \(storedVersion); use a higher one")
        } else {
            error("CONFLICT the session has version \(storedVersion); read it and try again")
        }
    }

    /// Writes the reply to a command whose session has ended: an error, null or a status map,
    /// depending on the command. An id that was replaced by rotation is reported as `revoked`.
    private mutating func writeSessionEnded(_ cause: SessionEnd, as format: ReplyFormat) {
        let state = cause == .expired ? "expired" : "revoked"
        switch format {
        case .createdSession:
            error("CONFLICT the session with this id is \(state); create a new id")
        case .nullIfNoSession: null()
        case .renewedSession, .rotatedSession: writeStatusMap(state)
        case .revokedCount, .okOrNull, .oneOrZero, .integer, .valueOrNull, .okOrPolicyConflict:
            // Not reached: these commands need no live session.
            writeStatusMap(state)
        }
    }

    /// Writes the reply to a command whose session does not exist, or whose id has a wrong secret.
    private mutating func writeSessionNotFound(as format: ReplyFormat) {
        switch format {
        case .nullIfNoSession: null()
        case .renewedSession, .rotatedSession: writeStatusMap("unknown")
        case .createdSession, .revokedCount, .okOrNull, .oneOrZero, .integer, .valueOrNull,
            .okOrPolicyConflict:
            // Not reached: these commands need no existing session.
            integer(0)
        }
    }

    /// Writes the error for a command that the state machine refused to execute.
    private mutating func writeRefusal(_ refusal: Refusal) {
        switch refusal {
        case .tooLarge:
            error("ERR the key, value or session would be too large or have too many fields")
        case .rotationLimitReached:
            error("ERR the session was rotated too often; log in again")
        case .requestReused:
            error("ERR this REQ number was used for another kind of request; use a new number")
        case .zeroLifetime: error("ERR TTL must be above 0")
        case .unknownPolicy: error("ERR no such policy; see HOLDFAST POLICY LIST")
        case .tooManyUsers:
            error("LIMIT there are already \(Limits.users) users; remove one first")
        case .tooManyPasswords:
            error(
                "LIMIT the user has two passwords already; first run 'holdfast users password' "
                    + "with --discard-old or --discard-new"
            )
        case .tooManyPolicies:
            error("LIMIT there are already \(Limits.policies) policies; reuse an existing name")
        case .policyChangeInProgress:
            error("TRYAGAIN the previous policy change is still being applied; retry")
        case .bindingValueMissing(let missing):
            error("ERR the session's policy requires a valid value for: " + missing.names)
        case .bindingMismatch:
            error("ERR the policy does not let the session move to this client; log in again")
        case .noDeviceKey:
            error("ERR the session has no device key; create the session with the KEY option")
        case .recordLimitReached:
            error("OOM the shard group has reached its record limit; end sessions or delete keys")
        }
    }

    // MARK: Parts that other replies also use

    /// Writes a map whose only key is `status`.
    mutating func writeStatusMap(_ status: String) {
        map(1)
        pair("status", status)
    }

    mutating func writeBulkOrNull(_ value: ArraySlice<UInt8>?) {
        if let value { bulk(value) } else { null() }
    }

    /// The number of pairs that `writeTimestamps` adds to a map.
    static var timestampPairs: Int { 3 }

    mutating func writeTimestamps(
        createdAt: MachineTime,
        idleExpiresAt: MachineTime?,
        expiresAt: MachineTime
    ) {
        pair("created-at", createdAt)
        pair("idle-expires-at", idleExpiresAt)
        pair("expires-at", expiresAt)
    }

    /// Writes a key and a time in Unix milliseconds, or null if there is no time.
    mutating func pair(_ key: StaticString, _ time: MachineTime?) {
        pair(key, time.map { Int64(clamping: $0.millisecondsSince1970) })
    }
}

// The commands stored in the Raft log. They are the only way to change a shard group's state.
//
// Byte strings are slices of the entry they were decoded from; nothing is copied until a record is
// stored. `CommandEncoding.swift` defines the format in the log. A case that wraps a struct is
// documented at that struct.
//
// A session id consists of a handle, which locates the session, and a secret, of which commands
// carry only the digest. A subject is the user who owns a session.

package import Bytes

/// A replicated write. Each command is copied several times, so large or rare cases are indirect.
package enum Command: Equatable, Sendable {
    indirect case create(CreateSession)
    /// Records a use of each session. One command batches many validations.
    case touch([SessionHandle])
    indirect case renew(RenewSession)
    indirect case revoke(RevokeSession)
    indirect case revokeAll(RevokeSubject)
    indirect case setFields(SetFields)
    indirect case unsetFields(UnsetFields)
    indirect case takeField(TakeField)
    indirect case rotate(RotateSession)
    indirect case lock(LockSession)
    indirect case unlock(UnlockSession)
    /// Records that ids were misused.
    case misuse([Misuse])
    indirect case challenge(ChallengeSession)
    indirect case prove(ProveSession)
    indirect case setPolicy(SessionPolicy)
    /// Ends the sessions that were created under a policy.
    indirect case endPolicy(EndPolicy)
    /// Changes the users that may connect. Requires cluster level (feature version) 2.
    indirect case user(UserCommand)

    case set(SetValue)
    /// Reads a value and changes its expiry (GETEX).
    case getAndExpire(Key, ExpiryChange)
    /// Reads a value and deletes it (GETDEL).
    case getAndDelete(Key)
    case delete([Key])
    case expire(Key, ExpiryTime, ExpireCondition)
    case persist(Key)

    /// Does nothing itself; its entry advances the state machine's clock.
    case time
    /// The hashes of the replicas' states at an earlier entry, which `Replica` compares to detect
    /// corruption. Changes nothing except the count of commands.
    indirect case attest(Attestation)
    /// Raises the group to this level, from the next command on. A node that does not support the
    /// level must stop before applying it (`Replica`).
    case raiseLevel(ClusterLevel)
    /// Applies the command, and records who requested it in an audit event. Requires level 2.
    indirect case audited(Command, by: Requester)
    /// Records audit events that a node has reported. Requires level 2.
    case report([SessionEvent])
}

extension Command {
    /// Whether the command is refused if memory or disk space is short, like Redis's `denyoom`.
    package var addsState: Bool {
        switch self {
        case .create, .set, .setFields, .rotate: true
        case .touch, .renew, .revoke, .revokeAll, .unsetFields, .takeField, .lock, .unlock, .misuse,
            .challenge, .prove, .setPolicy, .endPolicy, .user, .getAndExpire, .getAndDelete,
            .delete,
            .expire, .persist, .time, .attest, .raiseLevel, .audited, .report:
            false
        }
    }
}

/// A login. The client chooses the id, so a retry finds the session that the first attempt created.
package struct CreateSession: Equatable, Sendable {
    package var handle: SessionHandle
    package var digest: SecretDigest
    package var subject: ArraySlice<UInt8>
    /// The idle timeout; zero for none, `nil` for the policy's default.
    package var idle: Milliseconds?
    /// The absolute timeout from now, greater than zero; `nil` for the policy's default.
    package var lifetime: Milliseconds?
    package var fields: [SessionField] = []
    package var ip: ArraySlice<UInt8> = []
    package var agent: ArraySlice<UInt8> = []
    package var device: ArraySlice<UInt8> = []
    /// Authenticator assurance level, 0...255 (NIST uses 1...3).
    package var assurance: UInt8 = 0
    /// Authentication methods (RFC 8176), as the RESP layer writes them.
    package var methods: ArraySlice<UInt8> = []
    package var cap: SubjectCap = .unlimited
    /// The policy's name; empty for `default`.
    package var policy: ArraySlice<UInt8> = []
    /// SHA-256 of the public key of the holder's device.
    package var key: SecretDigest?

    package init(
        handle: SessionHandle,
        digest: SecretDigest,
        subject: ArraySlice<UInt8>,
        idle: Milliseconds? = nil,
        lifetime: Milliseconds? = nil
    ) {
        self.handle = handle
        self.digest = digest
        self.subject = subject
        self.idle = idle
        self.lifetime = lifetime
    }
}

/// One attribute of a session.
package struct SessionField: Equatable, Sendable {
    package var name: ArraySlice<UInt8>
    package var value: ArraySlice<UInt8>

    package init(name: ArraySlice<UInt8>, value: ArraySlice<UInt8>) {
        self.name = name
        self.value = value
    }
}

/// The maximum number of live sessions of a subject, and what a login does at that limit.
package enum SubjectCap: Equatable, Sendable {
    /// Only `Limits.sessionsPerSubject` applies.
    case unlimited
    /// The login is rejected.
    case rejectAbove(UInt32)
    /// The sessions with the oldest ids are revoked.
    case evictAbove(UInt32)
}

/// A use of a session that also sets new timeouts.
package struct RenewSession: Equatable, Sendable {
    package var handle: SessionHandle
    package var digest: SecretDigest
    /// A new idle timeout; `nil` keeps the old one, zero removes it.
    package var idle: Milliseconds?
    /// A new absolute timeout from now; `nil` keeps the old one.
    package var lifetime: Milliseconds?

    package init(
        handle: SessionHandle,
        digest: SecretDigest,
        idle: Milliseconds?,
        lifetime: Milliseconds?
    ) {
        self.handle = handle
        self.digest = digest
        self.idle = idle
        self.lifetime = lifetime
    }
}

/// Reason and actor of a revocation.
package struct RevocationNote: Equatable, Sendable {
    package var reason: ArraySlice<UInt8>
    package var actor: ArraySlice<UInt8>

    package init(reason: ArraySlice<UInt8> = [], actor: ArraySlice<UInt8> = []) {
        self.reason = reason
        self.actor = actor
    }

    /// A copy with its own storage, for notes that outlive the log entry.
    var copied: RevocationNote {
        RevocationNote(reason: Array(reason)[...], actor: Array(actor)[...])
    }
}

/// A logout.
package struct RevokeSession: Equatable, Sendable {
    package var handle: SessionHandle
    /// Digest of the presented secret; a wrong digest ends no session. `nil` if a trusted caller
    /// revokes by handle alone.
    package var digest: SecretDigest?
    package var note: RevocationNote

    package init(
        handle: SessionHandle,
        digest: SecretDigest? = nil,
        note: RevocationNote = RevocationNote()
    ) {
        self.handle = handle
        self.digest = digest
        self.note = note
    }
}

/// A logout of all sessions of a subject, except `except` if given.
package struct RevokeSubject: Equatable, Sendable {
    package var subject: ArraySlice<UInt8>
    package var except: SessionHandle?
    package var note: RevocationNote

    package init(
        subject: ArraySlice<UInt8>,
        except: SessionHandle? = nil,
        note: RevocationNote = RevocationNote()
    ) {
        self.subject = subject
        self.except = except
        self.note = note
    }
}

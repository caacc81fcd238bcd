// Defines the results of commands. Applying a command never throws: a failure, such as "no such
// session", is an outcome too. The RESP layer turns each outcome into a reply or an error reply.

package import Bytes
package import HoldfastWire
package import Keyspace

/// The result of one command. The large cases are indirect, because answers are copied often.
package enum Outcome: Equatable, Sendable {
    /// The reply to a Redis command.
    case reply(RESPValue)
    /// Done, without a value.
    case ok
    /// Nothing was stored: the user to add exists, or the user to change or remove does not.
    case notStored
    /// How many fields UNSET removed. For UNLOCK and PROVE, 1 on success and otherwise 0.
    case integer(Int)
    /// The field's value (TAKE), `nil` if there was none; or the logged reply of a script.
    case value(ArraySlice<UInt8>?)

    /// The result of a login or its retry. `evicted` is the number of sessions ended to stay within
    /// the subject's limit; 0 for a retry.
    indirect case created(SessionInfo, evicted: Int)
    indirect case renewed(SessionInfo)
    /// The result of a rotation or its retry. In the grace period, a concurrent rotation of the
    /// same id may get it too (see `outcomeForEndedID`).
    indirect case rotated(Rotated)
    /// The result of a refresh or a binding, or of its repeat.
    indirect case refreshed(SessionInfo)
    /// The refresh token is genuine, but its session has ended or is bound to another client.
    indirect case notRefreshed(SessionStatus)
    /// The refresh token is an old one of a session that was alive.
    case tokenReused
    /// The last fields of a guest's session, which has ended.
    case handedOver([SessionField])
    /// How many handles named a live session.
    case touched(Int)
    /// How many live sessions were revoked.
    case revoked(Int)
    /// The session's new version after its fields were set. A retry gets the same version while the
    /// session is live and remembers the request id.
    case version(UInt64)
    /// The session does not have the required version, or the stored policy supersedes the one to
    /// set. Carries the session's current version or the stored policy's revision.
    case conflict(UInt64)
    /// The challenge that the holder's device has to sign.
    case challenged(Challenge)

    /// The caller holds the lock; the lease expires at `until`.
    case locked(fence: UInt64, until: MachineTime)
    /// Another caller holds the lock or is first in the queue; its claim expires at `until`.
    case lockHeld(until: MachineTime)

    /// The handle belongs to another session: secret or subject differ.
    case handleTaken
    case limitReached
    /// The session has ended, permanently.
    case ended(SessionEnd)
    /// There is no such session, or the secret is wrong.
    case sessionNotFound
    /// The command cannot be applied.
    case refused(Refusal)
}

/// Why a command cannot be applied. The RESP layer checks what it can before it proposes.
package enum Refusal: Equatable, Sendable {
    /// A string, the total size of all strings, or the number of fields exceeds its limit.
    case tooLarge
    /// A session's lifetime or a lock's lease was zero.
    case zeroLifetime
    /// All record ids are in use.
    case recordLimitReached
    /// The request id was already used for another kind of request.
    case requestReused
    /// `Limits.rotations` is reached, below cluster level 3.
    case rotationLimitReached
    /// The command names a policy that does not exist.
    case unknownPolicy
    /// `Limits.policies` is reached.
    case tooManyPolicies
    /// `Limits.users` is reached.
    case tooManyUsers
    /// The user has two passwords already.
    case tooManyPasswords
    /// The previous policy change is still being applied to all sessions; a retry will succeed.
    case policyChangeInProgress
    /// The request lacks a value to which the policy binds sessions.
    case bindingValueMissing(Mismatch)
    /// The policy does not allow the session's binding to change.
    case bindingMismatch
    /// The session was created without a device key.
    case noDeviceKey
    /// The policy allows only logins with a refresh token.
    case refreshTokenRequired
    /// The id of a session with refresh tokens cannot extend it, or get another id.
    case hasRefreshToken
    /// A refresh with a login and one without have met in the grace period, or a pair that must be
    /// later than the last would get the same time.
    case tokenJustReplaced
    /// A rotation without a grace period repeats one that had it.
    case idJustReplaced
    /// A tentative refresh would end the session or its newest pair.
    case unconfirmed
    /// The refresh would end an unused pair of this time, of which its client does not know.
    case pairPending(MachineTime)
    /// The refresh would count as a theft, and its client has asked to be warned.
    case tokenOutdated
    /// The parent is not a valid session of the same subject, or is a child itself.
    case noParent
    /// The session is not new, or its login has not asked for a binding.
    case notBindable
    /// `Limits.subjectChangeBytes` is reached.
    case tooManyToChange
    /// A key has changed since a script used it. The leader runs the script again.
    case keysChanged
    /// A later write of the same client to the same slot was applied first.
    case overtaken
    /// The write's predecessor has not been applied.
    case early
    /// The application has too many active proxies or receipts to number another write.
    case tooManySenders
    /// An earlier attempt of this forwarded write may have been applied; its outcome is lost.
    case forgotten
    /// The command could add more than its leader has allowed.
    case noMemory
    /// The command could take its application beyond its `Quota`.
    case quotaReached
}

package enum SessionEnd: UInt8, Equatable, Sendable {
    case expired = 1
    case revoked = 2
    /// The session continues under another id.
    case rotated = 3
}

/// The data of a session that a client gets after creating or renewing it.
package struct SessionInfo: Equatable, Sendable {
    package var handle: SessionHandle
    package var subject: ArraySlice<UInt8>
    /// Starts at 1 and increases with each change to the fields.
    package var version: UInt64
    package var createdAt: MachineTime
    /// When the idle timeout ends the session if it is not used; `nil` without idle timeout.
    package var idleExpiresAt: MachineTime?
    /// When the absolute timeout ends the session.
    package var expiresAt: MachineTime
    /// When the id ends, if the session has refresh tokens.
    package var idExpiresAt: MachineTime?
    package var origin: IDOrigin?
    /// After a login with a device id.
    package var device: LoginDevice?
    /// After a refresh: when the id was issued, and how long it lasts from now.
    package var issuedAt: MachineTime?
    package var idExpiresIn = Milliseconds.zero
    /// For the dates of the reply. A receipt does not keep it.
    package var dateOffset = DateOffset.zero
}

/// The seed from which a session's id was derived, and the digest by which a node checks that it
/// has derived the same id again.
package struct IDOrigin: Equatable, Sendable {
    package var seed: Seed
    package var digest: SecretDigest
}

// The replies to outcomes that mean the same for every command. A command's own file has the rest.

package import HoldfastWire
package import Keyspace
package import StateMachine

extension Outcome {
    /// The usual reply. A session that has ended, or does not exist, is null.
    package var reply: RESPValue {
        switch self {
        case .reply(let reply): reply
        case .ok: .ok
        case .notStored, .ended, .sessionNotFound: .null
        case .integer(let count), .revoked(let count), .touched(let count): .number(count)
        case .value(let value): .bulkOrNull(value)
        case .version(let number), .locked(let number, until: _): .number(number)
        case .lockHeld: .integer(0)
        case .challenged(let challenge): .text(challenge.text)
        case .created(let session, evicted: _), .renewed(let session), .refreshed(let session):
            session.reply(id: nil)
        case .rotated(let result): result.info.reply(id: nil)
        case .notRefreshed(let status): status.reply(by: .zero)
        case .tokenReused: .sessionStatus("reused")
        case .handedOver(let fields): .fields(fields)
        case .conflict(let version):
            .error("CONFLICT the session has version \(version); read it and try again")
        case .handleTaken: .error("CONFLICT another session has this id; create a new one")
        case .limitReached: .error("LIMIT the subject has reached its session limit")
        case .refused(let refusal): refusal.reply
        }
    }

    /// Returns the outcome whose reply has dates by this offset.
    package func dated(by offset: DateOffset) -> Outcome {
        func dated(_ session: SessionInfo) -> SessionInfo {
            var session = session
            session.dateOffset = offset
            return session
        }
        switch self {
        case .created(let session, let evicted): return .created(dated(session), evicted: evicted)
        case .renewed(let session): return .renewed(dated(session))
        case .refreshed(let session): return .refreshed(dated(session))
        case .rotated(var result):
            result.info.dateOffset = offset
            return .rotated(result)
        case .notRefreshed(let status): return .reply(status.reply(by: offset))
        default: return self
        }
    }

    /// The reply of RENEW, ROTATE and REFRESH, which name the status of a session that is not
    /// valid.
    var replyOrStatus: RESPValue {
        switch self {
        case .ended(let end): .sessionStatus(end.status)
        case .sessionNotFound: .unknownSession
        default: reply
        }
    }
}

extension Refusal {
    fileprivate var reply: RESPValue {
        switch self {
        case .tooLarge:
            .error("ERR the key, value or session would be too large or have too many fields")
        case .rotationLimitReached:
            .error(
                "ERR the session was rotated too often; log in again"
            )
        case .requestReused:
            .error("ERR this REQ number was used for another kind of request; use a new number")
        case .zeroLifetime: .error("ERR TTL must be above 0")
        case .unknownPolicy: .error("ERR no such policy; 'holdfast policy set' creates one")
        case .tooManyUsers:
            .error("LIMIT there are already \(Limits.users) users; remove one first")
        case .tooManyPasswords:
            .error(
                "LIMIT the user has two passwords already; first run 'holdfast users password' "
                    + "with --discard-old or --discard-new"
            )
        case .tooManyPolicies:
            .error("LIMIT there are already \(Limits.policies) policies; reuse an existing name")
        case .policyChangeInProgress:
            .error("TRYAGAIN the previous policy change is still being applied; retry")
        case .bindingValueMissing(let missing):
            .error("ERR the session's policy requires a valid value for: " + missing.names)
        case .bindingMismatch:
            .error("ERR the policy does not let the session move to this client; log in again")
        case .noDeviceKey:
            .error("ERR the session has no device key; create the session with the KEY option")
        case .refreshTokenRequired:
            .error(
                "ERR the policy allows only sessions with a refresh token; ask for one with REFRESH"
            )
        case .hasRefreshToken:
            .error("ERR only its refresh token renews this session or gets a new id; use REFRESH")
        case .tokenJustReplaced:
            .error(
                "CONFLICT another refresh has just replaced this token; use its new token or, "
                    + "if that was lost, retry after the grace period"
            )
        case .idJustReplaced:
            .error(
                "CONFLICT another request has replaced this id with a grace period, so copies of "
                    + "it may have the new id too; rotate that one with GRACE 0"
            )
        case .unconfirmed: RESPValue(.unconfirmed)
        case .pairPending(let time):
            .map([.init("status", .text("pending")), .init("issued-at", .pairNumber(time))])
        case .tokenOutdated: .sessionStatus("outdated")
        case .noParent: RESPValue(.noParent)
        case .notBindable: RESPValue(.notBindable)
        case .tooManyToChange:
            .error("LIMIT the subject's sessions are too large to change at once; end some first")
        case .keysChanged:
            RESPValue(.notDone("OVERLOADED other clients keep changing the script's keys"))
        case .overtaken: RESPValue(.notDone("UNAVAILABLE a later write was executed first"))
        case .early: RESPValue(.early)
        case .tooManySenders: RESPValue(.unnumbered)
        case .forgotten: RESPValue(.unknown("the leader does not have the first attempt's reply"))
        case .noMemory: RESPValue(.notDone("OOM the memory is full (limits.max-memory)"))
        case .quotaReached: RESPValue(.quotaReached)
        case .recordLimitReached:
            RESPValue(.recordLimit)
        }
    }
}

extension SessionEnd {
    /// An id that was replaced by rotation is reported as `revoked`.
    var status: String { self == .expired ? "expired" : "revoked" }
}

extension LoginDevice.Status {
    fileprivate var wireName: String {
        switch self {
        case .first: "first"
        case .known: "known"
        case .new: "new"
        }
    }
}

extension SessionInfo {
    /// A map that describes the session. It includes the id and the refresh token, if given.
    func reply(id: SessionID?, token: RefreshSecret? = nil) -> RESPValue {
        var pairs: [RESPPair] = []
        pairs.reserveCapacity(11)
        if let id { pairs.append(.init("id", .bulk(id.ascii[...]))) }
        pairs.append(.init("handle", .handle(handle)))
        pairs.append(.init("subject", .bulk(subject)))
        pairs.append(.init("version", .number(version)))
        pairs.append(.init("created-at", .date(of: createdAt, by: dateOffset)))
        pairs.append(.init("idle-expires-at", .date(of: idleExpiresAt, by: dateOffset)))
        pairs.append(.init("expires-at", .date(of: expiresAt, by: dateOffset)))
        if let token {
            pairs += [
                .init("refresh-token", .bulk(token.ascii[...])),
                .init("id-expires-at", .date(of: idExpiresAt, by: dateOffset)),
            ]
        }
        if let device {
            pairs.append(.init("device-status", .text(device.status.wireName)))
            pairs.append(.init("device-aal", .number(device.assurance)))
        }
        if let issuedAt {
            pairs.append(.init("issued-at", .pairNumber(issuedAt)))
            pairs.append(.init("expires-in", .number(idExpiresIn.count / 1_000)))
        }
        return .map(pairs)
    }
}

extension RESPValue {
    package static let unknownSession = sessionStatus("unknown")

    static func sessionStatus(_ status: String) -> RESPValue {
        .map([.init("status", .text(status))])
    }

    static func fields(_ fields: [SessionField]) -> RESPValue {
        .map(fields.map { RESPPair(key: .bulk($0.name), value: .bulk($0.value)) })
    }

    /// A date in Unix milliseconds, or null.
    static func date(of time: MachineTime?, by offset: DateOffset) -> RESPValue {
        time.map { .number(offset.date(of: $0).millisecondsSince1970) } ?? .null
    }

    /// Phones order their pairs by `issued-at`, and send it back as `ISSUED`. A corrected clock
    /// must not change it, so it is the group's time.
    fileprivate static func pairNumber(_ time: MachineTime) -> RESPValue {
        .number(time.millisecondsSince1970)
    }
}

// A client's operation, and its translation: from the checkers' model to a request of the replica,
// and from the state machine's outcome back to the model.

import Bytes
import Checkers
import HoldfastWire
import Keyspace
import RaftCore
import Replica
import StateMachine

/// A client operation, as the checkers model it.
enum Work: Hashable, Sendable {
    /// An operation on the key with this number. A written value has `bytes` filler bytes.
    case key(Int, RegisterCall, bytes: Int)
    case session(subject: Int, SessionCall)
    case phone(PhoneWork)

    /// Whether the operation is read-only. Unanswered reads need not be checked.
    var isRead: Bool {
        switch self {
        case .key(_, let call, _): call == .get
        case .session(_, .list), .session(_, .validate(_, isUse: false)): true
        case .session, .phone: false
        }
    }

    /// Whether the operation validates a session, which at most restarts its idle timeout.
    var isValidate: Bool {
        switch self {
        case .session(_, .validate): true
        case .phone(let work): if case .use = work.call { true } else { false }
        default: false
        }
    }
}

/// A request to a node.
struct ClientRequest {
    var client: Int
    /// The number of the client's attempt.
    var attempt: UInt64
    var work: Work
    var forwardID: ForwardID?
    /// The highest index committed on any node when the request arrived. A read must reflect all
    /// entries up to this index.
    var committedAtArrival = LogIndex.zero
    /// When it was last submitted to the replica.
    var submittedAt: UInt64 = 0
    /// What its reply counts as a use.
    var unloggedUse: MachineTime?

    func request(at level: ClusterLevel) -> Request {
        let request = level >= .fourth ? requestWithPlaces : work.request
        guard let forwardID, case .write(let command) = request else { return request }
        return .write(.forwarded(command, forwardID))
    }

    /// Clients share their sessions, so those move. None of this may change a checked reply.
    private var requestWithPlaces: Request {
        let place = Array("place \(client % 5)".utf8)
        switch work.request {
        case .validate(let proof):
            return .validate(
                ValidateSession(
                    handle: proof.handle,
                    digest: proof.digest,
                    purpose: proof.purpose,
                    client: ClientInfo(place: place),
                    isTentative: proof.isTentative
                )
            )
        case .write(.create(var create)):
            (create.place, create.deviceID) = (place, UInt64(client))
            return .write(.create(create))
        case .write(.revokeAll(let revoke)) where revoke.except == nil && client.isMultiple(of: 2):
            return .write(.forget(ForgetSubject(subject: revoke.subject)))
        case let request: return request
        }
    }
}

/// A reply to an operation on a key or a session.
enum WorkReply: Hashable, Sendable {
    case key(RegisterReply)
    case session(SessionReply)
    case phone(RefreshReply)
}

/// A node's reply to a client.
enum NodeReply {
    case done(WorkReply)
    case redirect(NodeID)
    case noLeader
    case overloaded
    case outOfSpace
    /// The node cannot tell whether the command took effect.
    case unknown
    /// The node is down, so the request did not reach it.
    case unreachable
    /// The connection was lost while the node had the request.
    case broken
}

extension Work {
    static func name(ofKey key: Int) -> ArraySlice<UInt8> { Array("key:\(key)".utf8)[...] }

    static func name(ofSubject subject: Int) -> ArraySlice<UInt8> {
        Array("user:\(subject)".utf8)[...]
    }

    /// Returns the handle for a session number. `low` is the number, so replies can be mapped back.
    static func handle(_ session: Int) -> SessionHandle {
        SessionHandle(high: UInt64(session) &* 0x9e37_79b9_7f4a_7c15, low: UInt64(session))
    }

    /// Returns an arbitrary but deterministic secret digest for a session number.
    static func digest(_ session: Int) -> SecretDigest {
        let word = UInt64(session) &* 0xbf58_476d_1ce4_e5b9
        return SecretDigest(word, ~word, word &+ 1, word ^ 0xff)
    }

    /// Encodes a value: its number, then filler bytes.
    private static func value(_ number: UInt64, bytes: Int) -> ArraySlice<UInt8> {
        var value: [UInt8] = []
        value.reserveCapacity(8 + bytes)
        for shift in stride(from: 0, to: 64, by: 8) {
            value.append(UInt8(truncatingIfNeeded: number >> UInt64(shift)))
        }
        for index in 0..<bytes { value.append(UInt8(truncatingIfNeeded: index &+ value.count)) }
        return value[...]
    }

    /// Decodes the number that `value(_:bytes:)` encoded.
    private static func number(_ value: ArraySlice<UInt8>?) -> UInt64? {
        guard let value else { return nil }
        var number: UInt64 = 0
        for byte in value.prefix(8).reversed() { number = number << 8 | UInt64(byte) }
        return number
    }

    private static let fieldName = Array("field".utf8)[...]

    private static func milliseconds(_ nanoseconds: UInt64) -> Milliseconds {
        Milliseconds(nanoseconds / Time.millisecond)
    }

    /// The maximum number of subjects in any run.
    static let subjectsMax = 8

    /// Returns the initial state machine of all replicas. Each subject has a policy without limits.
    static func initialStateMachine() -> StateMachine {
        var machine = StateMachine(seed: HashSeed(low: 0x686f_6c64, high: 0x6661_7374))
        for subject in 0..<subjectsMax {
            var policy = SessionPolicy(name: name(ofSubject: subject), revision: 1)
            policy.hasPlaces = subject.isMultiple(of: 2)
            precondition(machine.apply(.setPolicy(policy)) == .ok)
        }
        for phone in 0..<2 {
            precondition(machine.apply(.setPolicy(PhoneWork.policy(of: phone))) == .ok)
        }
        return machine
    }

    // MARK: Requests

    var request: Request {
        switch self {
        case .key(_, .get, _), .session(_, .list): .read
        case .key(let key, let call, let bytes):
            .write(.call(Self.call(Self.name(ofKey: key), call, bytes)))
        case .session(_, .validate(let session, let isUse)):
            .validate(
                ValidateSession(
                    handle: Self.handle(session),
                    digest: Self.digest(session),
                    purpose: isUse ? .use : .peek
                )
            )
        case .session(let subject, let call): .write(Self.command(subject, call))
        case .phone(let work): work.request
        }
    }

    /// Returns the Redis command for an operation on a key.
    static func call(_ key: ArraySlice<UInt8>, _ call: RegisterCall, _ bytes: Int) -> Call {
        let name: String
        var value: [ArraySlice<UInt8>] = []
        var options: [String] = []
        switch call {
        case .get: name = "GET"
        case .delete: name = "DEL"
        case .take: name = "GETDEL"
        case .persist: name = "PERSIST"
        case .expire(let life): (name, options) = ("PEXPIRE", ["\(milliseconds(life).count)"])
        case .getAndExpire(let expiry):
            (name, options) = ("GETEX", Self.options(expiry, clear: ["PERSIST"], keep: []))
        case .set(let set):
            (name, value) = ("SET", [Self.value(set.value, bytes: bytes)])
            options = Self.options(set.expiry, clear: [], keep: ["KEEPTTL"])
            if set.condition != .always { options.append(set.condition == .ifAbsent ? "NX" : "XX") }
            if set.returnsOld { options.append("GET") }
        }
        let arguments = [Array(name.utf8)[...], key] + value + options.map { Array($0.utf8)[...] }
        guard let call = Call(arguments) else { preconditionFailure("\(name) is in the table") }
        return call
    }

    private static func options(_ expiry: RegisterExpiry, clear: [String], keep: [String])
        -> [String]
    {
        switch expiry {
        case .clear: clear
        case .keep: keep
        case .after(let life): ["PX", "\(milliseconds(life).count)"]
        }
    }

    private static func command(_ subject: Int, _ call: SessionCall) -> Command {
        switch call {
        case .create(let create):
            var command = CreateSession(
                handle: handle(create.session),
                digest: digest(create.session),
                subject: name(ofSubject: subject),
                idle: milliseconds(create.idle),
                lifetime: milliseconds(create.life)
            )
            command.policy = name(ofSubject: subject)
            command.agent = Array("a shared user agent \(subject % 2)".utf8)[...]
            command.cap =
                switch create.cap {
                case .none: .unlimited
                case .rejectAbove(let cap): .rejectAbove(UInt32(cap))
                case .evictAbove(let cap): .evictAbove(UInt32(cap))
                }
            return .create(command)
        case .renew(let session, let idle, let life):
            return .renew(
                RenewSession(
                    id: HashedID(handle(session), digest(session)),
                    idle: idle.map(milliseconds),
                    lifetime: life.map(milliseconds)
                )
            )
        case .revoke(let session): return .revoke(RevokeSession(handle: handle(session)))
        case .rotate(let session, let next, let grace):
            return .rotate(
                RotateSession(
                    handle: handle(session),
                    digest: digest(session),
                    successor: handle(next),
                    successorDigest: digest(next),
                    sealedSecret: [],
                    grace: milliseconds(grace)
                )
            )
        case .set(let session, let request, let ifVersion):
            let field = SessionField(name: fieldName, value: value(request, bytes: 0))
            var set = SetFields(id: HashedID(handle(session), digest(session)), fields: [field])
            set.request = RequestID(rawValue: request)
            set.ifVersion = ifVersion
            return .setFields(set)
        case .take(let session, let request):
            var take = TakeField(id: HashedID(handle(session), digest(session)), name: fieldName)
            take.request = RequestID(rawValue: request)
            return .takeField(take)
        case .revokeAll(let except):
            return .revokeAll(
                RevokeSubject(subject: name(ofSubject: subject), except: except.map(handle))
            )
        case .endPolicy: return .endPolicy(EndPolicy(name: name(ofSubject: subject)))
        case .validate, .list: preconditionFailure("a read is not a command")
        }
    }

    // MARK: Replies

    /// Returns the reply for the outcome of a command; `nil` if the outcome is impossible.
    func reply(to outcome: Outcome) -> WorkReply? {
        switch (self, outcome) {
        case (.phone(let work), _): work.reply(to: outcome).map { .phone($0) }
        case (.key(_, .set(let set), _), .reply(.null)) where !set.returnsOld: .key(.notStored)
        case (.key, .reply(.status("OK"))): .key(.ok)
        case (.key, .reply(.integer(let count))): .key(.integer(Int(count)))
        case (.key, .reply(.null)): .key(.value(nil))
        case (.key, .reply(.bulk(let value))): .key(.value(Self.number(value)))
        case (.session, .created(let info, let evicted)):
            .session(
                .created(birth: info.createdAt.millisecondsSince1970, evicted: evicted)
            )
        case (.session(_, .endPolicy), .ok): .session(.ended)
        case (.session, .renewed): .session(.renewed)
        case (.session, .revoked(let count)): .session(.count(count))
        case (.session, .limitReached): .session(.limitReached)
        case (.session, .ended(.expired)): .session(.expired)
        case (.session, .ended(.revoked)), (.session, .ended(.rotated)): .session(.revoked)
        case (.session(_, .rotate), .rotated(let rotated)):
            .session(.rotated(Int(rotated.successor.low)))
        case (.session(_, .rotate), .handleTaken), (.session, .refused(.idJustReplaced)):
            .session(.handleTaken)
        case (.session, .version(let version)): .session(.version(version))
        case (.session, .conflict(let version)): .session(.conflict(version))
        case (.session, .value(let value)): .session(.field(Self.number(value)))
        case (.session, .sessionNotFound): .session(.unknown)
        default: nil
        }
    }

    /// Returns the reply to a read; `nil` for a write and for a validate.
    func reply(from machine: StateMachine) -> WorkReply? {
        switch self {
        case .key(let key, .get, _):
            let get = Self.call(Self.name(ofKey: key), .get, 0)
            return reply(to: .reply(machine.keyspace.read(get, now: machine.time)))
        case .key: return nil
        case .session(let subject, .list):
            let sessions = machine.list(Self.name(ofSubject: subject))
            return .session(.list(sessions.map { Int($0.handle.low) }))
        case .session, .phone: return nil
        }
    }

    /// Returns the reply from the state machine, even if it is outdated; `nil` for a write.
    func unconfirmedReply(from machine: StateMachine) -> WorkReply? {
        guard case .validate(let proof) = request else { return reply(from: machine) }
        return reply(to: machine.validate(proof, now: machine.time))
    }

    /// Returns the reply to a validate; `nil` if the result is impossible here.
    func reply(to validation: Validation) -> WorkReply? {
        if case .phone(let work) = self { return work.reply(to: validation).map { .phone($0) } }
        guard case .session(_, .validate) = self else { return nil }
        return switch validation.status {
        case .valid: .session(.valid)
        case .expired: .session(.expired)
        case .revoked: .session(.revoked)
        case .unknown: .session(.unknown)
        // No session here has a binding.
        case .mismatch: nil
        }
    }
}

// Sessions with refresh tokens in the simulator: draws their operations, and translates them for
// the state machine. The digests of a pair contain its number, as does its seed.

import Bytes
import Checkers
import Keyspace
import Replica
import StateMachine

/// An operation on the session of one phone.
struct PhoneWork: Hashable, Sendable {
    static let idLifetime = 1_500 * Time.millisecond
    static let grace = 300 * Time.millisecond

    var phone: Int
    var call: RefreshCall
    /// The number of the new pair. Like a node's seed, it differs for each attempt.
    var next = 0

    /// Every other phone has a policy that ends its session after a theft.
    static func endsOnTheft(_ phone: Int) -> Bool { phone.isMultiple(of: 2) }

    static func policy(of phone: Int) -> SessionPolicy {
        var policy = SessionPolicy(
            name: Array("phones:\(endsOnTheft(phone))".utf8)[...],
            revision: 1
        )
        policy.idLifetime = Milliseconds(idLifetime / Time.millisecond)
        policy.grace = Milliseconds(grace / Time.millisecond)
        policy.reuse = endsOnTheft(phone) ? .end : .report
        return policy
    }

    private var handle: SessionHandle { SessionHandle(high: UInt64(phone), low: .max) }
    private var family: ShortDigest { ShortDigest(SecretDigest(UInt64(phone), 0, 0, 0)) }
    private func id(_ pair: Int) -> SecretDigest { SecretDigest(UInt64(pair), 1, 0, 0) }
    private func token(_ pair: Int) -> ShortDigest {
        ShortDigest(SecretDigest(UInt64(pair), 2, 0, 0))
    }

    var request: Request {
        switch call {
        case .login:
            var create = CreateSession(
                handle: handle,
                digest: id(0),
                subject: Array("phone:\(phone)".utf8)[...],
                idle: .zero
            )
            create.policy = Self.policy(of: phone).name
            create.refresh = FirstToken(family: family, token: token(0))
            return .write(.create(create))
        case .refresh(let pair):
            let seed = Seed(high: 0, low: UInt64(next))
            return .write(
                .refresh(
                    RefreshSession(
                        handle: handle,
                        family: family,
                        token: token(pair),
                        nextID: id(next),
                        nextToken: token(next),
                        seed: seed
                    )
                )
            )
        case .use(let pair):
            return .validate(ValidateSession(handle: handle, digest: id(pair), purpose: .use))
        case .logOut:
            var revoke = RevokeSession(handle: handle)
            revoke.family = family
            return .write(.revoke(revoke))
        }
    }

    /// Returns the reply for an outcome; `nil` if it is impossible.
    func reply(to outcome: Outcome) -> RefreshReply? {
        switch outcome {
        case .created: .pair(0)
        case .handleTaken, .ended(.revoked): .tooLate
        case .refreshed(let session): session.origin.map { .pair(Int($0.seed.low)) }
        case .notRefreshed(.revoked): .revoked
        case .tokenReused: .reused
        case .sessionNotFound: .unknown
        case .revoked(let count): .count(count)
        default: nil
        }
    }

    func reply(to validation: Validation) -> RefreshReply? {
        switch validation.status {
        case .valid: .valid
        case .expired: validation.canRefresh ? .expired : nil
        case .revoked: .revoked
        case .unknown: .unknown
        case .mismatch: nil
        }
    }
}

/// The phone that all clients share, until its session ends or its history is long enough.
struct Phones {
    private static let callsMax = 40

    private var phone = 0
    private var calls = 0
    /// The pairs that replies have revealed, oldest first.
    private var pairs: [Int] = []
    private var lastPair = 0

    mutating func next(_ random: inout Stream) -> PhoneWork {
        calls += 1
        if calls > Self.callsMax { (phone, calls, pairs) = (phone + 1, 0, []) }
        guard !pairs.isEmpty else { return PhoneWork(phone: phone, call: .login) }
        // Mostly the newest pair; the one before it is what a phone has after a lost reply.
        let age = random.weighted([16, 7, 1])
        let pair = pairs[max(0, pairs.count - 1 - age)]
        let calls: [RefreshCall] = [.refresh(pair), .use(pair), .logOut(pair)]
        return PhoneWork(phone: phone, call: calls[random.weighted([30, 30, 1])])
    }

    /// Gives an attempt its own new pair.
    mutating func prepare(_ work: inout Work) {
        guard case .phone(var attempt) = work else { return }
        lastPair += 1
        attempt.next = lastPair
        work = .phone(attempt)
    }

    mutating func learn(_ reply: RefreshReply, to work: PhoneWork) {
        guard work.phone == phone else { return }
        if case .pair(let pair) = reply, !pairs.contains(pair) { pairs.append(pair) }
        // A few more calls check that the end is final.
        if reply == .revoked { calls = max(calls, Self.callsMax - 3) }
    }
}

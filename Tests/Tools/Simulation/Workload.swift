// Draws the operations of the clients. There are few keys and subjects, so that clients interfere;
// sessions are shared, so that one client's logout affects another's requests; and lifetimes are
// short, so that they end within the run.

import Checkers

/// The source of operations of a run.
struct Workload {
    enum Kind: Int, CaseIterable {
        case create, validate, validateWithoutTouch, renew, revoke, revokeAll, list
        case set, setIfAbsent, setIfPresent, get, delete, take, getAndExpire, expire, persist
        /// A read or write of the key with increasing values; see `firstFloorKey`.
        case floor
        case rotate, setField, takeField, endPolicy, phone

        /// Whether every run includes this kind.
        var isEssential: Bool {
            switch self {
            case .create, .validate, .revoke, .set, .get: true
            default: false
            }
        }
    }

    private struct Session {
        var id: Int
        var subject: Int
    }

    var phones = Phones()
    private let options: ClientOptions
    private var sessions: [Session] = []
    private var lastValue: UInt64 = 0
    private var lastRequest: UInt64 = 0
    /// The first of the keys that `FloorOracle` checks. Only client 0 writes them, with increasing
    /// values, and it moves to the next key after a write with an unknown outcome.
    static let firstFloorKey = 1_000
    /// The key with which the simulator tests for progress after faults have stopped.
    static let probeKey = 999
    private var floorKey = Workload.firstFloorKey

    init(options: ClientOptions) { self.options = options }

    mutating func next(for client: Int, _ random: inout Stream) -> Work {
        let drawn = random.weighted(options.weights)
        guard let kind = Kind(rawValue: drawn) else { preconditionFailure("too many weights") }
        switch kind {
        case .create: return create(&random)
        case .validate, .validateWithoutTouch, .renew, .revoke, .rotate, .setField, .takeField:
            return sessionOperation(kind, &random)
        case .revokeAll:
            let subject = random.below(options.subjects)
            let latestSession = sessions.last { $0.subject == subject }
            let except = random.chance(permille: 500) ? latestSession?.id : nil
            return .session(subject: subject, .revokeAll(except: except))
        case .phone: return .phone(phones.next(&random))
        case .list: return .session(subject: random.below(options.subjects), .list)
        case .endPolicy: return .session(subject: random.below(options.subjects), .endPolicy)
        case .floor:
            guard client == 0 else { return .key(floorKey, .get, bytes: 0) }
            return .key(floorKey, .set(RegisterSet(value: newValue())), bytes: 0)
        default: return keyOperation(kind, &random)
        }
    }

    /// Returns reads of all keys and subjects, for the end of the run.
    func finalReads() -> [Work] {
        (0..<options.keys).map { .key($0, .get, bytes: 0) }
            + [.key(floorKey, .get, bytes: 0)]
            + (0..<options.subjects).map { .session(subject: $0, .list) }
    }

    /// Records an operation with an unknown outcome.
    mutating func recordUnknownOutcome(_ work: Work) {
        if case .key(floorKey, .set, _) = work { floorKey += 1 }
    }

    private mutating func newValue() -> UInt64 {
        lastValue += 1
        return lastValue
    }

    private mutating func create(_ random: inout Stream) -> Work {
        let session = Session(id: sessions.count + 1, subject: random.below(options.subjects))
        sessions.append(session)
        var create = SessionCreate(
            session: session.id,
            idle: random.chance(permille: 700) ? rounded(random.between(options.idle)) : 0,
            life: rounded(random.between(options.life))
        )
        if random.chance(permille: options.capPermille) {
            let cap = random.between(1...4)
            create.cap = random.chance(permille: 600) ? .evictAbove(cap) : .rejectAbove(cap)
        }
        return .session(subject: session.subject, .create(create))
    }

    private mutating func sessionOperation(_ kind: Kind, _ random: inout Stream) -> Work {
        guard !sessions.isEmpty else { return create(&random) }
        // Prefer recent sessions, because most older ones have ended.
        let window = random.chance(permille: 850) ? min(sessions.count, 8) : sessions.count
        let session = sessions[sessions.count - 1 - random.below(window)]
        let call: SessionCall
        switch kind {
        case .validate: call = .validate(session.id, isUse: true)
        case .validateWithoutTouch: call = .validate(session.id, isUse: false)
        case .revoke: call = .revoke(session.id)
        case .rotate: call = rotate(session, &random)
        case .setField:
            let version: UInt64 = random.between(1...4)
            let isConditional = random.chance(permille: 300)
            call = .set(
                session.id,
                request: newRequest(),
                ifVersion: isConditional ? version : nil
            )
        case .takeField: call = .take(session.id, request: newRequest())
        default:
            call = .renew(
                session.id,
                idle: random.chance(permille: 300) ? rounded(random.between(options.idle)) : nil,
                life: random.chance(permille: 500) ? rounded(random.between(options.life)) : nil
            )
        }
        return .session(subject: session.subject, call)
    }

    /// Rotates a session. From now on other clients use the successor too, even if the rotation
    /// fails.
    private mutating func rotate(_ session: Session, _ random: inout Stream) -> SessionCall {
        let next = Session(id: sessions.count + 1, subject: session.subject)
        sessions.append(next)
        let grace = random.chance(permille: 200) ? 0 : rounded(random.between(options.idle))
        return .rotate(session.id, to: next.id, grace: grace)
    }

    private mutating func newRequest() -> UInt64 {
        lastRequest += 1
        return lastRequest
    }

    private mutating func keyOperation(_ kind: Kind, _ random: inout Stream) -> Work {
        let key = random.below(options.keys)
        let bytes = random.below(options.valueBytesMax)
        let call: RegisterCall
        switch kind {
        case .set: call = set(.always, &random)
        case .setIfAbsent: call = set(.ifAbsent, &random)
        case .setIfPresent: call = set(.ifPresent, &random)
        case .delete: call = .delete
        case .take: call = .take
        case .getAndExpire: call = .getAndExpire(expiry(&random))
        case .expire: call = .expire(rounded(random.between(options.keyLife)))
        case .persist: call = .persist
        default: call = .get
        }
        return .key(key, call, bytes: bytes)
    }

    private mutating func set(
        _ condition: RegisterSet.Condition,
        _ random: inout Stream
    ) -> RegisterCall {
        .set(
            RegisterSet(
                value: newValue(),
                condition: condition,
                expiry: expiry(&random),
                returnsOld: random.chance(permille: 300)
            )
        )
    }

    private func expiry(_ random: inout Stream) -> RegisterExpiry {
        switch random.below(10) {
        case 0..<5: .clear
        case 5: .keep
        default: .after(rounded(random.between(options.keyLife)))
        }
    }

    /// Rounds down to whole milliseconds, the resolution of the state machine.
    private func rounded(_ nanoseconds: UInt64) -> UInt64 {
        nanoseconds / Time.millisecond * Time.millisecond
    }
}

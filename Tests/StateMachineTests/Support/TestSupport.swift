import Bytes
import StateInvariants
import TestKit

@testable import Keyspace
@testable import StateMachine

extension StateMachine {
    static let testStart: UInt64 = 1_700_000_000_000

    /// Creates an empty machine whose clock is at `testStart`.
    static func fresh() -> StateMachine {
        var machine = StateMachine(seed: HashSeed(low: 0x0706_0504, high: 0x0f0e_0d0c))
        machine.at(0)
        return machine
    }

    /// Begins an entry `offset` ms after `testStart`.
    mutating func at(_ offset: UInt64) { beginEntry(at: .test(offset), commandCount: 1, index: 1) }

    /// Applies an entry, and appends one outcome for each command.
    mutating func apply(
        entry bytes: ArraySlice<UInt8>,
        at index: UInt64,
        into outcomes: inout [Outcome]
    ) throws(DecodeError) {
        var entry = try EntryPayload(decoding: bytes)
        beginEntry(at: entry.time, commandCount: entry.count, index: index)
        while let command = try entry.next() { outcomes.append(apply(command)) }
    }

    func events(after id: EventID?, limit: Int, includesAdminEvents: Bool = false)
        -> [SessionEvent]?
    {
        eventBatch(after: id, limit: limit, includesAdminEvents ? .all : .allSessions)?.events
    }

    /// Validates the id `pair` of a session as a leader does.
    mutating func use(_ number: Int, pair: Int? = nil) {
        let request = ValidateSession(
            handle: handle(number),
            digest: StateMachineTests.digest(pair ?? number),
            purpose: .use
        )
        if validate(request, now: time).followUp == .logFirstUse {
            _ = apply(.firstUse([FirstUse(request)]))
        }
    }

    /// Whether the invariants hold, and a snapshot restores the same state.
    var isConsistent: Bool {
        fullCheck.isEmpty && (try? StateMachine(snapshot: encodedSnapshot()))?.digest == digest
    }

    var fullCheck: [String] { checkInvariants() }
}

extension MachineTime {
    static func test(_ offset: UInt64) -> MachineTime {
        MachineTime(millisecondsSince1970: StateMachine.testStart + offset)
    }
}

extension RequestID {
    /// An arbitrary request id.
    static var one: RequestID {
        guard let one = RequestID(rawValue: 1) else { preconditionFailure("1 is not 0") }
        return one
    }
}

func bytes(_ text: String) -> ArraySlice<UInt8> { Array(text.utf8)[...] }

func key(_ text: String) -> Key { bytes(text) }

func handle(_ number: Int) -> SessionHandle {
    SessionHandle(high: 0xabcd_0000 + UInt64(number), low: UInt64(number) &* 0x9e37_79b9)
}

func digest(_ number: Int) -> SecretDigest {
    SecretDigest(UInt64(number), 2, 3, UInt64(number) ^ 0xffff)
}

func rotation(
    of old: Int,
    to new: Int,
    grace: Milliseconds,
    sealed: ArraySlice<UInt8> = []
) -> RotateSession {
    RotateSession(
        handle: handle(old),
        digest: digest(old),
        successor: handle(new),
        successorDigest: digest(new),
        sealedSecret: sealed,
        grace: grace
    )
}

/// Returns a login with idle timeout 1,000 s and absolute timeout 10,000 s.
func login(
    _ number: Int,
    _ subject: String,
    idle: UInt64 = 1_000_000,
    lifetime: UInt64 = 10_000_000,
    cap: SubjectCap = .unlimited
) -> CreateSession {
    var create = CreateSession(
        handle: handle(number),
        digest: digest(number),
        subject: bytes(subject),
        idle: Milliseconds(idle),
        lifetime: Milliseconds(lifetime)
    )
    create.cap = cap
    return create
}

extension StateMachine {
    func validate(
        _ handle: SessionHandle,
        _ digest: SecretDigest,
        now: MachineTime,
        purpose: ValidatePurpose,
        client: ClientInfo = ClientInfo()
    ) -> Validation {
        var request = ValidateSession(handle: handle, digest: digest, purpose: purpose)
        request.client = client
        return validate(request, now: now)
    }

    /// Returns the status of session `number` without touching it.
    func status(_ number: Int, digest: SecretDigest? = nil) -> StatusWord {
        let validation = validate(
            handle(number),
            digest ?? StateMachineTests.digest(number),
            now: time,
            purpose: .peek
        )
        switch validation.status {
        case .valid: return .valid
        case .expired: return .expired
        case .revoked: return .revoked
        case .mismatch: return .mismatch
        case .unknown: return .unknown
        }
    }
}

enum StatusWord { case valid, expired, revoked, mismatch, unknown }

/// Random commands on few keys, handles and subjects, so that they interact.
struct CommandSource {
    var random: SeededRandom
    var names = 12
    /// The start of absolute deadlines, in ms after `testStart`.
    var clock: UInt64 = 0

    init(seed: UInt64) { random = SeededRandom(seed) }

    mutating func next() -> Command {
        switch random.below(28) {
        case 26: return .misuse((0..<random.below(3)).map { _ in misuse() })
        case 27:
            switch random.below(8) {
            case 0: return .endPolicy(endPolicy())
            case 1...3: return .setPolicy(policy())
            case 4: return deviceCommand()
            default: return .time
            }
        case 23, 24: return .lock(lock())
        case 25:
            let number = random.below(names)
            let fence = UInt64(random.below(4))
            return .unlock(
                UnlockSession(id: HashedID(handle(number), digest(number)), fence: fence)
            )
        case 20, 21, 22: return .rotate(rotate())
        case 14, 15, 16: return .setFields(setFields())
        case 17, 18: return .unsetFields(unsetFields())
        case 19: return .takeField(takeField())
        case 0, 1, 2: return .create(create())
        case 3: return .touch((0..<random.below(4)).map { _ in handle(random.below(names)) })
        case 4: return .renew(renew())
        case 5: return .revoke(revoke())
        case 6:
            switch random.below(6) {
            case 0: return .revokeAll(revokeAll())
            case 1: return .attest(attestation())
            default: return .time
            }
        case 7, 8: return .set(set())
        case 9: return .oldCall(.getAndExpire(name(), expiry()))
        case 10: return .oldCall(.getAndDelete(name()))
        case 11: return .delete((0..<random.below(4)).map { _ in name() })
        case 12:
            let condition = SetExpiry.Condition(rawValue: UInt8(random.below(6))) ?? .always
            return .oldCall(
                .expire(SetExpiry(key: name(), time: expiryTime(), condition: condition))
            )
        default: return .oldCall(.persist(name()))
        }
    }

    private mutating func name() -> Key { key("key-\(random.below(names))") }
    private mutating func subject() -> String { "user-\(random.below(3))" }

    private mutating func create() -> CreateSession {
        let caps: [SubjectCap] = [.unlimited, .rejectAbove(2), .evictAbove(2), .evictAbove(3)]
        var create = login(
            random.below(names),
            subject(),
            idle: UInt64(random.below(3)) * 20_000,
            lifetime: UInt64(random.below(5)) * 50_000,
            cap: caps[random.below(caps.count)]
        )
        create.assurance = UInt8(random.below(4))
        if random.below(4) == 0 { create.policy = policyName() }
        if random.below(8) == 0 { create.idle = nil }
        if random.below(8) == 0 { create.lifetime = nil }
        create.ip = bytes("10.0.0.\(random.below(256))")
        create.fields = (0..<random.below(3)).map { index in
            SessionField(name: bytes("field-\(index)"), value: random.bytes(random.below(20))[...])
        }
        return create
    }

    private mutating func endPolicy() -> EndPolicy {
        var end = EndPolicy(name: policyName())
        end.note = note()
        end.request = RequestID(rawValue: UInt64(random.below(3)))
        return end
    }

    private mutating func policyName() -> ArraySlice<UInt8> {
        bytes(["default", "gold", "iron"][random.below(3)])
    }

    private mutating func limit(_ most: Int) -> Milliseconds? {
        random.below(2) == 0 ? nil : Milliseconds(UInt64(1 + random.below(most)))
    }

    private mutating func policy() -> SessionPolicy {
        var policy = SessionPolicy(name: policyName(), revision: UInt64(random.below(50)))
        policy.idle = limit(60_000)
        policy.lifetime = limit(300_000)
        policy.rotateAfter = limit(60_000)
        policy.grace = limit(60_000)
        if random.below(4) == 0 { policy.cap = .evictAbove(UInt32(1 + random.below(3))) }
        if random.below(4) == 0 { policy.tombstoneRetention = .seconds(900) }
        policy.reuse = random.below(2) == 0 ? .tokens : .end
        policy.binding.action = random.below(2) == 0 ? .refuse : .warn
        return policy
    }

    private mutating func misuse() -> Misuse {
        Misuse(
            handle: handle(random.below(names)),
            kind: random.below(2) == 0 ? .afterEnd : .mismatch([.address, .agent]),
            ip: bytes("192.0.2.\(random.below(9))")
        )
    }

    private mutating func deviceCommand() -> Command {
        let number = random.below(names)
        let challenge = Challenge(high: random.next(), low: random.next())
        let (handle, digest) = (handle(number), digest(number))
        guard random.below(2) == 0 else {
            return .prove(
                ProveSession(id: HashedID(handle, digest), challenge: challenge, key: digest)
            )
        }
        return .challenge(
            ChallengeSession(id: HashedID(handle, digest), challenge: challenge)
        )
    }

    private mutating func renew() -> RenewSession {
        let number = random.below(names)
        return RenewSession(
            id: HashedID(handle(number), digest(random.below(8) == 0 ? number + 1 : number)),
            idle: random.below(2) == 0 ? nil : Milliseconds(UInt64(random.below(4)) * 10_000),
            lifetime: random.below(2) == 0 ? nil : Milliseconds(UInt64(random.below(4)) * 40_000)
        )
    }

    private mutating func revoke() -> RevokeSession {
        let number = random.below(names)
        var revoke = RevokeSession(handle: handle(number), note: note())
        if random.below(2) == 0 { revoke.digest = digest(number + random.below(2)) }
        return revoke
    }

    private mutating func revokeAll() -> RevokeSubject {
        RevokeSubject(
            subject: bytes(subject()),
            except: random.below(2) == 0 ? nil : handle(random.below(names)),
            note: note()
        )
    }

    private mutating func rotate() -> RotateSession {
        let number = random.below(names)
        let successor = random.below(names)
        var rotate = RotateSession(
            handle: handle(number),
            digest: digest(random.below(8) == 0 ? number + 1 : number),
            successor: handle(successor),
            successorDigest: digest(random.below(8) == 0 ? successor + 1 : successor),
            sealedSecret: random.bytes(random.below(4))[...],
            grace: Milliseconds(UInt64(random.below(3)) * 30_000)
        )
        if random.below(2) == 0 { rotate.assurance = UInt8(random.below(4)) }
        if random.below(4) == 0 {
            rotate.client = ClientInfo(
                ip: bytes("10.1.0.\(random.below(256))"),
                agent: bytes("curl")
            )
        }
        return rotate
    }

    private mutating func lock() -> LockSession {
        let number = random.below(names)
        return LockSession(
            id: HashedID(handle(number), digest(random.below(8) == 0 ? number + 1 : number)),
            request: RequestID(rawValue: 1_000 + UInt64(random.below(4))) ?? .one,
            lease: Milliseconds(UInt64(random.below(4)) * 3_000),
            waits: random.below(2) == 0
        )
    }

    /// Each kind of request has its own ids, few enough to be reused.
    private mutating func request(_ kind: UInt64) -> RequestID? {
        RequestID(rawValue: random.below(3) == 0 ? 0 : kind + 3 * (1 + UInt64(random.below(5))))
    }

    private mutating func fieldName() -> ArraySlice<UInt8> { bytes("field-\(random.below(5))") }

    private mutating func setFields() -> SetFields {
        let number = random.below(names)
        var set = SetFields(
            id: HashedID(handle(number), digest(random.below(8) == 0 ? number + 1 : number)),
            fields: (0..<random.below(4)).map { _ in
                SessionField(name: fieldName(), value: random.bytes(random.below(20))[...])
            }
        )
        set.request = request(0)
        if random.below(3) == 0 { set.ifVersion = UInt64(1 + random.below(4)) }
        return set
    }

    private mutating func unsetFields() -> UnsetFields {
        let number = random.below(names)
        var unset = UnsetFields(
            id: HashedID(handle(number), digest(random.below(8) == 0 ? number + 1 : number)),
            names: (0..<random.below(3)).map { _ in fieldName() }
        )
        unset.request = request(1)
        return unset
    }

    private mutating func takeField() -> TakeField {
        let number = random.below(names)
        var take = TakeField(
            id: HashedID(handle(number), digest(random.below(8) == 0 ? number + 1 : number)),
            name: fieldName()
        )
        take.request = request(2)
        return take
    }

    private mutating func attestation() -> Attestation {
        var votes: [Attestation.Vote] = []
        for node in 1...UInt64(Limits.votesPerAttestation) where random.below(3) == 0 {
            votes.append(.init(node: node, digest: StateDigest(rawValue: random.next())))
        }
        return Attestation(index: random.next() >> UInt64(random.below(64)), votes: votes)
    }

    private mutating func note() -> RevocationNote {
        RevocationNote(reason: bytes("reason \(random.below(9))"), actor: bytes("admin"))
    }

    private mutating func set() -> SetValue {
        SetValue(
            key: name(),
            value: random.bytes(random.below(40))[...],
            expiry: expiry(),
            condition: SetValue.Condition(rawValue: UInt8(random.below(3))) ?? .always,
            returnsOld: random.below(2) == 1
        )
    }

    private mutating func expiry() -> ExpiryChange {
        switch random.below(4) {
        case 0: .clear
        case 1: .keep
        default: .to(expiryTime())
        }
    }

    private mutating func expiryTime() -> ExpiryTime {
        random.below(2) == 0
            ? .after(Milliseconds(UInt64(random.below(100_000))))
            : .at(.test(clock + UInt64(random.below(1_000_000))))
    }
}

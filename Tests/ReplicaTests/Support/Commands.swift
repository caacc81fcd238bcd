// Creates commands, keys and ids for the tests, in the same way as in StateMachineTests.

import Bytes
import Keyspace
import Replica
import StateMachine

extension MachineTime {
    /// The initial time of the test's clock.
    static let testStart = MachineTime(millisecondsSince1970: 1_700_000_000_000)
}

func bytes(_ text: String) -> ArraySlice<UInt8> { Array(text.utf8)[...] }

func key(_ text: String) -> ArraySlice<UInt8> { bytes(text) }

func handle(_ number: Int) -> SessionHandle {
    SessionHandle(high: 0xabcd_0000 + UInt64(number), low: UInt64(number) &* 0x9e37_79b9)
}

func secret(_ number: Int) -> SecretDigest {
    SecretDigest(UInt64(number), 2, 3, UInt64(number) ^ 0xffff)
}

/// Creates a login, by default without an idle timeout.
func login(_ number: Int, idle: Milliseconds = .zero, life: Milliseconds = hours(100)) -> Command {
    .create(
        CreateSession(
            handle: handle(number),
            digest: secret(number),
            subject: bytes("user-\(number % 7)"),
            idle: idle,
            lifetime: life
        )
    )
}

func logout(_ number: Int) -> Command { .revoke(RevokeSession(handle: handle(number))) }

func redis(_ words: String...) -> Command {
    guard let call = Call(words.map(bytes)) else { preconditionFailure("no such command") }
    return .call(call)
}

func store(_ name: String, _ value: String = "") -> Command { redis("SET", name, value) }

extension StateMachine {
    func get(_ key: ArraySlice<UInt8>) -> ArraySlice<UInt8>? {
        keyspace.value(of: keyspace.find(DatabaseKey(key)))
    }

    func validate(
        _ handle: SessionHandle,
        _ digest: SecretDigest,
        now: MachineTime,
        purpose: ValidatePurpose
    ) -> Validation {
        validate(ValidateSession(handle: handle, digest: digest, purpose: purpose), now: now)
    }
}

func proof(_ number: Int, _ purpose: ValidatePurpose = .use) -> ValidateSession {
    ValidateSession(handle: handle(number), digest: secret(number), purpose: purpose)
}

func hours(_ count: UInt64) -> Milliseconds { .seconds(count * 3_600) }

/// A session's status without its associated values.
enum StatusWord: Hashable { case valid, expired, revoked, mismatch, unknown }

extension SessionStatus {
    var word: StatusWord {
        switch self {
        case .valid: .valid
        case .expired: .expired
        case .revoked: .revoked
        case .mismatch: .mismatch
        case .unknown: .unknown
        }
    }
}

extension StateMachine {
    /// The status of session `number` in this state machine.
    func status(_ number: Int) -> StatusWord {
        validate(handle(number), secret(number), now: time, purpose: .peek).status.word
    }

    func has(_ name: String) -> Bool { get(key(name)) != nil }

    /// Simulates a memory error: the state machine gets a record that is not in the log.
    mutating func flip() { _ = apply(store("flipped")) }
}

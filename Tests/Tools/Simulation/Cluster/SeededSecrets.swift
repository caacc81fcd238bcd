// Hashes and random values that follow from a seed. They keep nothing secret. Simulated clients use
// no device keys or rotations, so the functions for those do nothing.

import Bytes
import Commands
import HoldfastWire
import RaftCore
import StateMachine

/// Unchecked, because a simulation has only one thread.
final class SeededSecrets: SessionSecrets, @unchecked Sendable {
    private var random: SplitMix64

    init(seed: UInt64) { random = SplitMix64(seed) }

    func derived(from seed: [UInt8]) -> any SessionSecrets {
        SeededSecrets(seed: seed.reduce(1) { SplitMix64.mix($0 &+ UInt64($1)) })
    }

    func digest(of bytes: UnsafeRawBufferPointer) -> SecretDigest {
        let hash = derived(from: Array(bytes)).mintSeed()
        return SecretDigest(hash.high, hash.low, 0, 0)
    }

    func longDigest(of bytes: [UInt8]) -> [UInt8] { derived(from: bytes).mintBytes(64) }

    func mintBytes(_ count: Int) -> [UInt8] {
        (0..<count).map { _ in UInt8(truncatingIfNeeded: random.next()) }
    }

    func mint(slot: UInt16) -> SessionID {
        .mint(randomBytes: mintBytes(SessionID.randomByteCount), slot: slot)
    }

    func mintRequest() -> RequestID {
        guard let id = RequestID(rawValue: random.next() >> 1 | 1) else {
            preconditionFailure("an odd number is not 0")
        }
        return id
    }

    func mintSeed() -> Seed { Seed(high: random.next(), low: random.next()) }
    func mintChallenge() -> Challenge { Challenge(high: random.next(), low: random.next()) }
    func sum(ofScript source: [UInt8]) -> String { String(decoding: source, as: UTF8.self) }
    func isPublicKey(_ bytes: [UInt8]) -> Bool { false }
    func isSigned(_ text: [UInt8], _ signature: [UInt8], by key: [UInt8]) -> Bool { false }
    func seal(_ new: SessionID, for old: SessionID) -> [UInt8] { Array(new.text.utf8) }
    func open(_ sealed: [UInt8], of handle: SessionHandle, for old: SessionID) -> SessionID? {
        SessionID(parsing: sealed)
    }
}

// Binds sessions to device keys. The private key never leaves the holder's device. The session
// stores the hash of the public key, and the device periodically signs a challenge, so a stolen id
// is of little use without the key.
//
//     1. CHALLENGE returns a random number, which is valid for a minute.
//     2. The device signs the number.
//     3. PROVE presents the signature. The RESP layer verifies it; the state machine only compares
//        hashes, challenges and times.
//
// A challenge is valid for one proof. A retry of that proof succeeds, but does not extend it.
//
// A request from another client (a second tab, or an attacker) must not invalidate the holder's
// challenge. An open challenge is therefore reused during the first half of its lifetime. After
// that a new challenge is issued, and the session accepts either of its last two challenges.

import Bytes
import Keyspace

/// A random number to be signed.
package struct Challenge: Equatable, Sendable {
    package let high: UInt64
    package let low: UInt64

    package init(high: UInt64, low: UInt64) {
        self.high = high
        self.low = low
    }
}

/// Requests a challenge. `challenge` is a fresh value, used unless an open challenge can be reused.
package struct ChallengeSession: Equatable, Sendable {
    package var id: HashedID
    package var challenge: Challenge

    package init(id: HashedID, challenge: Challenge) {
        self.id = id
        self.challenge = challenge
    }

    func encode(into writer: inout ByteWriter) {
        writer.write(id)
        writer.write(challenge)
    }

    init(from reader: inout ByteReader) throws(DecodeError) {
        id = try reader.readID()
        challenge = try reader.readChallenge()
    }
}

/// Records a verified signature of a challenge. `key` is the hash of the signer's public key.
package struct ProveSession: Equatable, Sendable {
    package var id: HashedID
    package var challenge: Challenge
    package var key: SecretDigest

    package init(id: HashedID, challenge: Challenge, key: SecretDigest) {
        self.id = id
        self.challenge = challenge
        self.key = key
    }

    func encode(into writer: inout ByteWriter) {
        writer.write(id)
        writer.write(challenge)
        writer.write(key)
    }

    init(from reader: inout ByteReader) throws(DecodeError) {
        id = try reader.readID()
        challenge = try reader.readChallenge()
        key = try reader.readDigest()
    }
}

struct DeviceKey: Equatable, Sendable {
    /// SHA-256 of the public key.
    var hash: SecretDigest
    /// When the holder last proved possession of the key; initially the login time.
    var provenAt: MachineTime
    var latest = Proof.none
    /// The challenge before `latest`.
    var previous = Proof.none

    /// The state of a challenge.
    enum Proof: Equatable {
        case none
        case open(Challenge, until: MachineTime)
        case proven(Challenge)
    }
}

extension DeviceKey {
    /// Marks `challenge` as proven if `proof` (`latest` or `previous`) holds it, open and
    /// unexpired. Returns `true` on success, or if it was already proven.
    fileprivate mutating func prove(
        _ proof: WritableKeyPath<DeviceKey, Proof>,
        _ challenge: Challenge,
        at time: MachineTime
    ) -> Bool {
        switch self[keyPath: proof] {
        case .proven(challenge): return true
        case .open(challenge, let end) where end > time:
            self[keyPath: proof] = .proven(challenge)
            provenAt = time
            return true
        default: return false
        }
    }
}

/// The state that a session stores for the checks of its client (`Binding`).
struct BindingRecord: Equatable, Sendable {
    /// The time of the last mismatch event; zero if there was none.
    var reportedAt = MachineTime.zero
    var key: DeviceKey?
}

extension StateMachine {
    /// Issues a challenge, or returns the open one if it can be reused.
    mutating func apply(_ request: ChallengeSession) -> Outcome {
        withLiveSession(request.id) { machine, record in
            machine.changeBinding(of: record) { binding, time in
                guard let latest = binding.key?.latest else { return .refused(.noDeviceKey) }
                if case .open(let challenge, let end) = latest,
                    end > time.advanced(by: Limits.challengeReuseThreshold)
                {
                    return .challenged(challenge)
                }
                let end = time.advanced(by: Limits.challengeLifetime)
                binding.key?.previous = latest
                binding.key?.latest = .open(request.challenge, until: end)
                return .challenged(request.challenge)
            }
        }
    }

    /// Records a proof. Returns 1 if the key and the challenge match, otherwise 0.
    mutating func apply(_ proof: ProveSession) -> Outcome {
        withLiveSession(proof.id) { machine, record in
            machine.changeBinding(of: record) { binding, time in
                guard var key = binding.key else { return .refused(.noDeviceKey) }
                let isProven =
                    key.hash == proof.key
                    && (key.prove(\.latest, proof.challenge, at: time)
                        || key.prove(\.previous, proof.challenge, at: time))
                binding.key = key
                return .integer(isProven ? 1 : 0)
            }
        }
    }

    /// Runs `change` on a session's binding state and stores the state if it changed.
    mutating func changeBinding(
        of record: RecordID,
        _ change: (inout BindingRecord, MachineTime) -> Outcome
    ) -> Outcome {
        let view = SessionView(payload: records.payload(record))
        let before = view.bindingRecord
        var binding = before
        let outcome = change(&binding, time)
        guard binding != before else { return outcome }
        let payload = SessionLayout.payload(of: view, with: binding)
        store(SessionView(payload: payload), in: record)
        return outcome
    }
}

// MARK: Encoding

// The binding's part of a session record. It ends after `has key` if that is 0. Times are varints.
//
//     reportedAt | has key u8 | hash (32 bytes) | provenAt | latest proof | previous proof
//
// A proof is a `ProofTag`, followed by the challenge (16 bytes) unless the tag is `none`, and by
// the challenge's deadline if the tag is `open`.

/// The byte that precedes a challenge.
private enum ProofTag: UInt8 {
    case none = 0
    case open = 1
    case proven = 2
}

extension SessionLayout {
    static func payload(of session: SessionView, with binding: BindingRecord) -> [UInt8] {
        let bytes = session.payload
        var writer = ByteWriter(capacity: bytes.count + 80)
        writer.write(bytes[..<session.bindingStart])
        write(binding, to: &writer)
        writer.write(bytes[session.predecessorStart...])
        return writer.bytes
    }

    static func write(_ binding: BindingRecord, to writer: inout some FieldWriter) {
        writer.writeVarint(binding.reportedAt.millisecondsSince1970)
        writer.writeOptional(binding.key) { writer, key in
            writer.write(key.hash)
            writer.writeVarint(key.provenAt.millisecondsSince1970)
            write(key.latest, to: &writer)
            write(key.previous, to: &writer)
        }
    }

    private static func write(_ proof: DeviceKey.Proof, to writer: inout some FieldWriter) {
        switch proof {
        case .none: writer.write(ProofTag.none.rawValue)
        case .open(let challenge, let end):
            writer.write(ProofTag.open.rawValue)
            writer.write(challenge)
            writer.writeVarint(end.millisecondsSince1970)
        case .proven(let challenge):
            writer.write(ProofTag.proven.rawValue)
            writer.write(challenge)
        }
    }

    static func readBinding(_ reader: inout ByteReader) throws(DecodeError) -> BindingRecord {
        var binding = BindingRecord(reportedAt: try reader.readTime())
        guard try reader.readFlag() else { return binding }
        let hash = try reader.readDigest()
        var key = DeviceKey(hash: hash, provenAt: try reader.readTime())
        key.latest = try readProof(&reader)
        key.previous = try readProof(&reader)
        binding.key = key
        return binding
    }

    private static func readProof(
        _ reader: inout ByteReader
    ) throws(DecodeError) -> DeviceKey.Proof {
        switch try reader.readEnum(ProofTag.self) {
        case .none: .none
        case .open: .open(try reader.readChallenge(), until: try reader.readTime())
        case .proven: .proven(try reader.readChallenge())
        }
    }
}

extension FieldWriter {
    mutating func write(_ challenge: Challenge) {
        write(challenge.high)
        write(challenge.low)
    }
}

extension ByteReader {
    mutating func readChallenge() throws(DecodeError) -> Challenge {
        let high = try readUInt64()
        return Challenge(high: high, low: try readUInt64())
    }
}

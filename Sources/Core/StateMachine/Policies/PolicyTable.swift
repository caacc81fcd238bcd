// Stores the policies (`SessionPolicy`) of a shard group, and computes what a policy change does to
// an existing session: it shortens the session's timeouts, ends the session, or has no effect.
//
// A change takes effect immediately, but the work per entry must be bounded. A sweep
// (`StateMachine+Policies.swift`) therefore updates a few thousand records per entry, and reads
// apply the change on the fly to sessions that the sweep has not reached. Only one change is
// applied at a time: a second, more lenient change in the same sweep could revive sessions that the
// first had ended.

import Bytes
import Keyspace

/// A policy with the times of its changes.
struct PolicyRecord: Equatable, Sendable {
    var policy: SessionPolicy
    /// When the policy was last set.
    var changedAt: MachineTime
    /// Sessions are numbered in the order in which their ids were issued. The last `EndPolicy`
    /// ended this policy's sessions below this number, at `endedAt`. 0 if there was none.
    var endedBelowSequence: UInt64 = 0
    var endedAt = MachineTime.zero
    /// The reason and actor for ending those sessions.
    var note = RevocationNote()
    /// The request that ended those sessions, to recognize its retries.
    var endRequest: RequestID?
}

/// The effect of a policy on a session.
enum PolicyVerdict: Equatable {
    case unchanged
    /// The session's payload with its timeouts clamped. The new deadline may already have passed.
    case clamped([UInt8])
    case ended(RevocationNote, at: MachineTime)
}

struct PolicyTable: Equatable, Sendable {
    /// Sorted by name.
    private(set) var all: [PolicyRecord] = []

    /// Returns the policy with this name; `nil` if there is none. An empty name means `default`,
    /// which exists even if it was never set.
    func policy(named name: ArraySlice<UInt8>) -> SessionPolicy? {
        if !all.isEmpty, let record = record(named: name) { return record.policy }
        return name.isEmpty || name == SessionPolicy.builtIn.name ? .builtIn : nil
    }

    /// Returns the record of a policy; `nil` if no `setPolicy` or `endPolicy` has created one.
    func record(named name: ArraySlice<UInt8>) -> PolicyRecord? {
        let name = name.isEmpty ? SessionPolicy.builtIn.name : name
        // By index: `first(where:)` would copy each record, in each validation.
        for index in all.indices where all[index].policy.name == name { return all[index] }
        return nil
    }

    /// Returns the record of a session's policy; `nil` for `default` until it has a record.
    func record(for session: SessionView) -> PolicyRecord? {
        // Every validation calls this, and most clusters never set a policy.
        all.isEmpty ? nil : record(named: session.policy)
    }

    /// Adds or replaces a policy. Returns `false` if there are too many.
    mutating func set(_ record: PolicyRecord, at level: ClusterLevel) -> Bool {
        let name = record.policy.name
        let index = all.firstIndex { !$0.policy.name.lexicographicallyPrecedes(name) }
        if let index, all[index].policy.name == name {
            all[index] = record
            return true
        }
        guard canAdd(name, at: level) else { return false }
        all.insert(record, at: index ?? all.endIndex)
        return true
    }

    /// Returns whether the limit allows a new record with this name. `default` does not count,
    /// because ending its sessions needs a record and must always work.
    private func canAdd(_ name: ArraySlice<UInt8>, at level: ClusterLevel) -> Bool {
        // The first release counts `default`, and may apply the same entry or read the snapshot.
        guard level.has(.freeDefaultPolicy) else { return all.count < Limits.policies }
        let defaultName = SessionPolicy.builtIn.name
        if name == defaultName { return true }
        return all.count(where: { $0.policy.name != defaultName }) < Limits.policies
    }

    /// Returns how the session's policy, as last changed, affects the session.
    func verdict(on session: SessionView) -> PolicyVerdict {
        guard let record = record(for: session) else { return .unchanged }
        // If the deadline passed before `endedAt`, the session counts as expired, not as revoked.
        if session.sequence < record.endedBelowSequence, session.deadline > record.endedAt {
            return .ended(record.note, at: record.endedAt)
        }
        return record.clamped(session).map { .clamped($0) } ?? .unchanged
    }
}

extension PolicyRecord {
    /// Returns the session's payload with its timeouts clamped to the policy's limits, or `nil` if
    /// nothing changes. If the new limits would have ended the session before the policy changed,
    /// it ends at the time of the change.
    func clamped(_ session: SessionView) -> [UInt8]? {
        // A session that expired before the change keeps its deadline.
        guard session.deadline > changedAt else { return nil }
        let old = session.touchRule
        let rule = TouchRule(
            idle: policy.idle(for: old.idle),
            interval: min(policy.touchSeconds, old.interval)
        )
        let end = policy.lifetime.map { max(session.createdAt.advanced(by: $0), changedAt) }
        let isTooLong = end.map { $0 < session.expiresAt } ?? false
        let shortened = withShorterID(session)
        guard rule != old || isTooLong else { return shortened?.payload }
        var payload = (shortened ?? session).payload
        if let end, isTooLong {
            payload.setWord(end.millisecondsSince1970, at: SessionLayout.expiresAt)
        }
        if rule != old {
            // The idle deadline is `lastTouch + span`. Choose `lastTouch` so that the deadline is
            // neither before the change (`earliest`) nor after the old deadline (`latest`).
            let earliest = changedAt.before(rule.span)
            let latest = (session.idleExpiresAt ?? .latest).before(rule.span)
            let lastUse = max(earliest, min(lastUse(of: session), latest))
            payload.setWord(rule.word, at: SessionLayout.idle)
            payload.setWord(lastUse.millisecondsSince1970, at: SessionLayout.lastTouch)
        }
        return payload
    }

    /// Returns the session with its ids limited to the policy's lifetime; `nil` if nothing changes.
    private func withShorterID(_ session: SessionView) -> SessionView? {
        guard let lifetime = policy.idLifetime, var tokens = session.tokens, !tokens.isForBrowser
        else { return nil }
        let end = session.issuedAt.advanced(by: lifetime)
        guard end < tokens.idEndsAt else { return nil }
        (tokens.idEndsAt, tokens.previousIDEndsAt) = (end, min(end, tokens.previousIDEndsAt))
        var tail = session.tail
        tail.tokens = tokens
        return session.with(tail)
    }

    /// Returns the latest time before the change at which the session may have been used. Not every
    /// use is logged (`TouchRule`), and none is without an idle timeout. Counting the new timeout
    /// from the last logged use could therefore end the session too early.
    private func lastUse(of session: SessionView) -> MachineTime {
        guard session.idle != nil else { return max(changedAt, session.lastTouch) }
        let unlogged = session.lastTouch.advanced(by: session.touchRule.granularity)
        return max(session.lastTouch, min(unlogged, changedAt))
    }
}

// MARK: Encoding

extension PolicyTable {
    func encode(into writer: inout ByteWriter) {
        writer.writeCount(all.count)
        for record in all {
            record.policy.encode(into: &writer)
            writer.writeVarint(record.changedAt.millisecondsSince1970)
            writer.writeVarint(record.endedBelowSequence)
            writer.writeVarint(record.endedAt.millisecondsSince1970)
            writer.write(record.note)
            writer.write(record.endRequest)
        }
    }

    init(from reader: inout ByteReader, at level: ClusterLevel) throws(DecodeError) {
        // One more for `default`; `canAdd` checks the exact limit.
        let count = try reader.readCount(limit: Limits.policies + 1)
        for _ in 0..<count {
            // Copied: the slice would keep a whole section of the snapshot in memory.
            var policy = try SessionPolicy(from: &reader)
            policy.name = Array(policy.name)[...]
            var record = PolicyRecord(policy: policy, changedAt: try reader.readTime())
            record.endedBelowSequence = try reader.readVarint()
            record.endedAt = try reader.readTime()
            record.note = try reader.readNote().copied
            record.endRequest = try reader.readRequest()
            if let last = all.last, !last.policy.name.lexicographicallyPrecedes(policy.name) {
                throw .invalid("policies out of order")
            }
            guard canAdd(policy.name, at: level) else { throw .invalid("too many policies") }
            all.append(record)
        }
    }

    var digest: UInt64 {
        guard !all.isEmpty else { return 0 }
        var writer = ByteWriter(capacity: 128 * all.count)
        encode(into: &writer)
        return DigestFunction.contribution(writer.bytes, deadline: nil)
    }
}

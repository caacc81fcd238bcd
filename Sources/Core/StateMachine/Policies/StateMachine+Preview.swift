// Estimates from a sample how many sessions a change of a policy would end. It changes nothing.

package import Keyspace

extension StateMachine {
    /// The sample ends at so many records, or at their bytes. Either takes about a millisecond.
    private static let sampleMax = (records: 4_096, bytes: 4 * 1024 * 1024)

    /// Returns about how many live sessions have the policy's name, and how many of them it would
    /// end at once. The counts are exact for a small group.
    package func preview(_ policy: SessionPolicy, now: MachineTime) -> (sessions: Int, ended: Int) {
        let change = PolicyRecord(policy: policy, changedAt: max(now, time))
        let (slots, stride) = (records.slots, Self.evenStride(over: records.slots))
        var (sampled, bytes, sessions, ended) = (0, 0, 0, 0)
        while sampled < min(slots, Self.sampleMax.records), bytes < Self.sampleMax.bytes {
            let record = RecordID(sampled * stride % slots)
            sampled += 1
            guard isSession(record), let session = liveView(record) else { continue }
            bytes += session.payload.count
            guard self.policy(of: session).name == policy.name,
                session.deadline > change.changedAt
            else { continue }
            sessions += 1
            let deadline = change.clamped(session).map { SessionView(payload: $0).deadline }
            if deadline ?? .latest <= change.changedAt { ended += 1 }
        }
        return (sessions * slots / max(1, sampled), ended * slots / max(1, sampled))
    }

    /// Returns a stride that visits each slot once. Near the golden ratio, its first steps are
    /// spread evenly, so that old and new sessions are sampled alike.
    private static func evenStride(over slots: Int) -> Int {
        func divisor(_ one: Int, _ other: Int) -> Int {
            other == 0 ? one : divisor(other, one % other)
        }
        return (max(1, slots * 618 / 1_000)...).first { divisor($0, slots) == 1 } ?? 1
    }
}

// Batches reads: all reads of a turn (one batch of inputs) share one read barrier
// (`RaftCore/ReadIndex.swift`). They are served when a quorum or a lease has confirmed the leader,
// and the state machine has applied all entries that were committed when they arrived.

import RaftCore

/// The waiting reads of a leader, or those of a follower.
struct ReadBarriers: Sendable {
    /// One barrier (a ReadIndex request) and the reads that wait for it. Not a round of heartbeats:
    /// the Raft core may confirm several barriers with one of those, or with a lease.
    private struct Round: Sendable {
        var token: ReadToken
        var reads: [WaitingRequest]
        var startedAtTick: Int
        /// Set when the barrier is confirmed.
        var barrier: Readable?
    }

    private var queued: [WaitingRequest] = []
    /// Oldest first. With a lease, a barrier can be confirmed before an older one that waits for a
    /// quorum.
    private var rounds: [Round] = []
    private var lastToken: UInt64

    /// The tokens start after `base`, so that those of two instances differ.
    init(tokensAfter base: UInt64 = 0) { lastToken = base }

    var hasQueued: Bool { !queued.isEmpty }
    var isEmpty: Bool { queued.isEmpty && rounds.isEmpty }
    var hasUnconfirmed: Bool { rounds.contains { $0.barrier == nil } }
    var oldestRoundTick: Int? { rounds.first?.startedAtTick }

    mutating func enqueue(_ waiting: WaitingRequest) { queued.append(waiting) }

    /// Removes and returns all reads in order of arrival, because this node no longer leads or its
    /// state machine is replaced.
    mutating func takeAll() -> [WaitingRequest] {
        defer {
            rounds.removeAll()
            queued.removeAll()
        }
        return rounds.flatMap(\.reads) + queued
    }

    /// Starts a barrier for the queued reads. Returns its token, or `nil` if there are no reads.
    mutating func startRound(atTick tick: Int) -> ReadToken? {
        guard !queued.isEmpty else { return nil }
        lastToken += 1
        let token = ReadToken(rawValue: lastToken)
        rounds.append(Round(token: token, reads: queued, startedAtTick: tick))
        queued.removeAll()
        return token
    }

    /// Adds the queued reads to the latest barrier if it is not confirmed yet. Used until the
    /// leader has committed an entry of its term: all barriers wait for that commit, so one is
    /// enough.
    mutating func mergeIntoUnconfirmedRound() {
        guard let latest = rounds.indices.last, rounds[latest].barrier == nil else { return }
        rounds[latest].reads += queued
        queued.removeAll()
    }

    /// Records that leadership was confirmed for a barrier.
    mutating func confirmed(_ barrier: Readable) {
        guard let index = rounds.firstIndex(where: { $0.token == barrier.token }) else { return }
        rounds[index].barrier = barrier
    }

    func contains(_ token: ReadToken) -> Bool { rounds.contains { $0.token == token } }

    /// Removes a barrier that could not be confirmed and returns its reads.
    mutating func failed(_ token: ReadToken) -> [WaitingRequest] {
        guard let index = rounds.firstIndex(where: { $0.token == token }) else { return [] }
        return rounds.remove(at: index).reads
    }

    /// Removes the reads that arrived before tick `start` and returns their tokens. Stalled disks
    /// can delay a read forever without ending the leadership.
    mutating func expire(before start: Int) -> [RequestToken] {
        var expired: [RequestToken] = []
        for index in rounds.indices
        where rounds[index].reads.contains(where: { $0.arrivedAtTick < start }) {
            expired += rounds[index].reads.filter { $0.arrivedAtTick < start }.map(\.token)
            rounds[index].reads.removeAll { $0.arrivedAtTick < start }
        }
        rounds.removeAll(where: \.reads.isEmpty)
        return expired
    }

    /// Removes and returns the oldest confirmed barrier whose index is applied, with its reads.
    mutating func takeServable(applied: LogIndex) -> (reads: [WaitingRequest], barrier: Readable)? {
        for index in rounds.indices {
            guard let barrier = rounds[index].barrier, barrier.index <= applied else { continue }
            return (rounds.remove(at: index).reads, barrier)
        }
        return nil
    }
}

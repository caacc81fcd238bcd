// The one clock of a group, by which its sessions, keys and locks end. It counts the time that
// elapses on its leader's monotonic clock, and is handed from leader to leader: a leader's messages
// carry its time, and those of an election the time that their sender has continued.
//
// Any other node knows only bounds, because a message may be old, and its own monotonic clock may
// run fast or leap. A new leader picks the time within these bounds that fits the hosts' clocks:
//
//     what it knows                         lower bound                 upper bound
//     the time of a leader                  7/8 of the time since       the lowest of the voters
//     the same, before a gap in its uptime  the same, without the gap   the same
//     nothing: all voters were down         the last logged time        none
//
// It must never advance by more than has elapsed, except in the last row, or if the hosts confirm a
// leap that no other voter has witnessed (docs/decisions/0016).

import Keyspace
import RaftCore

struct GroupClock: Sendable {
    enum Sender { case leader, voter, other }

    /// After a silence of this length, messages may come out of a queue for as long again.
    private static let silenceMilliseconds: UInt64 = 500

    /// See `Tuning.gapMilliseconds`.
    private let gapMilliseconds: UInt64
    /// What this node knew at `readAt`; `nil` until a message has brought the time.
    private var known: GroupTime?
    /// Milliseconds of the monotonic clock.
    private var readAt: UInt64 = 0
    private var leaderHeardAt = Instant.zero
    private var silenceEnd = Instant.zero

    init(gapMilliseconds: UInt64) { self.gapMilliseconds = gapMilliseconds }

    /// The term of the latest leader whose time this node knows.
    var term: Term? { known?.term }

    /// Whether the monotonic clock has moved without a turn. Either this node was paused, or that
    /// clock has leapt; only other nodes can tell which.
    func hasGap(at now: Instant) -> Bool { periods(of: 1, at: now) >= gapMilliseconds }

    /// Whether this node knows the time to within such a gap.
    func isSure(at now: Instant) -> Bool {
        time(at: now).map { $0.latest - $0.earliest < gapMilliseconds } ?? false
    }

    func time(at now: Instant) -> GroupTime? {
        guard let known else { return nil }
        let elapsed = periods(of: 1, at: now)
        return GroupTime(
            term: known.term,
            earliest: known.earliest + (hasGap(at: now) ? 0 : elapsed - periods(of: 8, at: now)),
            latest: known.latest + elapsed
        )
    }

    /// Counts the periods that have ended since `readAt`, so that frequent readings lose nothing.
    private func periods(of milliseconds: UInt64, at now: Instant) -> UInt64 {
        now.milliseconds(since: .zero) / milliseconds - readAt / milliseconds
    }

    private mutating func set(_ time: GroupTime?, at now: Instant) {
        (known, readAt) = (time, now.milliseconds(since: .zero))
    }

    /// Takes the time of a message, which may have been on its way for any time.
    mutating func receive(_ new: GroupTime, from sender: Sender, at now: Instant) {
        if sender == .leader {
            if now.milliseconds(since: leaderHeardAt) >= Self.silenceMilliseconds {
                silenceEnd = now
            }
            leaderHeardAt = now
        }
        guard let own = time(at: now) else { return set(new, at: now) }
        guard own.term <= new.term else { return }
        let highest = max(own.latest, new.latest)
        var (earliest, latest) =
            own.term < new.term
            ? (new.earliest, highest) : (max(own.earliest, new.earliest), own.latest)
        switch sender {
        // A leader that has just found a gap in its uptime knows less than its followers.
        case .leader where new.latest - new.earliest >= gapMilliseconds: break
        case .leader:
            let mayBeOld = now.milliseconds(since: silenceEnd) < Self.silenceMilliseconds
            (earliest, latest) = (new.earliest, mayBeOld ? highest : new.latest)
        case .voter: latest = min(latest, new.latest)
        // Pre-votes go back and forth, and each would lose its delay.
        case .other: break
        }
        set(GroupTime(term: new.term, earliest: earliest, latest: latest), at: now)
    }

    /// Advances the clock in a turn of a node that does not lead.
    mutating func follow(at now: Instant) { set(time(at: now), at: now) }

    /// Advances the clock as the leader of `term`. `byHosts` is the earliest time that the hosts'
    /// clocks allow, and `logged` the latest in the log.
    mutating func lead(in term: Term, byHosts: MachineTime, logged: MachineTime, at now: Instant) {
        var new = byHosts.millisecondsSince1970
        if let own = time(at: now) {
            // Without the allowance for delays, each handover would lose some time.
            let picked = min(max(new, own.earliest), own.latest + HostClocks.delayMilliseconds)
            new = own.term == term && !hasGap(at: now) ? own.latest : picked
        }
        new = max(new, logged.millisecondsSince1970)
        set(GroupTime(term: term, earliest: new, latest: new), at: now)
    }
}

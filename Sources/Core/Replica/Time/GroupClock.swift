// The one clock of a group, by which its sessions, keys and locks end. It is handed from leader to
// leader, and continued by the monotonic clock. The hosts' clocks (`HostsTime`) only steer it:
//
//     the group's time is                    so it runs
//     ahead by the tolerance or more         at 15/16 of the real speed: it cannot go back
//     less ahead                             at 7/8, which outweighs a host that runs fast
//     among them, or too few have reported   at the real speed
//     behind by less than the tolerance      a thousandth faster
//     further behind                         at double speed
//
// A leader's messages carry its time, and those of an election the time that their sender has
// continued. Only a leader that no node could tell the time starts the clock again, at the earliest
// time that the hosts allow (docs/decisions/0016).
//
// It must never advance by more than has elapsed, except as the table says and at that start.

import Keyspace
import RaftCore

struct GroupClock: Sendable {
    /// After a silence of this length, messages may come out of a queue for as long again.
    private static let silenceMilliseconds: UInt64 = 500

    /// What this node knew at `readAt`; `nil` until a message has brought the time.
    private var known: GroupTime?
    /// Milliseconds of the monotonic clock.
    private var readAt: UInt64 = 0
    private var silenceEnd = Instant.zero

    /// The term of the latest leader whose time this node knows.
    var term: Term? { known?.term }

    /// Returns how far the leader's clock has run meanwhile, at its lowest and at the real speed.
    func time(at now: Instant) -> GroupTime? {
        guard let known else { return nil }
        return GroupTime(
            term: known.term,
            earliest: known.earliest + periods(of: 1, at: now) - periods(of: 8, at: now),
            latest: known.latest + periods(of: 1, at: now)
        )
    }

    /// Counts the periods that have ended since `readAt`, so that frequent readings lose nothing.
    private func periods(of milliseconds: UInt64, at now: Instant) -> UInt64 {
        now.milliseconds(since: .zero) / milliseconds - readAt / milliseconds
    }

    private mutating func set(_ time: GroupTime, at now: Instant) {
        (known, readAt) = (time, now.milliseconds(since: .zero))
    }

    /// Takes the time of a message, which may have been on its way for any time.
    mutating func receive(_ new: GroupTime, isFromLeader: Bool, at now: Instant) {
        guard let own = time(at: now), own.term >= new.term else { return set(new, at: now) }
        guard own.term == new.term else { return }
        var (earliest, latest) = (max(own.earliest, new.earliest), own.latest)
        if isFromLeader {
            if periods(of: 1, at: now) >= Self.silenceMilliseconds { silenceEnd = now }
            let mayBeOld = now.milliseconds(since: silenceEnd) < Self.silenceMilliseconds
            (earliest, latest) = (new.earliest, mayBeOld ? own.latest : new.latest)
        }
        set(GroupTime(term: own.term, earliest: earliest, latest: latest), at: now)
    }

    /// Starts the clock again, because no node could tell the time. Without a majority of the
    /// hosts, it resumes at the last logged time, if there is one.
    mutating func start(in term: Term, _ hosts: HostsTime, logged: MachineTime, at now: Instant) {
        let isStep = hosts.agreement != .tooFew || logged == .zero
        let step = isStep ? hosts.range(at: now).lowerBound.millisecondsSince1970 : 0
        let new = max(step, logged.millisecondsSince1970)
        set(GroupTime(term: term, earliest: new, latest: new), at: now)
    }

    /// Advances the clock as the leader of `term`. `logged` is the state machine's time.
    mutating func lead(in term: Term, _ hosts: HostsTime, logged: MachineTime, at now: Instant) {
        guard let own = time(at: now) else { return }
        let new = max(steer(own, by: hosts, in: term, at: now), logged.millisecondsSince1970)
        set(GroupTime(term: term, earliest: new, latest: new), at: now)
    }

    private func steer(_ own: GroupTime, by hosts: HostsTime, in term: Term, at now: Instant)
        -> UInt64
    {
        guard hosts.agreement != .tooFew else { return own.latest }
        let range = hosts.range(at: now)
        let (low, high) = (
            range.lowerBound.millisecondsSince1970, range.upperBound.millisecondsSince1970
        )
        let slowed = max(own.earliest, min(own.latest, high))
        // A new leader takes the time as it is.
        guard own.term == term else { return slowed }
        if slowed >= high + HostClocks.tolerance { return own.latest - periods(of: 16, at: now) }
        return max(
            slowed,
            min(slowed + periods(of: 1_000, at: now), low),
            min(slowed + periods(of: 1, at: now), low - min(low, HostClocks.tolerance))
        )
    }
}

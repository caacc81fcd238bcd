// Connects the `GroupClock` to the replica's messages, turns and elections, and decides the
// `DateOffset` that a leader logs with its entries.

import Bytes
package import Keyspace
package import RaftCore
import StateMachine

extension Replica {
    /// Returns the group's time. At a follower it is a lower bound.
    package func time(at now: Instant) -> MachineTime {
        let known = groupClock.time(at: max(now, clock))?.earliest ?? 0
        return max(machine.time, MachineTime(millisecondsSince1970: known))
    }

    /// Returns by how many seconds the group's dates are ahead of the hosts' clocks, or behind them
    /// if negative. Only its leader can tell.
    package func secondsAhead(of hosts: HostsTime) -> Int {
        guard hosts.agreement == .agreed, isLeader, groupClock.term == raft.term else { return 0 }
        let right = hosts.nearest(to: date, at: clock)
        return (Int(date.millisecondsSince1970) - Int(right.millisecondsSince1970)) / 1_000
    }

    private var date: HostTime {
        HostTime(millisecondsSince1970: dateOffset.date(of: time).millisecondsSince1970)
    }

    /// Called as a turn ends.
    mutating func advanceTime(by hosts: HostsTime) {
        let hasTime = hosts.agreement == .agreed || groupClock.isSure(at: clock)
        if raft.isPartitioned || hasTime || groupClock.hasGap(at: clock) { clockWaitStart = nil }
        if raft.isElectionHeld, clockWaitStart == nil { clockWaitStart = clock }
        let waited = clockWaitStart.map { clock.milliseconds(since: $0) } ?? 0
        raft.holdElection(!hasTime && waited < Limits.clockWaitMilliseconds, into: &raftEffects)
        // The next election takes the time from a majority.
        if raft.isLeader, groupClock.term == raft.term, groupClock.hasGap(at: clock) {
            raft.stepDownUnlessAlone()
        }
        if raft.isLeader { lead(by: hosts) } else { groupClock.follow(at: clock) }
        time = time(at: clock)
        raft.timeOfDay = time.millisecondsSince1970
        // The previous release cannot read an offset.
        if raft.isLeader, machine.level >= .latest,
            let right = hosts.correction(of: date, at: clock)
        {
            dateOffset = DateOffset(from: time, to: MachineTime(right))
        }
    }

    private mutating func lead(by hosts: HostsTime) {
        var logged = machine.time
        if groupClock.term != raft.term { (logged, dateOffset) = lastStamp }
        let byHosts = dateOffset.time(of: MachineTime(hosts.range(at: clock).lowerBound))
        groupClock.lead(in: raft.term, byHosts: byHosts, logged: logged, at: clock)
    }

    /// Includes the entries that are not applied yet.
    private var lastStamp: (time: MachineTime, offset: DateOffset) {
        for entry in raft.log.slice(after: applied, through: raft.log.last.index).reversed() {
            guard case .command(let bytes) = entry.content,
                let payload = try? EntryPayload(decoding: bytes)
            else { continue }
            return (max(machine.time, payload.time), payload.dateOffset)
        }
        return (machine.time, machine.dateOffset)
    }

    /// Called after Raft has checked the message's term.
    mutating func takeTime(from message: Message) {
        guard let time = message.time, time.term <= raft.term,
            !raft.isLeader || groupClock.term != raft.term
        else { return }
        var sender: GroupClock.Sender = message.from == raft.leader ? .leader : .other
        if case .voteResponse = message.body { sender = .voter }
        groupClock.receive(time, from: sender, at: clock)
    }

    /// Adds the time to the messages from which a later leader may need it.
    mutating func addTimeToMessages() {
        for index in raftEffects.send.indices {
            switch raftEffects.send[index].body {
            case .heartbeat, .appendRequest, .preVoteRequest, .preVoteResponse, .voteRequest,
                .voteResponse:
                raftEffects.send[index].time = groupClock.time(at: clock)
            default: break
            }
        }
    }

    /// Whether an entry is from before this process started, so that no subscriber expects its
    /// messages. Twice the uptime leaves room for a leader whose clock runs fast.
    func isFromBeforeStart(_ position: LogPosition, stamped stamp: MachineTime) -> Bool {
        position.index <= start.last.index && position.term <= start.last.term
            || time.duration(since: stamp).count > 2 * clock.milliseconds(since: start.instant)
    }
}

extension MachineTime {
    fileprivate init(_ date: HostTime) {
        self.init(millisecondsSince1970: date.millisecondsSince1970)
    }
}

// Connects the `GroupClock` to the replica's messages, turns and elections.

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

    /// Returns by how many seconds the group's time is ahead of the hosts' clocks, or behind them
    /// if negative. Only its leader can tell the latter.
    package func secondsAhead(of hosts: HostsTime) -> Int {
        guard hosts.agreement != .tooFew else { return 0 }
        let (range, own) = (hosts.range(at: clock), Int(time.millisecondsSince1970))
        let ahead = max(0, own - Int(range.upperBound.millisecondsSince1970))
        let behind = max(0, Int(range.lowerBound.millisecondsSince1970) - own)
        return (ahead - (isLeader && groupClock.term == raft.term ? behind : 0)) / 1_000
    }

    /// Called as a turn ends.
    mutating func advanceTime(by hosts: HostsTime) {
        if raft.isPartitioned { clockWaitStart = nil }
        if raft.isElectionHeld, clockWaitStart == nil { clockWaitStart = clock }
        let hasTime = groupClock.term != nil || hosts.agreement == .agreed
        let waited = clockWaitStart.map { clock.milliseconds(since: $0) } ?? 0
        raft.holdElection(!hasTime && waited < Limits.clockWaitMilliseconds, into: &raftEffects)
        if raft.isLeader {
            if groupClock.term == nil {
                groupClock.start(in: raft.term, hosts, logged: lastLoggedTime, at: clock)
            }
            groupClock.lead(in: raft.term, hosts, logged: machine.time, at: clock)
        }
        time = time(at: clock)
        raft.timeOfDay = time.millisecondsSince1970
    }

    /// Includes the entries that are not applied yet.
    private var lastLoggedTime: MachineTime {
        for entry in raft.log.slice(after: applied, through: raft.log.last.index).reversed() {
            guard case .command(let payload) = entry.content else { continue }
            return max(machine.time, (try? EntryPayload(decoding: payload))?.time ?? .zero)
        }
        return machine.time
    }

    /// Called after Raft has checked the message's term.
    mutating func takeTime(from message: Message) {
        guard let time = message.time, time.term <= raft.term,
            !raft.isLeader || groupClock.term != raft.term
        else { return }
        groupClock.receive(time, isFromLeader: message.from == raft.leader, at: clock)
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
    /// messages. The group's time cannot have advanced by more than twice the uptime.
    func isFromBeforeStart(_ position: LogPosition, stamped stamp: MachineTime) -> Bool {
        position.index <= start.last.index && position.term <= start.last.term
            || time.duration(since: stamp).count > 2 * clock.milliseconds(since: start.instant)
    }
}

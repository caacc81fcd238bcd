// Injects faults aimed at critical moments. Consensus bugs tend to appear in a leader's first
// milliseconds (Raft figure 8), in a joint phase, or at the end of a lease, and random faults
// rarely hit those. A scenario is a scripted sequence of faults. All clients also pause at times,
// because some bugs appear only in an idle group. A cut link drops messages; a clogged link delays
// them.

import RaftCore
import Replica

/// How often faults are aimed, and at what.
package struct AimedOptions: Sendable {
    /// The probability of a fault right after an election.
    var leaderPermille: UInt64
    /// The probability of a fault right after a leader changes the membership.
    var memberPermille: UInt64
    /// The interval between scenarios; `nil` disables them.
    var scenarioInterval: ClosedRange<UInt64>?
    /// The interval between idle periods of the clients; `nil` disables them.
    var idleInterval: ClosedRange<UInt64>?
}

extension AimedOptions {
    init(_ stream: inout Stream) {
        leaderPermille = stream.chance(permille: 350) ? stream.between(100...700) : 0
        memberPermille = stream.chance(permille: 400) ? stream.between(200...900) : 0
        let scenarioPeriod = stream.logUniform(Time.second...8 * Time.second)
        scenarioInterval =
            stream.chance(permille: 400) ? scenarioPeriod / 2...scenarioPeriod * 2 : nil
        let idlePeriod = stream.logUniform(2 * Time.second...10 * Time.second)
        idleInterval = stream.chance(permille: 400) ? idlePeriod / 2...idlePeriod * 2 : nil
    }
}

/// A future step of an aimed fault.
enum AimedStep {
    case scenario
    case idleClients
    /// Hits the process with a random fault.
    case randomFault(Int, epoch: UInt64)
    /// Asks the current leader to transfer its leadership to the node.
    case makeLeader(Int)
    /// Cuts links.
    case cut([(from: Int, to: Int)], for: UInt64)
    /// Restarts a node so quickly that its votes are still withheld, and blocks messages from the
    /// leader to it.
    case restart(Int, blockingLeader: Int)
}

private enum Scenario: CaseIterable {
    /// The leader's messages are blocked, and responses to its heartbeats arrive when other nodes
    /// may already lead.
    case lateAnswers
    /// Nodes cut off from the leader request a vote from a node that has just restarted.
    case restartWithWithheldVote
    /// The request to take over arrives after the transfer was abandoned.
    case lateTransfer
    /// A leader gets reads after another node has taken over, while responses to its earlier
    /// messages are still in flight.
    case transferBetweenReads
    /// A leader's log is truncated, and the node is later reelected. Only then does it receive a
    /// follower's acknowledgement of the truncated entries.
    case lateAcknowledgement
    /// A leader does not learn that its entries are committed until it receives a snapshot.
    case lateSnapshot
}

struct AimedState {
    var random: Stream
    /// Clients start no operations before this time.
    var clientsIdleUntil: UInt64 = 0
    /// The leader that will transfer its leadership as soon as a read is waiting for heartbeats.
    var leaderAwaitingRead: Int?

    init(seed: UInt64) { random = Stream(seed: seed, .aimed) }
}

extension Simulator {
    func scheduleAimed() {
        schedule(.scenario, options.aimed.scenarioInterval)
        schedule(.idleClients, options.aimed.idleInterval)
    }

    private func schedule(_ step: AimedStep, _ interval: ClosedRange<UInt64>?) {
        guard let interval else { return }
        queue.schedule(.aimed(step), at: now + aimed.random.between(interval))
    }

    func perform(_ step: AimedStep) {
        guard phase == .safety else { return }
        switch step {
        case .scenario:
            schedule(.scenario, options.aimed.scenarioInterval)
            runScenario()
        case .idleClients:
            schedule(.idleClients, options.aimed.idleInterval)
            idleClients(
                for: aimed.random.between(options.electionTimeout...8 * options.electionTimeout)
            )
        case .randomFault(let number, let epoch):
            if process(number, epoch) != nil { injectRandomFault(nodes[number - 1]) }
        case .makeLeader(let number):
            guard let leader = nodes.last(where: { $0.process?.replica.isLeader == true }) else {
                return
            }
            deliver(.transfer(NodeID(UInt64(number))), to: leader.number, leader.epoch)
        case .cut(let links, let length): cut(links, for: length)
        case .restart(let number, let leader):
            crash(
                nodes[number - 1],
                restartAfter: aimed.random.logUniform(Time.millisecond...30 * Time.millisecond)
            )
            let blockedTime = aimed.random.between(
                options.electionTimeout...2 * options.electionTimeout
            )
            network.clog(from: leader, to: number, until: now + blockedTime)
        }
    }

    private func idleClients(for length: UInt64) {
        counts[.rests] += 1
        aimed.clientsIdleUntil = max(aimed.clientsIdleUntil, now + length)
        logTrace("clients rest")
    }

    // MARK: Leaders and joint phases

    /// Sometimes schedules a fault for a node that has just become leader.
    func aimAtLeader(_ node: SimNode) {
        guard phase == .safety, aimed.random.chance(permille: options.aimed.leaderPermille) else {
            return
        }
        scheduleRandomFault(node)
    }

    /// Sometimes schedules a fault for a leader whose membership has just changed, and partitions
    /// the network around it.
    func aimAtMembers(_ node: SimNode) {
        guard phase == .safety, aimed.random.chance(permille: options.aimed.memberPermille) else {
            return
        }
        scheduleRandomFault(node)
        let side = drawSide(of: node)
        let otherSide = (1...nodes.count).filter { !side.contains($0) }
        let timeout = options.electionTimeout
        let length = aimed.random.logUniform(timeout...30 * timeout)
        cut(CutShape.between(side, otherSide), for: length)
    }

    /// Returns the leader's side of a partition: the leader alone, with the new members and fewer
    /// than half of the old ones, or with a random selection.
    private func drawSide(of leader: SimNode) -> [Int] {
        let members = leader.process?.replica.raft.membership.members ?? []
        var others = members.filter { $0.id != leader.id }
        switch aimed.random.below(3) {
        case 0: return [leader.number]
        case 1:
            let isNew = { (member: Member) in member.role == .incoming || member.role.isLearner }
            let new = others.filter(isNew)
            others.removeAll(where: isNew)
            aimed.random.shuffle(&others)
            let minority = others.prefix(max(0, (others.count + 1) / 2 - 1))
            return [leader.number] + (new + minority).map { Int($0.id.rawValue) }
        default:
            others.removeAll { _ in aimed.random.chance(permille: 500) }
            return [leader.number] + others.map { Int($0.id.rawValue) }
        }
    }

    private func scheduleRandomFault(_ node: SimNode) {
        let waitMax = 2 * options.tick * UInt64(options.heartbeatTicks)
        let wait = aimed.random.logUniform(10 * Time.microsecond...waitMax)
        queue.schedule(.aimed(.randomFault(node.number, epoch: node.epoch)), at: now + wait)
    }

    private func injectRandomFault(_ node: SimNode) {
        counts[.aimed] += 1
        let timeout = options.electionTimeout
        let length = aimed.random.logUniform(20 * Time.millisecond...5 * timeout)
        let others = (1...nodes.count).filter { $0 != node.number }
        switch aimed.random.below(6) {
        case 0, 1: crash(node, restartAfter: length)
        case 2: pause(node, for: length)
        case 3: cut(others.map { (node.number, $0) }, for: length)
        case 4: cut(others.map { ($0, node.number) }, for: length)
        default: cut(CutShape.between([node.number], others), for: length)
        }
    }

    // MARK: Scenarios

    private func runScenario() {
        guard let leader = leadingNode else { return }
        let voters = leader.membership.voters.map { Int($0.rawValue) }
        var others = voters.filter { $0 != leader.number && nodes[$0 - 1].status == .up }
        guard others.count >= 2, voters.contains(leader.number) else { return }
        aimed.random.shuffle(&others)
        counts[.aimed] += 1
        let scenario = aimed.random.pick(Scenario.allCases)
        logTrace("\(scenario) of \(leader.number)")
        let timeout = options.electionTimeout
        switch scenario {
        case .lateAnswers:
            for other in others {
                let delay = aimed.random.between(timeout / 2...timeout * 9 / 8)
                network.clog(from: other, to: leader.number, until: now + delay)
            }
            cut(others.map { (leader.number, $0) }, for: 4 * timeout)
        case .restartWithWithheldVote:
            // The nodes that stay with the leader are just enough for a majority.
            let connected = others.prefix((voters.count / 2 + 1) - 1)
            let partitioned = others.dropFirst(connected.count)
            guard let restarting = connected.first, !partitioned.isEmpty else { return }
            cut(CutShape.between(partitioned, [leader.number]), for: 6 * timeout)
            let wait = aimed.random.between(timeout...3 * timeout)
            let step = AimedStep.restart(restarting, blockingLeader: leader.number)
            queue.schedule(.aimed(step), at: now + wait)
        case .lateTransfer:
            let target = others[0]
            idleClients(for: 3 * timeout)
            let delay = aimed.random.between(timeout...timeout * 3 / 2)
            network.clog(from: leader.number, to: target, until: now + delay)
            cut([(target, leader.number)], for: 4 * timeout)
            deliver(.transfer(NodeID(UInt64(target))), to: leader.number, leader.epoch)
        case .transferBetweenReads:
            aimed.leaderAwaitingRead = leader.number
        case .lateAcknowledgement:
            delayAcknowledgement(of: others, to: leader.number)
        case .lateSnapshot:
            let length = aimed.random.between(2 * timeout...4 * timeout)
            cut(others.map { ($0, leader.number) }, for: length)
            let cutOutgoing = AimedStep.cut(
                others.map { (leader.number, $0) },
                for: length - timeout / 2
            )
            queue.schedule(.aimed(cutOutgoing), at: now + timeout / 2)
        }
    }

    /// Called when a heartbeat is sent. If `transferBetweenReads` is armed for this node and a read
    /// is pending, delays the heartbeat responses and transfers the leadership.
    func aimAtRead(_ node: SimNode, _ process: Process) {
        guard aimed.leaderAwaitingRead == node.number, phase == .safety,
            process.requests.values.contains(where: { $0.work.isRead || $0.work.isValidate })
        else { return }
        aimed.leaderAwaitingRead = nil
        let voters = node.membership.voters.map { Int($0.rawValue) }
        guard let target = voters.first(where: { $0 != node.number && nodes[$0 - 1].status == .up })
        else { return }
        let timeout = options.electionTimeout
        let cloggedUntil = now + aimed.random.between(timeout / 4...timeout)
        for other in voters where other != node.number {
            network.clog(from: other, to: node.number, until: cloggedUntil)
        }
        logTrace("\(node.number) is to transfer its leadership during a read")
        deliver(.transfer(NodeID(UInt64(target))), to: node.number, node.epoch)
    }

    /// Called when a follower takes a request. Sometimes delays the leader's response, so that more
    /// reads and writes begin before it arrives, or cuts both nodes off from the others.
    func aimAtFollowerRead(_ node: SimNode, _ process: Process) {
        guard phase == .safety, options.aimed.scenarioInterval != nil, aimed.random.oneIn(20),
            let leader = process.replica.raft.leader.map({ Int($0.rawValue) })
        else { return }
        counts[.aimed] += 1
        guard aimed.random.oneIn(10) else {
            return network.clog(from: leader, to: node.number, until: now + options.tick)
        }
        let others = (1...nodes.count).filter { $0 != leader && $0 != node.number }
        cut(CutShape.between(others, [leader, node.number]), for: 3 * options.electionTimeout)
    }

    /// Partitions the leader and one follower from the rest, which elect a new leader. The old
    /// leader then rejoins, catches up and leads again, while the follower's messages to it are
    /// still delayed.
    private func delayAcknowledgement(of others: [Int], to leader: Int) {
        guard let follower = others.first, others.count >= 3 else { return }
        let timeout = options.electionTimeout
        let otherSide = (1...nodes.count).filter { $0 != leader && $0 != follower }
        let rejoinAfter = 5 * timeout
        let end = rejoinAfter + aimed.random.between(3 * timeout...8 * timeout)
        cut(CutShape.between(otherSide, [leader]), for: rejoinAfter)
        cut(CutShape.between(otherSide, [follower]), for: end + timeout)
        network.clog(from: follower, to: leader, until: now + end)
        let cutToFollower = AimedStep.cut([(leader, follower)], for: end - timeout)
        queue.schedule(.aimed(cutToFollower), at: now + 2 * timeout)
        queue.schedule(.aimed(.makeLeader(leader)), at: now + rejoinAfter + timeout)
        queue.schedule(.aimed(.makeLeader(leader)), at: now + rejoinAfter + 2 * timeout)
    }
}

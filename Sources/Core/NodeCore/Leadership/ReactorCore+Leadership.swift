// Connects the groups to what the node knows about its peers and itself: it replaces the leaders
// that have died or fallen silent, feeds `Fitness`, and starts the transfers of `LeaderBalance`.

package import Fitness
import NIOConcurrencyHelpers
package import RaftCore
import Replica
import Requests

extension ReactorCore {
    // MARK: Peers

    package func peer(_ id: NodeID) -> PeerContact? { peers.first { $0.id == id } }

    func tickPeers() {
        // Learn which peers have sent messages to other reactors, without waking those. Otherwise
        // a reactor that happens to receive nothing from a live peer would consider it offline.
        shared.signsOfLife.withLockedValue { signs in
            for peer in peers { peer.exchange(signsOfLife: &signs[peer.id, default: 0], at: ticks) }
        }
        for peer in peers where peer.silentTicks(at: ticks) == timeouts.election + 1 {
            replaceLeader(peer.id)
            host.stopWaiting(for: peer.id)
        }
        host.tickLinks()
    }

    /// Notes that the link to a peer broke or could not connect.
    package func lostContact(with peer: NodeID) {
        for case let group? in groups {
            group.replica.lostContact(with: peer)
            group.requests.redirectTarget = nil
            markDirty(group)
        }
    }

    /// Stops waiting for a peer that has died, or has sent nothing for an election timeout. Its
    /// successors campaign in their order, without the random delay.
    package func replaceLeader(_ peer: NodeID) {
        for case let group? in groups where group.replica.raft.leader == peer {
            group.replica.peerDied(peer, at: host.now)
            group.requests.redirectTarget = nil
            markDirty(group)
        }
    }

    /// Whether this node will not learn what the group commits, as far as it can tell.
    package func isCutOff(from group: LocalGroup) -> Bool {
        group.memberState == .removed
            || group.replica.inspect { replica in
                // A node that never campaigns does not find out whether it reaches a majority.
                replica.raft.isPartitioned
                    || replica.raft.leader == nil && !replica.raft.canCampaign
                        && ticks - (group.requests.lastLedTick ?? 0) > 2 * timeouts.election
            }
    }

    /// Returns another voter whose memory is full, if this node leads a placed group. Nodes that
    /// hold different groups fill up at different times.
    func fullVoter(of group: LocalGroup) -> PeerContact? {
        guard view.isPlaced, group.replica.isLeader else { return nil }
        return group.replica.raft.membership.voters.lazy.compactMap(peer)
            .first { $0.isMemoryFull && $0.isAlive(at: self.ticks) }
    }

    // MARK: Fitness and balance

    package func receive(_ vitals: Vitals, from id: NodeID) {
        peer(id)?.received(at: ticks)
        shared.fitness.withLockedValue { $0.receive(vitals, from: id) }
    }

    /// Called after each tick of the first reactor. `measure` adds the processor and the disk to
    /// the sample. Returns the judgement if it was made again; the next ticks act on it.
    package func judgeFitness(_ measure: (inout Fitness.Sample) -> Void) -> Judgement? {
        var sample = Fitness.Sample(
            at: Int(host.now.milliseconds(since: .zero)),
            peers: peers.filter(\.isMember).map { ($0.id, $0.silentTicks(at: ticks)) }
        )
        let own = hostsTime.own(at: host.now)
        sample.hasWrongClock = hostsTime.outvotes(own, by: HostClocks.precision, at: host.now)
        measure(&sample)
        let judgement = shared.fitness.withLockedValue { $0.tick(sample) ? $0.judgement : nil }
        if judgement != nil { host.sendVitals() }
        return judgement
    }

    func balanceLeaders() {
        guard balance.isCheckDue() else { return }
        for case let group? in groups where group.replica.isLeader {
            let target = balance.transfer(group.id, group.replica.raft, at: ticks, contact: contact)
            guard let target else { continue }
            group.replica.transferLeadership(to: target)
            markDirty(group)
        }
    }

    private func contact(with id: NodeID) -> LeaderBalance.Contact? {
        guard let peer = peer(id), peer.isAlive(at: ticks) else { return nil }
        let milliseconds = (ticks - peer.aliveSince) * timeouts.tickMilliseconds
        return .init(aliveMilliseconds: milliseconds, isLowOnSpace: peer.isLowOnSpace)
    }

    /// Starts transferring all leaderships. Returns how many groups this reactor still leads.
    package func drain() -> Int {
        if !balance.isStopping {
            balance.isStopping = true
            shared.fitness.withLockedValue { $0.bestStanding = .stopping }
            if index == 0 { host.sendVitals() }
            balanceLeaders()
        }
        return groups.count { $0?.replica.isLeader == true }
    }
}

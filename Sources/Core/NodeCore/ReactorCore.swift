// Decides what a reactor does. A reactor is one event loop with the Raft groups and the client
// connections that it owns; `GroupDirectory` says which one runs a group. Inputs are collected as
// they arrive, and then processed together in a "turn". A "tick" is one period of the Raft timer.
//
//     bytes from clients -> requests  ┐                      ┌ replies to clients
//     frames from peers  -> messages  ├> groups, `endTurn` ->├ messages to peers
//     completed disk writes, ticks    ┘                      ├ one batch to the disk thread
//                                                            └ jobs for the snapshot thread
//
// This file has the state and the inputs. The server and the simulator are its `ReactorHost`.
//
// It must never block, read a clock of its own, or report that a request succeeded before its group
// has answered it.

import Commands
package import Fitness
import NIOConcurrencyHelpers
import NIOCore
package import RaftCore
package import Replica
package import Requests
package import Routing

package final class ReactorCore {
    /// What a reactor passes to another when its turn ends.
    package struct Outbox: Sendable {
        enum Reply: Sendable {
            case result(StepResult)
            /// Nothing was done: the request has to leave this node, or to wait.
            case route(Route)
        }

        var requests: [GroupRequest] = []
        var replies: [(ReplyTarget, Reply)] = []
        /// With the time at which each arrived.
        var messages: [(GroupID, Message, Instant)] = []
        /// The clients of `reactor` whose waiting writes must return.
        var withdrawal: (clients: Set<UInt64>, reactor: Int)?
        var hasNewLeader = false

        var isEmpty: Bool {
            requests.isEmpty && replies.isEmpty && messages.isEmpty && withdrawal == nil
                && !hasNewLeader
        }
    }

    /// The host sets this before any input.
    package unowned var host: (any ReactorHost)!
    package let view: NodeView
    package let shared: SharedState
    /// By group number; `nil` for the groups of other reactors.
    package let groups: [LocalGroup?]
    /// The host keeps it up to date for this reactor's groups.
    package var directory: GroupDirectory
    package var hostClocks = HostClocks()
    /// What the hosts' clocks showed at the last tick or report.
    package private(set) lazy var hostsTime = compareClocks()
    package var balance = LeaderBalance()
    package var memory = ReactorMemory()
    /// Searching so few is faster than hashing an id.
    package var peers: [PeerContact] = []
    /// Whether the cluster has not started yet: then messages to the groups are dropped, so no
    /// leader is elected.
    package var isBootstrapping = false
    /// Once set, no more turns run, and nothing reaches the disk.
    package var isStopped = false

    /// Groups that have received input since their last turn.
    var dirtyGroups: [LocalGroup] = []
    /// Groups with answers that are not passed on yet.
    var answeringGroups = CircularBuffer<LocalGroup>()
    /// Connections with requests to read or start.
    var turnOrder = FairQueue<any TurnTaker>()
    /// Connections with replies to write out.
    var unflushed: [any ReplySender] = []
    /// Groups with scripts that may run.
    var scriptOrder = CircularBuffer<ScriptRunner>()
    /// Links with large appends that are not encoded yet.
    var pacedLinks = CircularBuffer<any TurnTaker>()
    /// By reactor.
    var outgoing: [Outbox]
    var turns = TurnState()

    var index: Int { view.index }
    var ticks: Int { view.ticks }
    var timeouts: Timeouts { shared.timeouts }

    /// `replicas` are those of all groups; the core takes its own.
    package init(
        _ view: NodeView,
        _ shared: SharedState,
        _ directory: GroupDirectory,
        replicas: [Replica]
    ) {
        (self.view, self.shared, self.directory) = (view, shared, directory)
        outgoing = Array(repeating: Outbox(), count: shared.reactorCount)
        groups = replicas.map {
            directory[$0.group].reactor == view.index ? LocalGroup($0, view) : nil
        }
    }

    /// Returns a group that this reactor owns.
    package subscript(group: GroupID) -> LocalGroup {
        guard let local = groups[Int(group.rawValue)] else {
            preconditionFailure("another reactor owns this group")
        }
        return local
    }

    // MARK: Inputs

    /// `isCopy` is `false` while the node cannot store snapshots.
    package func tick(space: SpaceLevel, isCopy: Bool = true) {
        view.ticks += 1
        checkForPause(at: host.now)
        hostsTime = compareClocks()
        balance.judgement = shared.fitness.withLockedValue(\.judgement)
        for case let group? in groups {
            (group.replica.space, group.replica.storesSnapshots) = (space, isCopy)
            group.hasFullVoter = fullVoter(of: group) != nil
            let hints = group.replica.inspect { balance.judgement.electionHints(for: $0.raft) }
            group.replica.tick(at: host.now, hints: hints, into: &group.effects)
            markDirty(group)
        }
        tickPeers()
        tickMemory()
        view.clients.tick()
        balance.isLowOnSpace = space != .ample
        balanceLeaders()
    }

    /// Passes a peer's message, which arrived at `now`, to its group.
    package func receive(_ message: Message, for group: GroupID, at now: Instant) {
        peer(message.from)?.received(at: ticks)
        let owner = directory[group].reactor
        guard owner == index else {
            outgoing[owner].messages.append((group, message, now))
            return scheduleTurn()
        }
        guard !isBootstrapping, let local = groups[Int(group.rawValue)], !local.isDropping else {
            return
        }
        take(local.replica.receive(message, at: now), for: local)
    }

    /// Notes the time of a peer's host, which arrived at `now`.
    package func receive(_ time: HostTime, from peer: NodeID, at now: Instant) {
        hostClocks.record(time, of: peer, at: now)
        hostsTime = compareClocks()
    }

    private func compareClocks() -> HostsTime {
        let nodes = 1 + peers.count(where: \.isMember)
        return hostClocks.compare(with: host.timeOfDay, at: host.now, nodes: nodes)
    }

    /// Notes that a group's latest write is durable.
    package func persisted(_ mark: PersistMark, in group: LocalGroup) {
        take(group.replica.persisted(mark), for: group)
    }

    /// Schedules a whole turn, or ends a short one. While the core `isBetweenTurns`, the host must
    /// send the posted messages after its last input.
    private func take(_ turn: TurnLength, for group: LocalGroup) {
        guard turn == .short, !group.isDirty, !isStopped else { return markDirty(group) }
        group.replica.endShortTurn { host.post($0, of: group.id) }
    }

    /// Processes what another reactor has passed.
    package func process(_ outbox: Outbox) {
        if let (clients, reactor) = outbox.withdrawal {
            dropWaitingWrites(of: clients, at: reactor)
        }
        for (group, message, now) in outbox.messages { receive(message, for: group, at: now) }
        for request in outbox.requests { submit(request) }
        for (target, reply) in outbox.replies {
            switch reply {
            case .result(let result): send(result, to: target)
            case .route(let route): send(route, to: target)
            }
        }
        if outbox.hasNewLeader { foundLeader() }
    }

    // MARK: Work for the next turn

    package func markDirty(_ group: LocalGroup) {
        guard !group.isDirty else { return }
        group.isDirty = true
        dirtyGroups.append(group)
        scheduleTurn()
    }

    /// Queues a connection that may have requests to read or start. `isBusy` means that it already
    /// has requests in progress.
    package func serveLater(_ connection: any TurnTaker, isBusy: Bool) {
        turnOrder.add(connection, isBusy: isBusy)
        scheduleTurn()
    }

    /// Writes the connection's replies when the turn ends.
    package func flushAtEnd(_ connection: any ReplySender) {
        unflushed.append(connection)
        scheduleTurn()
    }

    /// Gives a link turns of its own, in which it encodes large appends.
    package func pace(_ link: any TurnTaker) {
        if !pacedLinks.contains(where: { $0 === link }) { pacedLinks.append(link) }
    }

    /// Lets the requests that wait for a leader try again.
    package func foundLeader() {
        view.clients.hasNewLeader = true
        scheduleTurn()
    }
}

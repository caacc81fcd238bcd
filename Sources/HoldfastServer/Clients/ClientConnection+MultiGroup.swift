// Serves requests that span several groups: `Join` splits them into parts, and joins the replies.
//
// As a node of Redis Cluster does, the cluster port refuses keys of several slots, and DBSIZE and
// SCAN cover only the groups that this node leads. The standalone port serves all groups.
//
// Such a request starts only when all earlier ones are answered. So it is always at the front of
// the connection's pipeline, and a connection needs only one `Join`.

import Bytes
import ClusterConfig
import Commands
import HoldfastWire
import Keyspace
import RaftCore
import Routing
import StateMachine
import Transport

extension ClientConnection {
    func start(_ operation: MultiGroupOperation, _ frame: RequestFrame) {
        let directory = reactor.node.board.directory
        let led = directory.groups(ledBy: reactor.node.id)
        var served = port == .cluster && database == 0 ? led : Array(directory.entries.indices)
        // For DBSIZE, each other leader counts all groups that it leads.
        var counters: [NodeID] = []
        do throws(ErrorReply) {
            if case .users(.command(let command)) = operation { try check(command) }
            if case .count = operation, port == .standalone {
                guard directory.groups(ledBy: nil).isEmpty else {
                    throw ErrorReply("UNAVAILABLE a shard group has no leader; try again")
                }
                counters = Set(directory.entries.compactMap(\.leader)).filter {
                    $0 != reactor.node.id
                }
                served = led + counters.map { _ in 0 }
            }
            let groups = Join.Groups(
                count: directory.entries.count,
                served: served,
                allowsManySlots: port == .standalone,
                cluster: reactor.node.configuration.cluster.low,
                scope: scope
            )
            var join = try Join(operation, frame, in: groups, now: WallClock.now())
            if let reply = join.reply { return answerFront(reply) }
            join.parts = join.parts.map { withRequester($0, frame) }
            self.join = join
            let localCount = join.parts.count - counters.count
            let sequence = pipeline.front
            waitingParts = 0..<localCount
            submitWaitingParts()
            for (index, leader) in counters.enumerated() {
                follow(.forward(leader), for: target(of: sequence, part: localCount + index))
            }
        } catch {
            answerFront(RESPValue(error))
        }
    }

    /// Submits some of the parts. A request can have one for each slot, too many for one turn.
    func submitWaitingParts() {
        let some = waitingParts.prefix(Limits.partsPerStep)
        waitingParts.removeFirst(some.count)
        let sequence = pipeline.front
        for index in some { submit(target(of: sequence, part: index)) }
    }

    private func check(_ command: UserCommand) throws(ErrorReply) {
        if case .add = command, !reactor.node.encryption.login.hasKeys {
            throw ErrorReply(
                "ERR users need keys, by which nodes recognize each other: name a keys file in the "
                    + "configuration"
            )
        }
        // If group 0 is below the level, a member of an older release could not parse the request
        // as the leader. Otherwise the leader decides: this node may be behind.
        let (level, group) = (Command.user(command).level, reactor.node.board.snapshot()[0])
        let levels = group.membership.members.compactMap {
            reactor.node.admissions.level(of: $0.id)
        }
        if group.level < level, levels.contains(where: { $0 < level }) {
            throw .oldLevel(needing: level)
        }
    }

    /// Records the reply to one part, and answers the client after the last.
    func complete(part index: Int, with reply: RESPValue) {
        // Changed in place: a copy of the join would copy all replies for each part.
        let count = join?.parts.count ?? 0
        join?.record(reply, ofPart: index)
        countMemory()
        if join?.parts.count == count + 1 {
            pipeline.running(pipeline.front)?.tick = reactor.ticks
            // Not submitted here: a part that fails at once would recurse for each of the rest.
            waitingParts = waitingParts.lowerBound..<count + 1
            return serveLater()
        }
        guard join?.isComplete == true, let join = join.take() else { return }
        guard join.isLong else { return answerFront(join.reply ?? .null) }
        Background.run(on: reactor.loop, { join.reply ?? .null }, then: answerFront)
    }
}

// Serves the commands that address Raft groups instead of keys:
//
//     session policies                   all groups: each stores its own copy
//     cluster level (feature version)    all groups: each stores its own copy
//     events                             all groups: each has its own event log
//     users                              group 0
//
// Each group gets one part of the request, and `Join` combines the replies. If another node leads a
// group, its part is forwarded, even on the cluster port: there is no key for a MOVED reply.

import Bytes
import ClusterConfig
import Commands
import HoldfastWire
import NIOCore
import RaftCore
import Replica
import StateMachine
import Transport

extension ClientConnection {
    /// Sends a policy command to all groups. A new policy gets one revision for all of them.
    func start(_ command: PolicyCommand, _ frame: RequestFrame) {
        var command = command
        var arguments = (0..<frame.count).map { frame.bytes($0) }
        if case .set(var policy) = command, policy.revision == 0 {
            // The request has no revision yet. Use the time, so that the later of two changes wins,
            // as far as the clocks of the nodes agree.
            policy.revision = WallClock.now().millisecondsSince1970
            command = .set(policy)
            arguments += [Array("REVISION".utf8), Array("\(policy.revision)".utf8)]
        }
        let kind: Join.Kind = if case .list = command { .policies } else { .done }
        beginAll(kind) { _ in (command.action, arguments) }
    }

    /// Reads up to `count` events after `cursor` from each group.
    func start(_ cursor: EventCursor, count: Int, includesAdminEvents: Bool) {
        beginAll(.events) { group in
            let position = cursor.position(
                of: group,
                groupCount: groupCount,
                cluster: reactor.node.configuration.cluster.low
            )
            // Only group 0 has administrative events. A leader of the first release has none and
            // refuses the request; then the client asks for session events only.
            let includesAdminEvents = includesAdminEvents && group == 0
            let arguments =
                (includesAdminEvents ? ["HOLDFAST", "EVENTS"] : ["SESSION", "EVENTS", "*"])
                + ["AFTER", position.text, "COUNT", "\(count)"]
            let action = EventsAction(
                position: position,
                count: count,
                includesAdminEvents: includesAdminEvents
            )
            return (.read(.events(action)), arguments.map { Array($0.utf8) })
        }
    }

    func startRaisingLevel(to level: ClusterLevel) {
        let arguments = ["HOLDFAST", "UPGRADE", "FINALIZE", "LEVEL", "\(level)"].map {
            Array($0.utf8)
        }
        beginAll(.done) { _ in (RequestReader.action(raisingLevelTo: level), arguments) }
    }

    /// Sends a request about users to the first group, which stores them.
    func start(_ request: UsersRequest, _ frame: RequestFrame) {
        if case .command(.add) = request, !reactor.node.encryption.login.hasKeys {
            return fail(
                "ERR users need keys, by which nodes recognize each other: name a keys file in the "
                    + "configuration"
            )
        }
        if case .command(let command) = request, isAboveAMember(Command.user(command).level) {
            return fail(Reactor.oldLevelError(needing: Command.user(command).level))
        }
        let arguments = (0..<frame.count).map { frame.bytes($0) }
        beginAll(.single, groups: 0..<1) { _ in (request.action, arguments) }
    }

    /// Whether group 0 is below the level, and has a member of an older release, which could not
    /// parse the request as the leader. Otherwise the leader decides: this node may be behind.
    private func isAboveAMember(_ level: ClusterLevel) -> Bool {
        let group = reactor.node.board.snapshot()[0]
        return group.level < level
            && group.membership.members.contains {
                (reactor.node.admissions.level(of: $0.id) ?? level) < level
            }
    }

    /// Sends each group its part. A `SLOT` argument identifies the group if the part is forwarded.
    private func beginAll(
        _ kind: Join.Kind,
        groups: Range<Int>? = nil,
        _ makeRequest: (Int) -> (Action, [[UInt8]])
    ) {
        begin(
            kind,
            (groups ?? 0..<groupCount).map { group in
                let slot = HashSlot.range(ofGroup: group, groupCount: groupCount).lowerBound
                let (action, arguments) = makeRequest(group)
                let withSlot = arguments + [Array("SLOT".utf8), Array("\(slot)".utf8)]
                return withRequester(
                    Part(slot: slot, action: action, frame: RequestFrame(arguments: withSlot))
                )
            }
        )
    }

    /// Answers the client with the combined reply; `nil` if a part had an unexpected form.
    func finish(_ reply: RESPValue?) {
        guard let reply else {
            return fail(
                "ERR a node with another version sent an unexpected reply; upgrade all nodes"
            )
        }
        writer.value(reply)
        finishFront()
    }
}

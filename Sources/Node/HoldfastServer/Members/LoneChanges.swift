// Keeps a change of members in the audit trail if it is made in some groups only. The operator's
// tool sends each change to all groups, and only group 0 records it, so that it appears once. A
// change that group 0 does not get becomes an event that names its group.

import NIOCore
import RaftCore
import StateMachine

extension Reactor {
    /// Reports a change that has begun, unless group 0 has it too, now or soon.
    func reportIfAlone(_ request: ChangeRequest) {
        let node = node
        let isInFirstGroup: @Sendable () -> Bool = {
            node.board.snapshot()[0].membership.reflects(request.change)
        }
        guard let event = request.event, request.group.rawValue != 0, !isInFirstGroup() else {
            return
        }
        loop.scheduleTask(in: Limits.loneChangeDelay) {
            guard !isInFirstGroup() else { return }
            let reason = Array("only in group \(request.group.rawValue): ".utf8) + event.reason
            let requester = Requester(user: event.actor, address: event.ip)
            node.reports.add(
                SessionEvent(event.kind, of: event.subject, reason: reason[...], by: requester)
            )
        }
    }
}

extension Membership {
    /// Returns whether the change was made to these members, or is in progress.
    func reflects(_ change: MembershipChange) -> Bool {
        switch change {
        case .add(let id, let contact, let promotion):
            guard let member = self[id], member.contact == contact else { return false }
            guard case .whenCaughtUp(let replaced) = promotion else { return true }
            guard member.role != .learner else { return false }
            return replaced.map { member.replaces == $0 || reflects(.remove($0)) } ?? true
        case .promote(let id): return self[id].map { $0.role != .learner } ?? false
        case .remove(let id): return self[id].map { $0.role == .outgoing } ?? (id <= highestID)
        case .place(let wanted): return voters == wanted.voters
        }
    }
}

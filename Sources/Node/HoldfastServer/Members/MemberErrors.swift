// Builds the error replies for refused membership changes. Each has an error code for programs,
// followed by the reason and advice for the operator.

import ClusterConfig
import RaftCore

enum MemberErrors {
    static func text(
        _ refusal: MembershipRefusal,
        _ group: GroupID,
        _ address: (NodeID) -> NodeConfiguration?
    ) -> String {
        let group = "group \(group.rawValue)"
        switch refusal {
        case .notLeader(let leader?):
            let location = address(leader).map { " at \($0.host):\($0.clusterPort)" } ?? ""
            return "NOTLEADER node \(leader.rawValue)\(location) leads \(group); ask it"
        case .notLeader(nil):
            return "NOTLEADER \(group) has no leader now; try again in a second"
        case .inProgress:
            return "INPROGRESS \(group) has another change in progress, or its leadership is "
                + "changing; try again in a second"
        case .idUsed(let highest):
            return "IDUSED ids are never used again; give the node one above "
                + "\(highest.rawValue), the highest that \(group) has seen"
        case .unknownMember(let id):
            return "UNKNOWNMEMBER node \(id.rawValue) is not a member of \(group) to which this "
                + "change applies; see HOLDFAST MEMBERS LIST"
        case .alreadyVoter(let id):
            return "ALREADYVOTER node \(id.rawValue) votes in \(group) already; there is nothing "
                + "to do"
        case .notCaughtUp(let entries):
            return "NOTCAUGHTUP the learner cannot be reached, or still lacks entries of \(group) "
                + "(\(entries)); try again when it has them"
        case .lastVoter:
            return "LASTVOTER \(group) would be left without a voter; add another node first"
        case .wouldLoseQuorum:
            return "NOQUORUM too few of the remaining voters of \(group) can be reached for a "
                + "majority; start those that are down, or remove them first"
        case .tooLarge:
            return "TOOLARGE \(group) has the maximum number of members, or the contact is longer "
                + "than \(RaftCore.Limits.contactBytesMax) bytes"
        }
    }
}

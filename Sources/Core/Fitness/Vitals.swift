// What a node sends to its peers about its health, several times a second.

package import RaftCore

/// Why a node is unfit. An earlier cause can also look like a later one, and so takes precedence.
package enum Ailment: UInt8, CaseIterable, Sendable {
    case stalls = 1
    case slowDisk, network, unsteady

    /// The word in INFO, JSON and metrics.
    package var name: String {
        switch self {
        case .stalls: "stalls"
        case .slowDisk: "slow-disk"
        case .network: "network"
        case .unsteady: "unsteady"
        }
    }

    package var text: String {
        switch self {
        case .stalls: "its process stalls: check its processor quota, its host and its swap"
        case .slowDisk: "its disk is much slower than those of the other nodes"
        case .network: "its network loses packets: check its link, firewall and MTU"
        case .unsteady: "it has crashed or fallen silent repeatedly: read its log"
        }
    }
}

/// How suitable a node is as a leader. The least is the best.
package enum Standing: Comparable, Sendable {
    case fit
    /// By its configuration, or because its clock is wrong.
    case lastResort
    /// One peer would not reach it well.
    case badLink
    /// It was unfit, and shows no symptom now.
    case onProbation
    case unfit
    /// Or it cannot store its data for another reason.
    case lowOnSpace
    case stopping
}

package struct Vitals: Hashable, Sendable {
    /// Differs after each start.
    package var process: UInt64 = 0
    package var standing = Standing.fit
    /// It stays for the whole probation.
    package var ailment: Ailment?
    /// Whether the ailment has shown in the last seconds.
    package var hasSymptom = false
    /// Whether the node has more to send to a peer than their link carries.
    package var fillsLink = false
    /// For how much of a recent second the process did not run.
    package var stalledMilliseconds = 0
    /// How long recent writes to the log took, or the current one has taken.
    package var diskMilliseconds = 0
    /// The same for the latest write, so that no election waits for a disk that has recovered.
    package var writeMilliseconds = 0
    /// The peers that send no vitals to this node, or to which it loses packets.
    package var complaints: [NodeID] = []
    /// Those, and the peers to which it loses at least a few packets.
    package var doubts: [NodeID] = []
    /// The peers that this node has seen fail repeatedly.
    package var suspects: [NodeID] = []
    /// Those of them that have failed in the last seconds.
    package var recentSuspects: [NodeID] = []

    package static let millisecondsMax = 60_000

    package init() {}

    var symptom: Ailment? { hasSymptom ? ailment : nil }
}

// Writes memberships in one line: `1 2 -3 +4 ~5 ^6/2` is voters 1 and 2, 3 outgoing, 4 incoming,
// the learner 5, and 6, which joins to replace 2; `_7` is demoted. Also contains the groups,
// messages and waits that the tests of memberships, snapshots and leases share.

import RaftCore
import TestKit

extension Membership {
    init(_ words: String, highest: UInt64? = nil, placedAt leader: UInt64? = nil) {
        let members = words.split(separator: " ").map { RaftCore.Member(words: $0) }
        self.init(
            members: members,
            highestID: highest.map { NodeID($0) },
            placedLeader: leader.map { NodeID($0) }
        )
    }

    var words: String { members.map(\.words).joined(separator: " ") }
}

extension RaftCore.Member {
    private static let signs: [(sign: Character, role: MemberRole)] = [
        ("~", .learner), ("^", .joining), ("+", .incoming), ("-", .outgoing), ("_", .demoted),
    ]

    fileprivate init(words: Substring) {
        let role = Self.signs.first { $0.sign == words.first }?.role
        let parts = words.drop { !$0.isNumber }.split(separator: "/").map { UInt64($0) ?? 0 }
        self.init(
            id: NodeID(parts[0]),
            role: role ?? .voter,
            replaces: parts.count > 1 ? NodeID(parts[1]) : nil
        )
    }

    fileprivate var words: String {
        let sign = Self.signs.first { $0.role == role }.map { String($0.sign) } ?? ""
        return sign + "\(id.rawValue)" + (replaces.map { "/\($0.rawValue)" } ?? "")
    }
}

func members(_ term: UInt64, _ index: UInt64, _ words: String) -> Entry {
    Entry(
        term: Term(term),
        index: LogIndex(index),
        content: .membership(Membership(words))
    )
}

func mark(_ term: UInt64, _ index: UInt64, _ words: String = "1 2 3") -> SnapshotMark {
    SnapshotMark(position: position(term, index), membership: Membership(words))
}

/// Returns a snapshot chunk of zeros, sent to node 2.
func chunk(
    from: UInt64 = 1,
    term: UInt64,
    _ mark: SnapshotMark,
    offset: UInt64,
    count: Int = 10,
    isLast: Bool = false
) -> Message {
    let body = SnapshotChunk(
        mark: mark,
        offset: offset,
        bytes: [UInt8](repeating: 0, count: count)[...],
        isLast: isLast
    )
    return message(from: from, to: 2, term: term, .snapshotChunk(body))
}

extension Message {
    var isHeartbeat: Bool {
        if case .heartbeat = body { true } else { false }
    }

    var snapshotChunk: SnapshotChunk? {
        if case .snapshotChunk(let chunk) = body { chunk } else { nil }
    }

    var snapshotResponse: SnapshotResponse? {
        if case .snapshotResponse(let response) = body { response } else { nil }
    }
}

extension Cluster {
    /// Creates a group of nodes 1 to `size` whose logs all contain exactly these entries. The
    /// initial voters are 1 to `voters`.
    init(size: Int, voters: Int, entries: [Entry]) {
        self.init(size: voters, outsiders: size - voters)
        for index in members.indices {
            members[index].isUp = false
            members[index].disk.hardState = HardState(term: entries.last?.term ?? .zero)
            members[index].disk.entries = entries
            restart(members[index].node.id)
        }
    }

    /// Creates a group in which node 4 is about to replace node 3: the leader, 1, has just appended
    /// the joint entry, and no other node has received it.
    static func inJointPhase(adjust: (inout RaftConfiguration) -> Void = { _ in }) -> Cluster {
        var cluster = Cluster(size: 3, outsiders: 1, adjust: adjust)
        cluster.pass(nanoseconds: cluster[1].configuration.votesWithheldFor)
        cluster.campaign(NodeID(1))
        cluster.step(
            NodeID(1),
            .changeMembership(
                .add(
                    NodeID(4),
                    contact: [],
                    promotion: .whenCaughtUp(replacing: NodeID(3))
                ),
                ChangeToken(rawValue: 1)
            )
        )
        cluster.propose(1, at: NodeID(1))
        var budget = 1_000
        while !cluster[1].membership.isJoint, budget > 0 {
            budget -= 1
            for member in cluster.members { cluster.sync(member.node.id) }
            if !cluster.network.isEmpty { cluster.deliver(at: 0) }
        }
        return cluster
    }

    /// Advances all clocks.
    mutating func pass(nanoseconds: UInt64) {
        for index in members.indices {
            members[index].clock = members[index].clock.advanced(by: nanoseconds)
        }
    }

    mutating func add(
        _ id: UInt64,
        _ promotion: MembershipChange.Promotion = .onRequest,
        at leader: UInt64 = 1
    ) {
        change(.add(NodeID(id), contact: [], promotion: promotion), at: NodeID(leader))
    }

    /// All committed memberships, oldest first.
    var committedMemberships: [String] {
        committed.compactMap { entry in
            if case .membership(let membership) = entry.content { membership.words } else { nil }
        }
    }

    /// The refusal of the latest membership change.
    var lastRefusal: MembershipRefusal? {
        if case .refused(let refusal) = changes.last { refusal } else { nil }
    }

    /// Delivers all messages except appends, and the responses to them, until there are none left.
    mutating func settleWithoutAppends() {
        var budget = 1_000
        while !network.isEmpty, budget > 0 {
            budget -= 1
            if network[0].appendRequest == nil { deliver(at: 0) } else { network.removeFirst() }
        }
    }

    /// Proposes and commits this many entries.
    mutating func commit(_ count: Int, at leader: UInt64 = 1) {
        for number in 0..<count {
            propose(UInt8(truncatingIfNeeded: number), at: NodeID(leader))
            settle()
        }
    }

    /// Makes a node create and store a snapshot.
    mutating func snapshot(_ id: UInt64) {
        cut(NodeID(id))
        while !members[index(of: NodeID(id))].work.isEmpty { work(NodeID(id)) }
    }
}

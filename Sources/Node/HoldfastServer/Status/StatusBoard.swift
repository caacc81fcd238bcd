// Shares the state of this node's groups between threads. Each reactor (event loop) publishes the
// groups that it runs, several times a second and at each change of leadership. Readers, such as
// INFO and CLUSTER, get a copy that may be slightly out of date.

import Bytes
import Keyspace
import NIOConcurrencyHelpers
import NodeBasics
import PeerWire
import RaftCore
import Routing
import StateMachine

/// This node's replica of one group. For where a group is and who leads it, ask `GroupDirectory`.
struct GroupStatus: Sendable {
    var role = Role.follower
    var term = Term.zero
    var leader: NodeID?
    var commit = LogIndex.zero
    var applied = LogIndex.zero
    var last = LogPosition.origin
    var level = ClusterLevel.first
    /// See `Replica.secondsAhead`.
    var secondsAhead = 0
    /// Whether this node has lost a part of the log and fetches it from the others.
    var isRepairing = false
    /// The newest membership of the log.
    var membership = Membership.none
    /// Whether the group is placed on other nodes. Leader, term and level are then from notices.
    var isAbsent = false
    /// See `RaftNode.settledAt`.
    var settledAt: LogPosition?
    /// The progress of each member; empty unless this node leads.
    var progress: [MemberProgress] = []
    var values = 0
    /// By application and database.
    var usage = Usage.zero
    var expiringKeys = [Int](repeating: 0, count: Database.selectable)
    /// See `StateMachine.lastBackupDate`.
    var lastBackup: UInt64 = 0
    /// See `NodeReport.imports`.
    var imports: [Int] = []
    /// With the session keys.
    var sessions = 0
    var sessionKeys = 0
    var marks = 0
    var memoryBytes = 0
    /// The part of `memoryBytes` that is the content of records.
    var datasetBytes = 0
    /// See `StateMachine.memoryParts`.
    var memoryParts = StateMachine.memoryPartNames.map { _ in 0 }
    var trimmedCount = 0
    var droppedUseCount = 0
    /// The counts of `eventKinds` since the group was created; the same on every node.
    var events = [UInt64](repeating: 0, count: eventKinds.count)

    static let eventKinds = [
        "created", "revoked", "evicted", "expired", "rotated", "revival-prevented",
        "moved", "two-places", "new-device", "forgotten",
    ]

    var roleText: String { isAbsent ? "absent" : "\(role)" }

    /// Keeps the higher of each count: this node's replica may be behind, or was dropped.
    fileprivate mutating func merge(events other: [UInt64]) {
        for (index, count) in zip(events.indices, other) {
            events[index] = max(events[index], count)
        }
    }
}

extension StateMachine {
    /// In the order of `GroupStatus.eventKinds`.
    var eventCounts: [UInt64] {
        let (all, keys) = (counters, keyspace.sessionKeys)
        return [
            all.created, all.revoked, all.evicted, all.sessionsExpired, all.rotated,
            keys.preventedCount,
            signals.moved, signals.twoPlaces, signals.newDevices, signals.forgotten,
        ]
    }
}

struct MemberProgress: Sendable {
    var id: NodeID
    /// The last entry that is durable on the member.
    var match: LogIndex
    /// Whether it would keep up as a voter, as far as its leader can tell.
    var isCaughtUp: Bool
    /// Bytes of a snapshot that the member has received, while one is being sent.
    var snapshotBytes: UInt64?
}

/// The status of each group, the counts of client connections, and whether the disk is stalled.
final class StatusBoard: Sendable {
    private let groups: NIOLockedValueBox<[GroupStatus]>
    private let places: NIOLockedValueBox<GroupDirectory>
    private let counts = NIOLockedValueBox(Counts())

    struct Counts: Sendable {
        /// Client connections that are open now.
        var clients = 0
        /// Client connections accepted and refused since startup.
        var accepted = 0
        var refused = 0
        var httpConnections = 0
        var isDiskStalled = false
        var isStopping = false
    }

    init(_ directory: GroupDirectory) {
        groups = NIOLockedValueBox(directory.entries.map { _ in GroupStatus() })
        places = NIOLockedValueBox(directory)
    }

    var directory: GroupDirectory { places.withLockedValue { $0 } }

    /// Publishes a replica's status, and returns the updated directory.
    func update(_ group: GroupID, _ status: GroupStatus) -> GroupDirectory {
        groups.withLockedValue { groups in
            var status = status
            let before = groups[Int(group.rawValue)]
            if groups[0].membership.isPlaced { status.merge(events: before.events) }
            if status.isAbsent { status.level = before.level }
            groups[Int(group.rawValue)] = status
        }
        let members = status.membership.members.map(\.id)
        return places.withLockedValue { directory in
            directory.update(
                group,
                members: members,
                leader: status.leader,
                at: MonotonicClock.now()
            )
            return directory
        }
    }

    /// Whether groups are on chosen nodes. Group 0 is placed first, and every node has it.
    var isPlaced: Bool { groups.withLockedValue { $0[0].membership.isPlaced } }

    /// Returns the placed groups that this node leads, for a notice to `peer`.
    func leads(for peer: NodeID) -> [Notice.Lead] {
        snapshot().enumerated().compactMap { number, group in
            guard group.role == .leader, group.membership.isPlaced else { return nil }
            return Notice.Lead(
                group: GroupID(UInt16(number)),
                term: group.term,
                level: group.level,
                excludedAt: group.membership[peer] == nil ? group.settledAt : nil,
                events: group.events
            )
        }
    }

    /// Records all placed groups that a peer leads. Returns whether a hint has changed.
    func record(_ leads: [Notice.Lead], of peer: NodeID) -> Bool {
        groups.withLockedValue { groups in
            for lead in leads {
                let index = Int(lead.group.rawValue)
                groups[index].merge(events: lead.events)
                if groups[index].isAbsent { groups[index].level = lead.level }
            }
        }
        let terms = Dictionary(leads.map { ($0.group, $0.term) }, uniquingKeysWith: max)
        return places.withLockedValue { $0.hint(peer, leads: terms) }
    }

    /// Bytes that the sessions and values of all groups use.
    var memoryBytes: Int { groups.withLockedValue { $0.reduce(0) { $0 + $1.memoryBytes } } }

    var memoryParts: [(name: String, bytes: Int)] {
        let groups = snapshot()
        return StateMachine.memoryPartNames.enumerated().map { index, name in
            (name, groups.reduce(0) { $0 + $1.memoryParts[index] })
        }
    }

    var trimmedCount: Int { snapshot().reduce(0) { $0 + $1.trimmedCount } }

    /// Returns a copy of each group's status, by group number.
    func snapshot() -> [GroupStatus] { groups.withLockedValue { $0 } }

    var clientCounts: Counts { counts.withLockedValue { $0 } }

    /// The connections of the HTTP port, which share the open files with clients.
    var httpConnections: Int {
        get { counts.withLockedValue { $0.httpConnections } }
        set { counts.withLockedValue { $0.httpConnections = newValue } }
    }

    /// Whether one write to the disk has taken too long.
    var isDiskStalled: Bool {
        get { counts.withLockedValue { $0.isDiskStalled } }
        set { counts.withLockedValue { $0.isDiskStalled = newValue } }
    }

    /// Whether the node was asked to stop. It may still serve, for `timing.drain`.
    var isStopping: Bool {
        get { counts.withLockedValue { $0.isStopping } }
        set { counts.withLockedValue { $0.isStopping = newValue } }
    }

    /// Counts a client's connection. Returns `false` if `limit` are open already.
    func open(limit: Int) -> Bool {
        counts.withLockedValue { counts in
            guard counts.clients < limit else { return false }
            counts.clients += 1
            counts.accepted += 1
            return true
        }
    }

    /// Counts a connection that was refused because of the client limit.
    func refuse() { counts.withLockedValue { $0.refused += 1 } }

    /// Notes that a counted connection has closed.
    func close() { counts.withLockedValue { $0.clients -= 1 } }
}

// Describes the work that a replica asks its driver to do after a turn.
//
// The driver is the code that does the I/O: the server or the simulator. A turn is one batch of
// inputs, ended by `Replica.endTurn`.

package import Bytes
package import Keyspace
package import RaftCore
package import StateMachine

/// The reason why the node must stop at once: if it continued, replicas could diverge.
package enum StopReason: Hashable, Sendable {
    case violation(Violation)
    /// A committed entry cannot be decoded by this build.
    case undecodableEntry(GroupID, LogPosition)
    /// The group is at a higher level than this build supports.
    case newerLevel(GroupID, ClusterLevel, supported: ClusterLevel)
    /// After this entry, the state differed from that of a majority of the group.
    case diverged(GroupID, LogIndex)
    /// Memory is corrupted: a record has changed although no command wrote to it.
    case memoryCorrupted(GroupID)
}

extension StopReason: CustomStringConvertible {
    package var description: String {
        switch self {
        case .violation(.committedEntryReplaced(let position)):
            "a leader tries to replace entry \(position.index.rawValue) of term "
                + "\(position.term.rawValue), which is committed here: a node of this cluster has "
                + "lost data that it had stored. Find that node before you start this one again."
        case .violation(.secondLeader(let node, let term)):
            "node \(node.rawValue) also claims to lead term \(term.rawValue): a node has voted "
                + "twice, probably after it lost its disk. Find it before you start this one again."
        case .undecodableEntry(let group, let position):
            "this version cannot read entry \(position.index.rawValue) of group "
                + "\(group.rawValue). Start the version of holdfastd that wrote it. If that is "
                + "this one, follow docs/operations/fatal-entry.md"
        case .newerLevel(let group, let level, let supported):
            "group \(group.rawValue) is at level \(level), and this version only supports levels "
                + "up to \(supported). Start the version of holdfastd that the other nodes run. "
                + "This node's data is unchanged."
        case .diverged(let group, let index):
            "the state of group \(group.rawValue) after entry \(index.rawValue) differs from the "
                + "majority's: this node's memory or disk corrupted it. Test the memory. A restart "
                + "rebuilds the state; if the node stops again, replace it."
        case .memoryCorrupted(let group):
            "the state of group \(group.rawValue) in memory has changed without a write. Test the "
                + "memory. A restart rebuilds the state; if the node stops again, replace it."
        }
    }
}

/// A request to snapshot the state machine as of `mark`. `machine` shares memory with the live
/// state machine (copy-on-write), so release it promptly.
package struct SnapshotCapture: Sendable {
    package var mark: SnapshotMark
    package var machine: StateMachine
}

/// The effects of one turn of one replica. The driver reuses one value.
package struct ReplicaEffects: Sendable {
    package var send: [Message] = []
    /// The batch to write to disk. Call `persisted` when it is durable.
    package var persist: PersistBatch?
    package var answers: [(token: RequestToken, answer: Answer)] = []
    /// The leader's time, if a follower has answered reads. Their replies must use it as the clock.
    package var leaderTime: MachineTime?
    /// Messages for this node's subscribers.
    package var publications: [Publication] = []
    /// Whether a snapshot has replaced entries, so that their messages are lost.
    package var hasSkippedEntries = false
    /// At most one command to run on another thread. Call `finished` with it afterwards. Each turn
    /// would copy an optional of this size, even an empty one.
    package var longCommands: [LongCommand] = []
    /// The databases whose imports this leader ends, because their marks have no room.
    package var endedImports: [UInt8] = []
    package var leadership: Leadership?
    /// Answers to `changeMembership`.
    package var changes: [(token: ChangeToken, answer: ChangeAnswer)] = []
    /// The newest membership in the log, committed or not, if it changed.
    package var membership: Membership?
    /// A snapshot to create. Call `snapshotStored` when it is durable, or `snapshotAbandoned`. One
    /// at a time.
    package var snapshotsToWrite: [SnapshotCapture] = []
    /// Chunks to read from this node's snapshot. Call `fetched` with each.
    package var fetch: [SnapshotFetch] = []
    /// Chunks of a leader's snapshot to store in order. Call `chunkStored` after each. After the
    /// last, call `snapshotReceived` with the decoded state as soon as the snapshot is durable, or
    /// `snapshotDamaged`.
    package var chunks: [SnapshotChunk] = []
    /// A checkpoint at which replicas disagree and no digest has a majority. The driver should warn
    /// the operator to start all nodes that are down before replacing any node.
    package var dispute: LogIndex?
    /// A loss of entries that this replica had acknowledged. The replica does not vote until it has
    /// recovered them.
    package var loss: Loss?
    /// Whether work remains. If so, call `endTurn` again soon, even without new inputs.
    package var isUnfinished = false
    /// The node to which all requests are redirected until the next input.
    package var redirect: NodeID?
    /// The reason to stop the node at once. Then there are no other effects.
    package var stop: StopReason?

    package init() {}

    mutating func answer(_ token: RequestToken, _ answer: Answer) {
        answers.append((token, answer))
    }

    package mutating func removeAll() {
        send.clear()
        persist = nil
        answers.clear()
        leaderTime = nil
        publications.clear()
        hasSkippedEntries = false
        longCommands.clear()
        endedImports.clear()
        leadership = nil
        changes.clear()
        membership = nil
        snapshotsToWrite.clear()
        fetch.clear()
        chunks.clear()
        dispute = nil
        loss = nil
        redirect = nil
        isUnfinished = false
        stop = nil
    }
}

/// The configuration of a replica. Times are in ticks.
package struct Tuning: Sendable {
    /// How long a request waits for a leader.
    package var parkingTicks: Int
    /// How long a proposed write waits for its commit before the client is informed that the
    /// outcome is unknown. Also how long a read waits for its barrier.
    package var pendingTicks: Int
    /// The number of entries, or bytes, applied since the last snapshot that triggers the next.
    /// `SnapshotPolicy` raises both thresholds for a large state. Each group keeps these entries in
    /// memory until then.
    package var snapshotEntries = 100_000
    package var snapshotBytes = 16 * 1024 * 1024
    /// Digests are compared after each entry whose index is a multiple of this. The same on all
    /// nodes; at least 2, because otherwise each comparison would cause the next one.
    package var fingerprintEntries = 4_096
    /// Maximum commands applied per turn, rounded up to a whole entry. Keeps a node from delaying
    /// heartbeats while it catches up, for example after a slow write.
    package var appliedPerTurnMax = 4_096
    /// After so many `Steps` a turn applies no further command: about 5 ms.
    package var stepsPerTurnMax = 12 * 1024 * 1024
    /// A command of more steps becomes a `LongCommand`; `nil` for a driver without threads.
    package var stepsPerCommandMax: Int?
    /// Maximum committed but unapplied entries before a leader refuses writes.
    package var applyLagMax = 65_536
    /// The period of the batches of uses: by default a second.
    package var useBatchTicks = 20
    /// The number of groups that share the node's memory.
    package var groupCount = 1
    /// If the monotonic clock moves so far between two turns, a leader no longer trusts it.
    package var gapMilliseconds = HostClocks.tolerance

    package init(parkingTicks: Int, pendingTicks: Int) {
        self.parkingTicks = parkingTicks
        self.pendingTicks = pendingTicks
    }
}

// One simulated node: what survives its process (disk, clocks), and the process itself. The process
// passes its inputs to the server's core, runs a turn, and executes the effects. All of these are
// steps, and the process may be paused or crash between any two of them.

import Bytes
import Keyspace
import NIOCore
import NodeCore
import PeerWire
import RaftCore
import Replica
import StateMachine

/// An input of a process.
enum NodeInput {
    case tick
    case frame(Frame, from: NodeID)
    case request(ClientRequest)
    case persisted(PersistMark)
    case snapshotStored(SnapshotMark)
    case snapshotAbandoned
    case snapshotReceived(SnapshotMark, StateMachine)
    case snapshotLoaded(SnapshotMark, StateMachine)
    case chunkStored(LogPosition, through: UInt64)
    case snapshotDamaged(LogPosition)
    case fetched(SnapshotFetch, FetchedChunk)
    case lostContact(NodeID)
    case peerDied(NodeID)
    case transfer(NodeID)
    case change(MembershipChange, ChangeToken)
    case raiseLevel(ClusterLevel)
    /// A leader's notice that it was settled at this position without the node.
    case excluded(LogPosition)
    /// Triggers another turn to finish work left over from the last turn.
    case continueWork
}

/// One step of a process.
enum Step {
    case input(NodeInput)
    case beginTurn
    case endTurn
    case persist(PersistBatch)
    case send(Message)
    case flush
    case answer(RequestToken, Answer)
    /// The state machine has been read; the reply can be sent if the lease is still valid.
    case reply(ClientRequest, NodeReply, validUntil: Instant?)
    case changed(ChangeToken, ChangeAnswer)
    /// Starts writing a snapshot of the state machine.
    case cut(SnapshotCapture)
    case fetch(SnapshotFetch)
    case storeChunk(SnapshotChunk)
}

/// The volatile part of a node. It works in turns: a turn is one iteration of its event loop.
final class Process: SimulatedReactor {
    private unowned let simulator: Simulator
    private unowned let node: SimNode
    private(set) lazy var group = core[Simulator.group]
    var neighbors = Neighbors()
    /// The messages and the other effects that are no steps yet.
    var posted: [Message] = []
    var effects = ReplicaEffects()
    var inbox: [NodeInput] = []
    /// The steps of the current turn; the next one is at `position`.
    var steps: [Step] = []
    var position = 0
    var isTurnScheduled = false
    /// Whether the process is stalled in the middle of a turn.
    var isStalled = false
    /// The index of the step at which the process last stalled, so that it stalls there only once.
    var stalledAt = -1
    /// The last index whose state was checked.
    var applied = LogIndex.zero
    /// The Raft node at the start of the turn, for the checkers.
    var raftBeforeTurn: RaftNode?
    /// The free disk space at the start of the turn, as far as the process knew.
    var spaceBefore = SpaceLevel.ample
    /// The term in which the last turn's reads were confirmed; the leadership may have ended in the
    /// same turn.
    var termOfReads = Term.zero
    /// Whether the reads of the latest turn were served as a follower.
    var isFollowerReading = false

    /// The time of the last turn that it ended as the leader.
    var ledAt: UInt64?

    var knownPeers: KnownPeers
    var connected = ConnectedPeers()
    /// The connection state of each peer: its accepted epoch and the encoder for messages to it.
    var links: [Link] = []

    var requests: [RequestToken: ClientRequest] = [:]
    var lastToken: UInt64 = 0
    /// The batch that the disk thread is writing.
    var pendingBatch: PersistBatch?
    /// The local snapshot that is being written.
    var pendingSnapshot: SnapshotFile?
    /// The leader's snapshot, as far as it has been received.
    var incoming: IncomingFile?
    /// Incremented for each incoming snapshot, to detect stale jobs.
    var incomingSerial: UInt64 = 0

    struct Link {
        /// The epoch of the peer's process; 0 until it sends a hello.
        var peerEpoch: UInt64 = 0
        /// The epoch of the peer's previous process, whose messages can still arrive after the new
        /// process's hello.
        var formerEpoch: UInt64 = 0
        var isRefused = false
        /// When the peer last sent its time.
        var timeSentAt: UInt64 = 0
        var encoder: FrameEncoder
    }

    struct IncomingFile {
        var mark: SnapshotMark
        var bytes: [UInt8]
    }

    init(_ replica: Replica, on node: SimNode, in simulator: Simulator, knownPeers: KnownPeers) {
        (self.node, self.simulator, self.knownPeers) = (node, simulator, knownPeers)
        let options = simulator.options
        super.init(
            [replica],
            Timeouts(
                tickMilliseconds: Int(options.tick / Time.millisecond),
                election: options.electionTicks,
                parking: options.tuning.parkingTicks,
                commit: options.tuning.pendingTicks,
                diskStall: options.diskStallTicks
            ),
            seed: node.starts
        )
        core.markDirty(group)
    }

    var replica: Replica {
        _read { yield group.replica }
        _modify { yield &group.replica }
    }

    override var now: Instant { node.clock.instant(at: simulator.now) }
    override var timeOfDay: HostTime { node.clock.wallTime(at: simulator.now) }
    /// Each batch of inputs ends with a turn anyway.
    override func requestTurn(afterPause: Bool) {}
    override func post(_ message: Message, of group: GroupID) { posted.append(message) }
    override func executeEffects(of group: LocalGroup) { effects = group.effects }

    /// Closes the link after the peer has crashed, or has reconnected from a new process.
    func closeLink(from peer: NodeID) {
        let index = Int(peer.rawValue) - 1
        guard index < links.count, links[index].peerEpoch != 0 else { return }
        if !links[index].isRefused {
            connected.closed(by: peer)
            replica.setLevel(connected[peer]?.level, of: peer)
            links[index].formerEpoch = links[index].peerEpoch
        }
        links[index].peerEpoch = 0
    }

    func clearSteps() {
        steps.removeAll(keepingCapacity: true)
        position = 0
        stalledAt = -1
    }

    func newToken() -> RequestToken {
        lastToken += 1
        return RequestToken(rawValue: lastToken)
    }
}

/// The state of a node.
enum NodeStatus: Equatable {
    case up
    /// Its process has crashed or has not started yet, and can be started.
    case down
    /// Its disk is lost or damaged: it never returns under this id.
    case lost
}

/// The current faults of one node's disk.
struct DiskFaultState {
    var slowUntil: UInt64 = 0
    /// Until this time writes do not complete; `.max` if they never do.
    var hungUntil: UInt64 = 0
    /// Until this time writes fail for lack of space.
    var fullUntil: UInt64 = 0
    /// Until this time the disk reports `SpaceLevel.low`.
    var lowUntil: UInt64 = 0
    /// Until this time the disk reports `SpaceLevel.exhausted`.
    var exhaustedUntil: UInt64 = 0

    func space(at time: UInt64) -> SpaceLevel {
        exhaustedUntil > time ? .exhausted : lowUntil > time ? .low : .ample
    }

    /// When to check again whether a hanging write has finished.
    var retryTime: UInt64 { hungUntil == .max ? .max : hungUntil + 1 }
}

/// One node of the simulated cluster.
final class SimNode {
    let id: NodeID
    var status = NodeStatus.down
    /// Identifies the node's current process: incremented at each start and each crash. Events for
    /// earlier epochs are dropped.
    var epoch: UInt64 = 0
    var process: Process?
    var disk: SimDisk
    /// An undamaged record of the node's durable state, for the checkers.
    var shadow = DurableShadow()
    var clock: NodeClock
    /// The highest cluster level that its release supports.
    var release: ClusterLevel
    var pausedUntil: UInt64 = 0
    /// Whether steps became due during a pause.
    var hasDeferredSteps = false
    var diskFaults = DiskFaultState()
    /// Whether its disk is damaged and no startup has detected it yet.
    var isDamaged = false
    var diskRandom: Stream
    var stallRandom: Stream
    var schedulingRandom: Stream
    /// The node's membership at the end of its latest turn.
    var membership: Membership
    /// The last index whose commit was checked.
    var checkedCommit = LogIndex.zero
    /// The number of startups, used to give each process different election timeouts.
    var starts: UInt64 = 0
    /// The disk incarnation of each peer whose hello this node has stored durably.
    var peerIncarnations: [NodeID: Incarnation] = [:]
    /// Whether its state machine differs from what its log produces.
    var isCorrupt = false
    /// Whether `isCorrupt` was ever true in the current process.
    var wasCorrupt = false
    /// Whether the node has ever appeared in its own view of the membership.
    var wasMember = false
    /// Whether the node has dropped its replica, and has not been a voter since.
    var hasDropped = false

    init(
        id: NodeID,
        disk: SimDisk,
        clock: NodeClock,
        release: ClusterLevel,
        membership: Membership,
        seed: UInt64
    ) {
        self.id = id
        self.disk = disk
        self.clock = clock
        self.release = release
        self.membership = membership
        diskRandom = Stream(seed: seed, .disk, id.rawValue)
        stallRandom = Stream(seed: seed, .stalls, id.rawValue)
        schedulingRandom = Stream(seed: seed, .scheduling, id.rawValue)
    }

    /// Whether the node reuses its id with a new, empty disk. All peers must refuse it.
    var isWipedWithOldID = false

    /// Whether all of its durable data is gone.
    var isLost: Bool { status == .lost || isWipedWithOldID }

    /// Whether its disk has all data that it ever acknowledged.
    var isIntact: Bool { !isLost && !isDamaged && !disk.hardState.value.isRepairing }

    /// The term in which it leads; `nil` if it does not lead.
    var leaderTerm: Term? {
        guard let raft = process?.replica.raft, raft.isLeader else { return nil }
        return raft.term
    }

    var number: Int { Int(id.rawValue) }

    func isPaused(at time: UInt64) -> Bool { pausedUntil > time }
}

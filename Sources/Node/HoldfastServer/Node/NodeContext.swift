// State that all parts of a node share. Each property is immutable or synchronizes itself.

import ClusterConfig
import ClusterStatus
import Fitness
import LogStore
import Logging
import NIOConcurrencyHelpers
import NodeBasics
import NodeCore
import NodeStorage
import PeerWire
import RaftCore
import Replica
import Routing
import StateMachine
import Synchronization
import Transport

final class NodeContext: Sendable {
    /// The file at startup. `limits` and `HttpServer` have the settings that a reload changes.
    let configuration: ClusterConfiguration
    private let currentLimits: NIOLockedValueBox<ServerLimits>
    let reloadStatus = NIOLockedValueBox(NodeReport.Reload(succeededAt: NodeContext.unixSeconds))
    let localNode: NodeConfiguration
    let shared: SharedState
    /// The latest status of each group, and counts of client connections.
    let board: StatusBoard
    /// The cluster's members and their addresses.
    let members: MemberDirectory
    /// Decides which peers may connect, and records their incarnations (disk identities).
    let admissions: PeerAdmissions
    let copies: CopyWatch
    let rise: LevelRise
    /// Tracks which nodes have agreed that the cluster is new; `nil` if the node need not wait.
    let bootstrap: BootstrapAgreement?
    /// See `Notice.founders`.
    let foundersChecksum: UInt32
    let returnPaths = ReturnPaths()
    /// Requests with unknown session ids.
    let guesses: GuessWatch
    /// Wrong passwords, and commands without permission.
    let denials: GuessWatch
    /// Events, such as refused logins, that wait to be recorded in the Raft log.
    let reports = EventReports()
    let users: UserDirectory
    /// One for each reactor.
    let meters: [ReactorMeter]
    let slowLog = SlowLog()
    /// Whether a reactor has seen writes wait for a snapshot, since `Housekeeper` last asked.
    let wasSlowed = Atomic(false)
    /// How far the host's clock is ahead of most others.
    let clockOffsetSeconds = Atomic(0)
    let clockDisputeSeconds = Atomic(0)
    /// See `NodeReport.backupCurrentAt`.
    let backupCurrentAt = Atomic<UInt64>(0)
    /// The uptime in seconds until which `HOLDFAST STOPPING` holds.
    let stopAnnouncedUntil = Atomic<Int64>(0)
    /// The configuration file as it was last loaded; `nil` for a pipe.
    let configurationText = NIOLockedValueBox<String?>(nil)
    let memoryWatch = NIOLockedValueBox(MemoryWatch())
    /// Answers HOLDFAST REPORT; `nil` until the node has started.
    let diagnosis = NIOLockedValueBox<Diagnosis?>(nil)
    /// The sum of all `ReplyReservation`s.
    let httpReplyBytes = Atomic(0)
    /// The highest result of any `TurnWatch`.
    let longestTurn = NIOLockedValueBox((microseconds: UInt64(0), steps: 0))
    let scripts: ScriptCache
    let subscribers = NIOLockedValueBox(Subscribers())
    /// Whether database 0 is together; `nil` until that is known. Reactors use their own copies.
    let isTogether = NIOLockedValueBox<Bool?>(nil)
    let refusedCommands = NIOLockedValueBox(RefusedCommands())
    let history = NIOLockedValueBox(NodeHistory())
    let keys: NodeKeys
    let encryption: Encryption
    let disk: DiskThread
    let space: DiskSpace
    let snapshots: SnapshotThread
    private let initialHello: Hello
    let logger: Logger
    let startedAt = MonotonicClock.now()

    /// Starts the disk and snapshot threads.
    init(
        _ recovered: RecoveredNode,
        _ configuration: ClusterConfiguration,
        _ localNode: NodeConfiguration,
        reactorCount: Int,
        _ encryption: Encryption,
        _ space: DiskSpace,
        _ logger: Logger
    ) {
        let (store, keys) = (recovered.store, recovered.keys)
        disk = DiskThread(store: store, space: space, keys: keys, logger: logger)
        snapshots = SnapshotThread(files: store.snapshots, space: space, keys: keys, logger: logger)
        self.configuration = configuration
        currentLimits = NIOLockedValueBox(configuration.limits.inForce)
        self.localNode = localNode
        shared = SharedState(
            of: localNode.id,
            process: .random(in: 0 ... .max),
            reactorCount: reactorCount,
            configuration.timing.timeouts,
            MemoryGovernor(
                groupCount: configuration.groupCount,
                logFloor: configuration.snapshot.bytes
            )
        )
        if localNode.leadsLast { shared.fitness.withLockedValue { $0.bestStanding = .lastResort } }
        scripts = ScriptCache(configuration.scripts)
        meters = (0..<reactorCount).map { _ in ReactorMeter() }
        initialHello = recovered.hello
        (admissions, copies) = (recovered.admissions, recovered.copies)
        rise = recovered.rise
        bootstrap = recovered.bootstrap
        foundersChecksum = recovered.foundersChecksum
        self.keys = keys
        self.encryption = encryption
        self.space = space
        self.logger = logger
        guesses = GuessWatch(
            warning: "one address presented many unknown session ids: somebody may be guessing",
            reports: reports,
            logger: logger
        )
        denials = GuessWatch(
            warning: "one address sent many wrong passwords or commands without permission",
            logger: logger
        )
        board = StatusBoard(
            GroupDirectory(
                of: localNode.id,
                groupCount: configuration.groupCount,
                reactorCount: reactorCount
            )
        )
        users = UserDirectory(groupCount: configuration.groupCount)
        members = MemberDirectory(configuration: configuration)
        let first = recovered.replicas[0]
        users.start(with: first.loggedUsers(), at: first.raft.log.last.index)
    }

    var id: NodeID { localNode.id }
    var fitness: NIOLockedValueBox<Fitness> { shared.fitness }

    /// The limits in force. Reactors use their own copies.
    var limits: ServerLimits {
        get {
            var limits = currentLimits.withLockedValue { $0 }
            limits.clientsMax = min(limits.clientsMax, limits.connectionsMax(hasTLS: hasTLS))
            return limits
        }
        set { currentLimits.withLockedValue { $0 = newValue } }
    }

    var hasTLS: Bool { configuration.transport?.clients(of: localNode) ?? .plain != .plain }

    static var unixSeconds: UInt64 { WallClock.now().millisecondsSince1970 / 1_000 }

    /// Counts a wrong password, or a command without permission.
    func recordDenial(
        _ kind: SessionEvent.Kind,
        by user: some Collection<UInt8> = [],
        from address: String
    ) {
        denials.record(Array(address.utf8)[...], at: MonotonicClock.now())
        reports.record(kind, by: user, from: address.utf8)
    }

    /// The first frame on each peer connection. Its `DataOrigin` can change, because a new member
    /// gets its data from other nodes.
    var hello: Hello {
        var hello = initialHello
        hello.origin = admissions.origin
        return hello
    }

    /// Returns a notice with this node's current state, addressed to `peer`.
    func notice(to peer: NodeID, isLowOnSpace: Bool) -> Notice {
        var notice = Notice(
            from: id,
            to: peer,
            isLowOnSpace: isLowOnSpace,
            time: WallClock.now().millisecondsSince1970,
            recordedIncarnation: admissions.incarnation(of: peer)
        )
        notice.isMemoryFull = isMemoryFull
        notice.consent = rise.schedule.consent
        copies.check.withLockedValue { $0.report(in: &notice, rows: disk.lastRow) }
        notice.founders = foundersChecksum
        notice.leads = board.leads(for: peer)
        notice.ports = members.configuredPorts(of: id)
        if board.isPlaced {
            notice.applicationBytes = shared.applicationBytes.withLockedValue { used in
                used.lastIndex { $0 > 0 }.map { Array(used[...$0]) } ?? []
            }
        }
        return notice
    }

    /// Whether the sessions and values have reached `limits.max-memory`.
    var isMemoryFull: Bool {
        shared.memory.withLockedValue(\.use.data) >= limits.memoryBytesMax
    }
}

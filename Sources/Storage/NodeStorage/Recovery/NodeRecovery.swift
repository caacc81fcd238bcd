// Creates the replicas from a data directory. Each group gets the state machine of its newest
// usable snapshot, and the log after it.
//
// A new directory first gets an empty snapshot for each group, which holds the initial members.
// They depend on `FirstStart`:
//
//     first start   initial members
//     bootstrap     the founders of the configuration; they must agree that the cluster is new
//     join          none; the node waits until it is added to a running cluster
//
// After that the members come from the disk alone: editing the configuration adds or removes none.
//
// If the configuration has other nodes, the node recovers from damage:
//
//     damage                           recovery
//     the log is damaged               the log is set aside; each group continues from its
//                                      snapshot, or without data
//     a group has no usable snapshot   only that group starts without data
//
// The affected groups are "repairing": this node does not vote in them until the other nodes have
// sent the missing entries.

import Bytes
package import ClusterConfig
import Fitness
import Glibc
import Keyspace
package import LogStore
package import Logging
package import NodeBasics
import NodeData
package import PeerWire
package import RaftCore
package import Replica
import StateMachine
import Synchronization

/// How a node with a new directory starts.
package enum FirstStart: Hashable, Sendable {
    /// The cluster is new too, and has the founders of the configuration.
    case bootstrap
    /// The cluster is running, and an operator will add this node.
    case join
}

/// The data that startup has read from a directory.
package struct RecoveredNode {
    package var store: LogStore
    package var keys: NodeKeys
    package var hello: Hello
    package var admissions: PeerAdmissions
    package var copies: CopyWatch
    package var rise: LevelRise
    package var bootstrap: BootstrapAgreement?
    package var foundersChecksum: UInt32 = 0
    /// One for each group, in order.
    package var replicas: [Replica]
    /// The groups in which this startup has skipped a command.
    package var groupsWithNewSkips: [GroupID] = []
}

package struct NodeRecovery {
    let configuration: ClusterConfiguration
    let localNode: NodeConfiguration
    package let first: FirstStart
    /// The space on the directory's disk; `nil` if it is not managed.
    let space: DiskSpace?
    let keys: NodeKeys
    /// Called whenever recovery has advanced, with its current step.
    package var starting: @Sendable (String) -> Void = { _ in }
    /// Called whenever more data is in memory.
    package var checkMemory: @Sendable () -> Void = {}

    package init(
        configuration: ClusterConfiguration,
        localNode: NodeConfiguration,
        first: FirstStart,
        space: DiskSpace? = nil,
        keys: NodeKeys
    ) {
        (self.configuration, self.localNode) = (configuration, localNode)
        (self.first, self.space, self.keys) = (first, space, keys)
    }

    /// The data that the directory contains.
    private struct DirectoryContents {
        var store: LogStore
        var groups: [RecoveredGroup]
        var machines: [GroupID: StateMachine] = [:]
    }

    /// Whether there are other nodes from which damaged data can be fetched.
    private var hasPeers: Bool { configuration.nodes.count > 1 }

    private var identity: NodeIdentity {
        NodeIdentity(cluster: configuration.cluster, node: localNode.id)
    }

    /// Recovers the node from `directory`, which is initialized if it is new.
    package func open(_ directory: String, _ logger: Logger) throws(FatalReason) -> RecoveredNode {
        do {
            if let unused = predecessor(in: directory) {
                try unused.empty()
                logger.notice(
                    "removed the files of a replaced node, which had no data",
                    metadata: ["id": "\(unused.node.rawValue)"]
                )
            }
            var contents = try readOrRepair(directory, logger)
            do {
                let skipped = try skips(in: directory)
                    .run(
                        on: &contents.groups,
                        in: contents.store,
                        isJoining: first == .join,
                        logger
                    )
                var node = try makeNode(contents, directory, logger)
                node.groupsWithNewSkips = skipped.map(\.group)
                return node
            } catch {
                contents.store.abandon()
                throw error
            }
        } catch let error as FatalReason {
            throw error
        } catch let error as LogStoreError {
            throw FatalReason(error)
        } catch {
            throw .bug("the start from \(directory) failed: \(error)")
        }
    }

    package func skips(in directory: String) -> CommandSkips {
        CommandSkips(configuration: configuration, node: localNode.id, directory: directory)
    }

    /// Returns the directory if this node joins instead of one that has created but never used it.
    package func predecessor(in directory: String) -> UnusedDirectory? {
        guard first == .join else { return nil }
        return UnusedDirectory(directory, of: configuration.cluster, keys: keys.keys) {
            configuration.node($0) == nil
        }
    }

    /// Reads the directory, in up to three attempts:
    ///
    /// - The first gives up no data, because a read error may be temporary.
    /// - The second resets the groups that have no usable snapshot.
    /// - The third does the same after the damaged log is set aside.
    ///
    /// Throws at once if other nodes cannot repair the damage.
    private func readOrRepair(
        _ directory: String,
        _ logger: Logger
    ) throws(LogStoreError) -> DirectoryContents {
        do throws(LogStoreError) {
            return try read(directory, .fail, logger)
        } catch {
            guard case .damage(let damage) = error, damage.isDiskFault, hasPeers else {
                throw error
            }
            logger.warning(
                "reading the data directory failed; retrying once",
                metadata: ["reason": "\(damage)"]
            )
            usleep(Limits.rereadDelay)
        }
        do throws(LogStoreError) {
            return try read(directory, .reset, logger)
        } catch {
            guard case .damage(let damage) = error, damage.isDiskFault else { throw error }
            try setAside(directory, because: damage, logger)
            return try read(directory, .reset, logger)
        }
    }

    /// Makes one attempt to open the store and load the snapshots. Encrypts unencrypted files if
    /// encryption is on.
    private func read(
        _ directory: String,
        _ lostGroups: LostGroups,
        _ logger: Logger
    ) throws(LogStoreError) -> DirectoryContents {
        let progress: @Sendable (String) -> Void = { [starting, checkMemory] step in
            starting(step)
            checkMemory()
        }
        starting("reading the log")
        let store = try LogStore.open(
            directory: directory,
            identity: identity,
            groupCount: configuration.groupCount,
            keys: keys.keys,
            isUsed: InitialMembersFile(directory: directory).exists
        )
        let machines = Mutex<[GroupID: StateMachine]>([:])
        do throws(LogStoreError) {
            // `open` has verified that the directory belongs to this node, so `DiskSpace` may now
            // remove the ballast (a file that reserves space) if the disk is full.
            space?.check(reusable: try store.reusableBytes())
            let groups = try store.recover(
                lostGroups: lostGroups,
                progress: { rows, total in
                    logger.info("recovering", metadata: ["rows": "\(rows)", "of": "\(total)"])
                    progress("reading the log")
                },
                load: { (reader) throws(LogStoreError) in
                    let machine = try StateMachine.load(reader) {
                        progress("reading the snapshots")
                    }
                    machines.withLock { $0[reader.group] = machine }
                }
            )
            try requireLatestLog(of: groups)
            try store.sealUnencrypted(
                free: space?.free,
                progress: { starting("encrypting the data") },
                { report($0, logger) }
            )
            return DirectoryContents(
                store: store,
                groups: groups,
                machines: machines.withLock { $0 }
            )
        } catch {
            store.abandon()
            throw error
        }
    }

    /// Throws if a sole voter's snapshot is ahead of its log. A sole voter persists each entry
    /// before applying it, so such a log is outdated, and no other node has the missing entries.
    /// Repairing groups are exempt: they fetch the lost log from other nodes.
    private func requireLatestLog(of groups: [RecoveredGroup]) throws(LogStoreError) {
        for group in groups where !group.hardState.isRepairing {
            guard let snapshot = group.snapshot, snapshot.membership.voters == [localNode.id] else {
                continue
            }
            let last = group.entries.last?.index ?? group.base.index
            guard snapshot.position.index <= last else {
                throw .damage(.oldLog(group.group, last: last, snapshot: snapshot.position.index))
            }
        }
    }

    private func report(_ step: LogStore.SealingStep, _ logger: Logger) {
        switch step {
        case .snapshots(let count):
            logger.notice("encrypted \(count) snapshots that were stored unencrypted")
        case .failed(let file, let error):
            logger.error(
                "a snapshot is still unencrypted; the node will try again",
                metadata: ["file": "\(file)", "reason": "\(error)"]
            )
        case .journal: logger.notice("encrypted the log, which was stored unencrypted")
        }
    }

    /// Sets the log aside. Throws `damage` instead if the node's votes cannot be recovered: without
    /// them it could vote twice in a term.
    private func setAside(
        _ directory: String,
        because damage: Damage,
        _ logger: Logger
    ) throws(LogStoreError) {
        let keptPath: String
        do throws(LogStoreError) {
            keptPath = try LogStore.setJournalAside(
                directory: directory,
                identity: identity,
                groupCount: configuration.groupCount,
                keys: keys.keys
            )
        } catch {
            guard case .damage(let other) = error else { throw error }
            logger.error(
                "the log is damaged and cannot be repaired from the other nodes",
                metadata: ["reason": "\(other)"]
            )
            throw .damage(damage)
        }
        logger.error(
            """
            the log is damaged: this node continues from its snapshots and fetches the rest from \
            the other nodes; until then it does not vote. Check the disk, and remove 'kept-as' \
            when 'holdfast status' no longer reports the repair
            """,
            metadata: ["damage": "\(damage)", "kept-as": "\(keptPath)"]
        )
    }

    /// Creates the replicas and the state that decides which peers are admitted. In a new directory
    /// this also writes the first files.
    private func makeNode(
        _ contents: DirectoryContents,
        _ directory: String,
        _ logger: Logger
    ) throws -> RecoveredNode {
        var hello = Hello(
            of: identity,
            groupCount: configuration.groupCount,
            incarnation: contents.store.incarnation
        )
        hello.process = .random(in: 1 ... .max)
        for group in contents.groups { reportLosses(of: group, logger) }
        // The directory is new if any group lacks its first snapshot: an interrupted first startup
        // may have created the others. A repairing group had a snapshot and lost it.
        let isNew = contents.groups.contains { $0.snapshot == nil && !$0.hardState.isRepairing }
        let isEmpty = contents.groups.allSatisfy { $0.entries.isEmpty && $0.base == .origin }
        let admissions = try PeerAdmissions(
            directory: directory,
            own: hello,
            level: isEmpty ? max(.floor, contents.store.level) : contents.store.level,
            isNew: isNew
        )
        let initialMembers = try loadInitialMembers(directory, contents.groups)
        // The cluster is new if this process creates first snapshots with members, or if the node
        // was restarted while it waited for the others. A mark without a version does not count:
        // the others may have got all agreements, and may have served clients at level 1.
        let mark = NewClusterMark(directory: directory)
        if try BootstrapMark(directory: directory).hasVersion || isNew && initialMembers != .none {
            try mark.create(startsTogether: configuration.startsTogether)
        }
        let startsTogether = try mark.startsTogether
        let isNewCluster = startsTogether != nil
        let isRepairing = contents.groups.allSatisfy(\.hardState.isRepairing)
        let copies = CopyWatch(directory: directory, mayHaveNewLog: isRepairing, logger)
        var replicas: [Replica] = []
        for group in contents.groups {
            if group.snapshot == nil { starting("creating the groups") }
            var replica = try makeReplica(
                group,
                contents.machines[group.group],
                initialMembers.of(group.group, at: localNode.id),
                contents.store.snapshots
            )
            replica.isNewCluster = isNewCluster
            replica.startsTogether = startsTogether == true && group.group.rawValue == 0
            if copies.hasCopiedFiles { replica.distrustLog() }
            replicas.append(replica)
        }
        admissions.setJoining(replicas.allSatisfy { $0.raft.membership.members.isEmpty })
        if let restored = admissions.restored { report(restored, logger) }
        reportChangedAddress(replicas, logger)
        return RecoveredNode(
            store: contents.store,
            keys: keys,
            hello: hello,
            admissions: admissions,
            copies: copies,
            rise: LevelRise(directory: directory, isNewCluster: isNewCluster, logger),
            bootstrap: try agreement(in: directory, hello, replicas),
            foundersChecksum: foundersChecksum(in: directory),
            replicas: replicas
        )
    }

    /// Returns `Notice.founders`. A damaged file matters only if a group needs it.
    private func foundersChecksum(in directory: String) -> UInt32 {
        guard let stored = try? InitialMembersFile(directory: directory).read(),
            InitialMembers(stored).isPlaced
        else { return 0 }
        return CRC32C.checksum(InitialMembersFile.encode(stored)) | 1
    }

    /// Returns the agreement that this node still needs before it starts a new cluster.
    private func agreement(
        in directory: String,
        _ hello: Hello,
        _ replicas: [Replica]
    ) throws(LogStoreError) -> BootstrapAgreement? {
        let others = configuration.witnesses(of: localNode.id)
        let agreement = BootstrapAgreement(
            directory: directory,
            incarnation: hello.incarnation,
            others: others
        )
        // A sole founder has waited for joining nodes, which the configuration no longer has.
        guard others.isEmpty, replicas.allSatisfy({ $0.raft.membership.voters == [localNode.id] })
        else { return agreement }
        try agreement?.finish()
        return nil
    }

    private func report(_ restored: RestoreRecord, _ logger: Logger) {
        guard restored.backup != nil || !restored.origin.hasSkipped else { return }
        let fields = restored.fields.map { ($0.name, Logger.MetadataValue.string($0.value)) }
        logger.notice(
            """
            the data of this node is from a backup; only nodes with the same 'state' can form a \
            cluster with it
            """,
            metadata: Logger.Metadata(uniqueKeysWithValues: fields)
        )
    }

    private func reportLosses(of group: RecoveredGroup, _ logger: Logger) {
        let number = "\(group.group.rawValue)"
        let hasFallback = group.snapshot != nil && group.loss == nil
        for skipped in group.skipped {
            logger.error(
                hasFallback
                    ? "a snapshot cannot be used; an older one and the log replace it"
                    : "a snapshot cannot be used; the other nodes will send one",
                metadata: [
                    "group": "\(number)", "file": "\(skipped.file)",
                    "kept-as": "\(skipped.keptAs)", "reason": "\(skipped.reason)",
                ]
            )
        }
        guard let loss = group.loss else { return }
        logger.error(
            """
            a group has no usable snapshot that its log continues: this node fetches all data of \
            the group from the others, and does not vote in it until then. Check the disk, and \
            remove the '.damaged' files when 'holdfast status' no longer reports the repair
            """,
            metadata: ["group": "\(number)", "damage": "\(loss)"]
        )
    }

    /// Logs a changed address. The log contains the address with which this node became a member;
    /// the other nodes learn a new one only from their configurations.
    private func reportChangedAddress(_ replicas: [Replica], _ logger: Logger) {
        for replica in replicas {
            guard let member = replica.raft.membership[localNode.id],
                let known = NodeConfiguration(localNode.id, contact: member.contact),
                known.contact != localNode.contact
            else { continue }
            return logger.notice(
                """
                this node has moved since it became a member: the configurations of all nodes must \
                have its new address
                """,
                metadata: ["old": "\(known.contact)", "new": "\(localNode.contact)"]
            )
        }
    }

    /// Returns the members for the first snapshots, or none if every group has a snapshot. A new
    /// directory stores them in a file first, so that they stay the same if startup is interrupted.
    private func loadInitialMembers(
        _ directory: String,
        _ groups: [RecoveredGroup]
    ) throws(FatalReason) -> InitialMembers {
        guard groups.contains(where: { $0.snapshot == nil }) else { return .none }
        let file = InitialMembersFile(directory: directory)
        if let stored = try file.read() { return InitialMembers(stored) }
        // The file is written before any snapshot, so only an unused directory may lack it.
        guard groups.allSatisfy({ $0.snapshot == nil && !$0.hardState.isRepairing }) else {
            throw file.startError(fileIs: "missing")
        }
        let initialMembers: InitialMembers
        switch first {
        case .bootstrap:
            initialMembers = try foundingMembers(in: directory)
            if hasPeers { try markBootstrap(in: directory) }
        case .join: initialMembers = .none
        }
        try file.write(initialMembers.memberships)
        return initialMembers
    }

    /// Returns the members of a new cluster, or throws if the configuration cannot start one.
    package func foundingMembers(in directory: String) throws(FatalReason) -> InitialMembers {
        do {
            return try configuration.initialMembers(on: configuration.founders)
        } catch {
            throw .configuration(
                "\(directory) is new, and the nodes without 'join: true' cannot start a "
                    + "cluster: \(error). If this node has lost its disk, give it a new 'id' "
                    + "and 'join: true': see docs/operations/members.md"
            )
        }
    }

    /// Creates the bootstrap mark: a file that makes this node wait until all nodes agree that the
    /// cluster is new.
    private func markBootstrap(in directory: String) throws(FatalReason) {
        do {
            try BootstrapMark(directory: directory).create()
        } catch {
            throw .disk("\(error)")
        }
    }

    /// Creates a group's replica. If the group has no snapshot, stores an empty one first.
    private func makeReplica(
        _ group: RecoveredGroup,
        _ loaded: StateMachine?,
        _ initialMembers: Membership,
        _ files: SnapshotFiles
    ) throws -> Replica {
        let mark: SnapshotMark
        let machine: StateMachine
        switch (group.snapshot, loaded) {
        case (let stored?, let loaded?):
            mark = stored
            machine = loaded
        case (nil, nil):
            mark = SnapshotMark(position: .origin, membership: initialMembers)
            machine = StateMachine(emptyGroup: group.group, of: configuration.cluster)
            try machine.store(with: files.writer(of: group.group, at: mark))
        case (_?, nil), (nil, _?):
            // An empty state machine instead of the stored one would lose sessions.
            throw FatalReason.bug(
                "group \(group.group.rawValue): the snapshot is not the one that was loaded"
            )
        }
        let raft = RaftNode(
            configuration: raftConfiguration(group.group, mark.membership),
            hardState: group.hardState,
            snapshot: mark,
            base: group.base,
            entries: group.entries,
            startedAt: MonotonicClock.now()
        )
        return Replica(group: group.group, raft: raft, machine: machine, tuning: tuning)
    }

    private func raftConfiguration(
        _ group: GroupID,
        _ membership: Membership
    ) -> RaftConfiguration {
        let timing = configuration.timing
        var limits = RaftCore.Limits()
        limits.trailingEntries = configuration.snapshot.trailing
        return RaftConfiguration(
            id: localNode.id,
            electionTicks: timing.electionTicks,
            heartbeatTicks: timing.heartbeatTicks,
            seed: UInt64.random(in: 0...UInt64.max),
            votesWithheldFor: timing.votesWithheldFor,
            reads: readRule,
            priority: membership.preferredLeader(of: group) == localNode.id ? .preferred : .normal,
            diskStallTicks: timing.diskStallTicks,
            limits: limits
        )
    }

    private var readRule: ReadRule {
        switch configuration.reads {
        case .quorum: .quorum
        case .lease(let drift): .lease(driftPermille: UInt64(drift))
        }
    }

    private var tuning: Tuning {
        var tuning = Tuning(
            parkingTicks: configuration.timing.parkingTicks,
            pendingTicks: configuration.timing.commitTicks
        )
        tuning.groupCount = configuration.groupCount
        // A pause that the other nodes tolerate must cause no election.
        tuning.gapMilliseconds = max(
            tuning.gapMilliseconds,
            2 * UInt64(configuration.timing.election)
        )
        tuning.snapshotEntries = configuration.snapshot.entries
        tuning.snapshotBytes = configuration.snapshot.bytes
        // A turn may have used its own steps before such a command starts, and a write takes
        // longer than its price says if it gets new pages, or shares its pages with a snapshot.
        tuning.stepsPerCommandMax = Steps.inTurn / 3
        return tuning
    }
}

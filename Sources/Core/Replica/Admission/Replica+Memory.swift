// Executes the decisions of `WriteAdmission` and `MemoryRelief`, and reports the group's memory.

import Keyspace
import RaftCore
package import StateMachine

extension Replica {
    /// The shares of the applications that have one. The driver updates them before each turn.
    package var quotas: [Quota] {
        get { admission.quotas }
        set { admission.quotas = newValue }
    }

    /// How much history this group may keep of the node's limit (`nil`), and of each share. Until
    /// the driver has divided a limit, the group keeps as much as a whole node.
    package var keptHistory: [ApplicationID?: HistoryBytes] {
        get { admission.keptHistory }
        set { admission.keptHistory = newValue }
    }

    package var memoryUse: MemoryUse {
        let reserved = memoryLimit == nil ? Reservation() : reserved
        var use = MemoryUse()
        use.data = (releasedBytes ?? machine.memoryBytes) + reserved.bytes
        use.freeable = snapshots.heldLogBytes(at: applied) + machine.keyspace.records.pinned.bytes
        use.wanted = currentEntry?.room.wantedBytes ?? 0
        use.backlog = use.freeable + reserved.backlog
        return use
    }

    /// Whether writes wait for a snapshot.
    package var isSlowed: Bool {
        proposals.pause == .snapshot && proposals.waiting.count > 0
            || currentEntry?.waitsForRoom == true
    }

    /// See `Keyspace.relocate`.
    package mutating func relocate(
        _ range: Range<Int>,
        where isChosen: (UnsafeRawBufferPointer) -> Bool
    ) -> Int {
        // A long command's copy of the state would undo it.
        isBetweenEntries ? machine.relocate(range, where: isChosen) : 0
    }

    /// Whether this follower must treat a message as lost, because its snapshots are far behind.
    /// The leader sends the entries again, and meanwhile commits with the other nodes.
    mutating func hasNoRoom(for message: Message) -> Bool {
        guard memoryLimit != nil || !storesSnapshots,
            case .appendRequest(let append) = message.body
        else { return false }
        var permissions = memoryLimit?.permissions ?? GroupPermissions()
        if !storesSnapshots, permissions.appends == .always { permissions.appends = .ifNeeded }
        let isLeftBehind = append.commit > raft.log.last.index
        guard
            permissions.appends != .always || currentEntry?.room.hasWaited == true || isLeftBehind,
            // A joining node can take no snapshot before the entry that adds it.
            !raft.membership(at: raft.commit).members.isEmpty
        else { return false }
        let bytes = append.entries.reduce(0) { $0 + $1.payloadBytes }
        guard bytes > 0 else { return false }
        if isLeftBehind {
            if bytes > permissions.catchUpBytes, permissions.isFreeing { return true }
            memoryLimit?.permissions.catchUpBytes -= bytes
        }
        // This node finds out whether the others need it by pausing for two ticks in twenty.
        if permissions.appends != .always, isLeftBehind || ticks % 20 < 2 { return true }
        if permissions.appends == .never, bytes > permissions.smallAppendBytes { return true }
        return currentEntry?.room.admits(following: bytes, permissions) == false
    }

    /// Whether an entry may begin. While it waits, its group's log does not grow, so one snapshot
    /// frees all of that, however small a part of the budget it is.
    mutating func hasRoom(for entry: inout EntryInProgress) -> Bool {
        guard var permissions = memoryLimit?.permissions, let long = tuning.stepsPerCommandMax
        else { return true }
        if entry.room.hasWaited, snapshots.heldLogBytes(at: applied) > permissions.followingBytes {
            if !snapshots.isStoring { shrinkLog() }
            permissions.isFreeing = true
        }
        return entry.room.admits(
            entry.commands,
            longSteps: long,
            permissions: permissions,
            at: ticks,
            in: machine
        )
    }

    private var reserved: Reservation {
        var sum = proposals.reserved(in: raft.term)
        if let current = currentEntry?.waiters.reserved { sum += current }
        return sum
    }

    /// Queues the waiting writes for the next entries, or refuses them. Some may remain.
    mutating func admitWaitingWrites(_ effects: inout ReplicaEffects) {
        proposals.pause = nil
        var node: Allowance?
        if let memoryLimit { node = Allowance(memoryLimit, in: machine) }
        if node?.isShort == true || !admission.quotas.isEmpty || relief.isSearching {
            relieve(node, &effects)
        }
        guard proposals.waiting.count > 0 else { return }
        var permissions = memoryLimit?.permissions ?? GroupPermissions()
        if permissions.followerBytes != nil, raft.followersRoom < permissions.logBytes / 2 {
            permissions.logBytes = min(permissions.logBytes, 2 * raft.followersRoom)
        }
        admission.situation = WriteAdmission.Situation(
            space: space,
            node: node,
            permissions: permissions,
            isFollowerBehind: areCommitsSlow && memoryLimit != nil,
            reserved: reserved,
            tick: ticks,
            overdueTick: ticks - slowCommitTicks,
            expiredTick: ticks - max(tuning.parkingTicks, slowCommitTicks),
            relieved: relief.relieved
        )
        var bytes = 0
        while bytes < Limits.pricedBytesPerPass, admission.hasTime,
            var write = proposals.waiting.first
        {
            switch admission.decide(&write, in: machine) {
            case .undecided: return
            case .wait: return proposals.pause = .commit
            case .waitForSnapshot:
                if proposals.waiting.letSmallOnesPass(at: ticks, in: machine) { continue }
                return proposals.pause = .snapshot
            case .refuse(let answer): effects.answer(write.token, answer)
            case .accept(var reservation):
                if node != nil || !admission.quotas.isEmpty {
                    reservation.bytes += reserveMarks(of: write.command, &effects)
                }
                proposals.queue(write.command, write.token, reservation)
            }
            proposals.waiting.removeFirst()
            bytes += write.bytes
        }
    }

    private mutating func relieve(_ node: Allowance?, _ effects: inout ReplicaEffects) {
        guard proposalRefusal == nil, !raft.isTransferring else { return relief = MemoryRelief() }
        if let last = relief.lastIndex, applied <= last, applied < raft.log.last.index { return }
        var short = node.map { $0.isShort ? [$0] : [] } ?? []
        // There can be a hundred shares.
        if relief.idleTick < ticks || admission.hasMetShortShare, !relief.isSearching {
            admission.hasMetShortShare = false
            for quota in admission.quotas {
                let share = Allowance(quota, in: machine)
                if share.isShort { short.append(share) }
            }
        }
        guard
            let command = relief.next(
                for: short,
                keeping: admission.keptHistory,
                groupCount: tuning.groupCount,
                tick: ticks,
                now: time,
                in: machine
            )
        else { return }
        relief.lastIndex = raft.log.last.index
        queue(own: command, &effects)
    }

    /// Returns the memory of the marks that a write may leave during an import.
    private mutating func reserveMarks(of command: Command, _ effects: inout ReplicaEffects) -> Int
    {
        let marks = machine.markBytes(of: command)
        guard marks > 0, let call = command.calls.first else { return 0 }
        admission.situation.reserved.bytes += marks
        let share = machine.quota(of: command, among: quotas).map { Allowance($0, in: machine) }
        // The reservations may belong to other applications.
        for case (let allowance?, let bytes) in [
            (admission.situation.node, admission.situation.reserved.bytes), (share, marks),
        ]
        where MemoryRelief.hasNoRoom(forMarks: bytes, in: allowance, machine) {
            if let end = Call.endingImport(into: call.database) { queue(own: .call(end), &effects) }
        }
        return marks
    }

    private mutating func queue(own command: Command, _ effects: inout ReplicaEffects) {
        guard proposals.queue(own: command), case .call(let end) = command else { return }
        effects.endedImports.append(end.database)
    }
}

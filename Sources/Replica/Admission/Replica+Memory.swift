// Decides, just before a leader proposes a write, whether its price is within the budget and fits
// the memory. A write that is proposed reserves its price until it is applied.
//
// The leader of another group sees that memory only once it has applied the write too. So a group
// reserves only a little at a time, and further writes wait for the next commit.
//
// The log stays in memory until a snapshot replaces it, and a snapshot keeps the old values alive
// while it is written. If those two grow too much, the leader slows the writes down.

import Bytes
import HoldfastWire
import Keyspace
import RaftCore
import StateMachine

/// The node's limit on memory, as one of its groups sees it.
package struct MemoryLimit: Equatable, Sendable {
    package var bytes: Int
    /// What the other groups use or have reserved.
    package var usedByOthers: Int
    /// The sum of `Replica.snapshotBacklog` over all groups.
    package var snapshotBacklog = 0
    package var groupCount = 1
    /// Whether the memory of another voter is full, so that nothing may be added.
    package var isReachedElsewhere: Bool

    package init(bytes: Int, usedByOthers: Int = 0, isReachedElsewhere: Bool = false) {
        self.isReachedElsewhere = isReachedElsewhere
        self.bytes = bytes
        self.usedByOthers = usedByOthers
    }

    fileprivate var backlogShare: Int {
        max(Limits.backlogBytesMin, bytes / Limits.backlogShareDivisor)
    }
}

extension Replica {
    /// The memory of the state, and of the writes that this node has proposed and not yet applied.
    package var memoryUse: Int { machine.memoryBytes + (memoryLimit == nil ? 0 : reservedBytes) }

    /// The memory that is freed when a snapshot that is due is stored.
    package var snapshotBacklog: Int { snapshots.backlogBytes }

    /// Whether the snapshots' backlog is so large that writes must slow down.
    private var isThrottled: Bool {
        memoryLimit.map { $0.snapshotBacklog >= $0.backlogShare } == true
    }

    /// Whether it has one and a half shares, and as many again as far as the data leaves room.
    private var refusesLargeWrites: Bool {
        guard let limit = memoryLimit else { return false }
        let room = max(0, limit.bytes - limit.usedByOthers - machine.memoryBytes)
        let least = limit.backlogShare * 3 / 2
        return limit.snapshotBacklog >= least + min(room / 2, least)
    }

    private var reservedBytes: Int {
        proposals.reservedBytes(in: raft.term) + (currentEntry?.waiters.reservedBytes ?? 0)
    }

    /// The memory that is left, before this group's reservations; `nil` without a limit.
    private var freeBytes: Int? {
        memoryLimit.map { limit in
            min(
                limit.bytes - limit.usedByOthers - machine.memoryBytes,
                limit.isReachedElsewhere ? 0 : .max
            )
        }
    }

    /// Queues the waiting writes for the next entries, or refuses them. Some may remain.
    mutating func priceWaitingWrites(_ effects: inout ReplicaEffects) {
        proposals.isPaused = false
        let room = freeBytes
        if let room, room <= 0 { endImportIfLarge(&effects) }
        if let room { trimIfShort(room) }
        if proposals.hasWaiting { priceWaitingWrites(room: room, &effects) }
    }

    private mutating func priceWaitingWrites(room: Int?, _ effects: inout ReplicaEffects) {
        var reserved = room == nil ? 0 : reservedBytes
        var (bytes, weight, unapplied) = (0, pricedWeight, unappliedSteps)
        let isThrottled = isThrottled
        if !isThrottled { throttledBytes = 0 }
        defer {
            proposals.removeTaken()
            pricedWeight = weight
        }
        while bytes < Limits.pricedBytesPerPass, weight < Limits.pricedWeightPerTurn,
            let first = proposals.firstWaiting
        {
            if isThrottled, refuseIfInTheWay(first, &effects) { continue }
            // The reservations are upper bounds: only the applied state shows what is really left.
            if let room, room > 0, reserved >= min(room, Limits.reservedBytesMax) {
                return proposals.isPaused = true
            }
            let isBehind = unapplied >= Limits.unappliedStepsMax
            guard throttledBytes < Limits.throttledBytesPerTick, !isBehind || isFirstWriteOverdue
            else { return proposals.isPaused = true }
            let worst = room == nil ? 0 : worstGrowth(of: first)
            var isWorstReserved = false
            // The applied state gives no price for a write that depends on an unapplied one.
            if let room, worst > (room - reserved) / Limits.roomShareDivisor,
                !isNearlyFull(room), hasUnappliedWrites
            {
                isWorstReserved = worst <= room / Limits.worstShareDivisor - reserved
                guard isWorstReserved else { return proposals.isPaused = true }
            }
            guard advanceQuote(of: first) else { return weight = Limits.pricedWeightPerTurn }
            let (steps, quoted) = estimate(first, &weight)
            let overdueSteps = isFirstWriteOverdue ? steps : 0
            var (command, token) = proposals.takeWaiting()
            let byteCount = command.byteCount
            bytes += byteCount
            if let refusal = refusal(of: command, quoted: quoted, overdueSteps: overdueSteps)
                ?? limitToQuota(&command, quoted: quoted, &weight)
            {
                effects.answer(token, refusal)
                continue
            }
            guard let room else {
                unapplied += steps
                proposals.queue(command, token, reserving: 0, steps: steps)
                continue
            }
            let added =
                isWorstReserved
                ? worst
                : fit(&command, worst: worst, quoted: quoted, into: room - reserved, &weight)
            guard let added else {
                effects.answer(token, .noMemory)
                continue
            }
            let size = max(byteCount, added)
            // Slowing these down further would stop the logins behind them.
            if size > Limits.throttledBytesPerTick, refusesLargeWrites {
                effects.answer(token, .overloaded)
                continue
            }
            let marks = machine.markBytes(of: command)
            if marks > 0 {
                endImportIfFull(before: command, adding: reserved + marks, room: room, &effects)
            }
            reserved += added + marks
            if isThrottled { throttledBytes += size }
            unapplied += steps
            proposals.queue(command, token, reserving: added + marks, steps: steps)
        }
    }

    /// Returns the answer to a write that exceeds the budget, or that the group has no time for.
    private func refusal(of command: Command, quoted: Price?, overdueSteps: Int) -> Answer? {
        if let transaction = command.transaction,
            let error = quoted.map(\.refusal) ?? machine.keyspace.refusal(of: transaction)
        {
            return .refused(error)
        }
        let excess = overdueSteps - Limits.overdueStepsMax
        return excess > 0 && excess > command.byteCount * Limits.overdueStepsPerByte
            ? .overloaded : nil
    }

    /// Refuses the first waiting write if it is large, and a login or logout waits far behind it.
    private mutating func refuseIfInTheWay(_ first: Command, _ effects: inout ReplicaEffects)
        -> Bool
    {
        guard first.isLarge, proposals.bytesBeforeSmallWrite > Limits.bytesBeforeSmallWriteMax
        else { return false }
        proposals.quote = nil
        effects.answer(proposals.takeWaiting().token, .overloaded)
        return true
    }

    private var hasUnappliedWrites: Bool {
        proposals.hasWrites(in: raft.term) || currentEntry?.waiters.writes.isEmpty == false
    }

    private func isNearlyFull(_ room: Int) -> Bool {
        room <= min(Limits.nearlyFullBytes, (memoryLimit?.bytes ?? 0) / Limits.nearlyFullDivisor)
    }

    /// Returns the most that a command adds in any state; `max` if that takes too long to find.
    private func worstGrowth(of command: Command) -> Int {
        let isLarge = command.transaction?.pricingWeight ?? 0 > Limits.pricedWeightPerTurn
        return isLarge ? .max : max(0, StateMachine.worstPrice(of: command).added)
    }

    /// Prices the next part of a large transaction. Returns `true` if none was left.
    private mutating func advanceQuote(of command: Command) -> Bool {
        guard let transaction = command.transaction, proposals.quote?.isSettled != true,
            proposals.quote != nil || transaction.pricingWeight > Limits.pricedWeightPerTurn
        else { return true }
        var quote = proposals.quote.take() ?? Quote(transaction, in: machine.keyspace)
        quote.advance(weight: Limits.pricedWeightPerTurn)
        proposals.quote = quote
        return false
    }

    /// Limits a command to its application's quota. Returns a refusal if it does not fit even now.
    private func limitToQuota(_ command: inout Command, quoted: Price?, _ weight: inout Int)
        -> Answer?
    {
        guard !quotas.isEmpty else { return nil }
        let worst = worstGrowth(of: command)
        guard worst > 0, let quota = machine.quota(of: command, among: quotas) else { return nil }
        let room = machine.room(in: quota)
        if worst > room {
            if quoted == nil { weight += machine.pricingWeight(of: command) }
            guard (quoted ?? machine.price(of: command)).added <= room else {
                return .refused(.quotaReached)
            }
        }
        command = command.limited(to: GrowthLimit(quota: quota))
        return nil
    }

    /// Returns the bytes to reserve for a command, and limits it to them if it could take more.
    /// Returns `nil` if the command does not fit. Adds the work of pricing it to `weight`.
    private func fit(
        _ command: inout Command,
        worst: Int,
        quoted: Price?,
        into room: Int,
        _ weight: inout Int
    ) -> Int? {
        let share = max(0, room) / Limits.roomShareDivisor
        guard worst > share else { return worst }
        if quoted == nil { weight += machine.pricingWeight(of: command) }
        let expected = max(0, (quoted ?? machine.price(of: command)).added)
        // Clients load a script at its first use, which may be a logout or the release of a lock.
        let mayOverdraw =
            room > 0
            || expected <= Limits.shortScriptBytes
                && command.calls.first?.database == Database.scripts
        guard expected == 0 || mayOverdraw && expected <= room + Limits.overdraftBytes else {
            return nil
        }
        // The share covers what the writes before this one may change.
        let allowed = min(worst, expected + share, Price.budget.added)
        if allowed < worst, machine.level.has(.prices) {
            command = command.limited(to: GrowthLimit(added: allowed))
        }
        return allowed
    }

    /// A logout is never refused, and during an import it must leave a mark. If the marks have no
    /// room, the import ends instead: then it can bring no key back.
    private mutating func endImportIfFull(
        before command: Command,
        adding bytes: Int,
        room: Int,
        _ effects: inout ReplicaEffects
    ) {
        guard let limit = memoryLimit, limit.bytes > 0,
            room - bytes < -limit.bytes / Limits.markShareDivisor,
            machine.keyspace.marks.reduce(bytes, { $0 + $1.bytes }) > limit.bytes
                / Limits.fewMarksDivisor,
            let call = command.calls.first
        else { return }
        endImport(into: call.database, &effects)
    }

    /// At the limit, ends the import with most marks if the marks hold a real share of the memory.
    /// This waits for no refusal, because the refused logins may belong to other groups.
    private mutating func endImportIfLarge(_ effects: inout ReplicaEffects) {
        guard ticks >= nextImportEndTick, proposalRefusal == nil, !raft.isTransferring,
            let limit = memoryLimit, limit.bytes > 0
        else { return }
        // Each copy has a mark. An import that only lacks room must go on once the limit is raised.
        let marks = machine.keyspace.marks.map { database, bytes in
            let copies = machine.keyspace.keyCounts[Int(database)] * Limits.markBytesPerKey
            return (database: database, bytes: max(0, bytes - copies))
        }
        let bytes = marks.reduce(0) { $0 + $1.bytes }
        guard let largest = marks.max(by: { $0.bytes < $1.bytes }),
            bytes > machine.memoryBytes / Limits.markShareDivisor,
            bytes > limit.bytes / Limits.fewMarksDivisor
        else { return }
        endImport(into: largest.database, &effects)
    }

    private mutating func endImport(into database: UInt8, _ effects: inout ReplicaEffects) {
        guard let end = Call.endingImport(into: database), proposals.queue(own: .call(end))
        else { return }
        nextImportEndTick = ticks + Limits.importEndTicks
        effects.endedImports.append(database)
    }
}

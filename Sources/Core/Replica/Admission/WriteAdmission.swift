// Decides, before a leader proposes a write, whether it fits. The first rule that objects wins:
//
//     rule     the write waits while                      it is refused if
//     disk                                                the disk has filled up while it waited
//     log      snapshots (`LogBudget`) or commits lag     it has waited for its whole time limit
//     flight   unapplied writes may take the same room
//     work     much work is logged and not yet applied    it is expensive, and has waited long
//     budget                                              it exceeds `Price.budget`
//     share    history gives way (`MemoryRelief`)         its application has no room for it
//     memory   the same                                   the node has no room for it
//
// A write is quoted in the applied state at most once, and only if its worst price is too high for
// a rule. Once proposed, it reserves its price until it is applied.

import HoldfastWire
import Keyspace
import StateMachine

/// What proposed writes may need until they are applied.
struct Reservation: Sendable {
    var writes = 0
    var bytes = 0
    var steps = 0
    /// For their entries, and the values that they replace during a snapshot.
    var backlog = 0

    static func += (left: inout Reservation, right: Reservation) {
        left.writes += right.writes
        left.bytes += right.bytes
        left.steps += right.steps
        left.backlog += right.backlog
    }
}

struct WriteAdmission: Sendable {
    enum Verdict {
        case accept(Reservation)
        /// Until an entry is applied.
        case wait
        case waitForSnapshot
        /// Its quote needs another turn.
        case undecided
        case refuse(Answer)
    }

    /// What the rules know besides the state. The replica sets it for each pass of a turn.
    struct Situation: Sendable {
        var space = SpaceLevel.ample
        var node: Allowance?
        var permissions = GroupPermissions()
        /// Whether commits are slow, as they are while a follower waits for its snapshot.
        var isFollowerBehind = false
        var reserved = Reservation()
        var tick = 0
        /// Writes of these ticks, or earlier ones, have waited long, or for their time limit.
        var overdueTick = 0
        var expiredTick = 0
        /// The limit for which much more history is about to be freed.
        var relieved: Allowance?
    }

    var situation = Situation()
    var quotas: [Quota] = []
    var keptHistory: [ApplicationID?: HistoryBytes] = [:]
    /// Whether `MemoryRelief` should look at the shares before the next tick.
    var hasMetShortShare = false
    /// The `pricingWeight` of the quotes of this turn.
    var weight = 0
    /// The unfinished quote of the first write, if that is a large transaction.
    var longQuote: Quote?
    /// The price of the current write in the applied state, once it was needed.
    private var quoted: Price?
    /// The last write that had to wait. No time limit runs for a pipeline that makes progress.
    private var lastAccepted: (client: UInt32, tick: Int) = (0, 0)

    var hasTime: Bool { weight < Limits.pricedWeightPerTurn }

    /// May limit the command to what it reserves.
    mutating func decide(_ write: inout WaitingWrite, in machine: borrowing StateMachine) -> Verdict
    {
        quoted = nil
        let command = write.command
        let isLong = command.transaction?.pricingWeight ?? 0 > Limits.pricedWeightPerTurn
        let worst = isLong ? Price(added: .max) : Self.worstPrice(of: command)
        var own = Reservation(writes: 1)
        if let verdict = diskRule(command) { return verdict }
        if let verdict = logRule(write) { return verdict }
        if let verdict = flightRule(worst.added) { return verdict }
        if let verdict = workRule(write, worst, isLong: isLong, &own, machine) { return verdict }
        if let verdict = budgetRule(command, machine) { return verdict }
        if let verdict = shareRule(&write, worst.added, machine) { return verdict }
        if let verdict = memoryRule(&write, worst.added, &own, machine) { return verdict }
        own.backlog = write.bytes + max(write.bytes, own.bytes)
        situation.reserved += own
        if !write.isAhead, write.tick < situation.tick {
            lastAccepted = (write.token.client, situation.tick)
        }
        situation.permissions.logBytes -= own.backlog
        return .accept(own)
    }

    // MARK: Rules

    private mutating func diskRule(_ command: Command) -> Verdict? {
        guard !situation.space.admits(command) else { return nil }
        longQuote = nil
        return .refuse(.noSpace)
    }

    private func logRule(_ write: WaitingWrite) -> Verdict? {
        let permissions = situation.permissions
        let isFull = write.isAhead ? !permissions.allowsSmallWrites : permissions.logBytes <= 0
        guard isFull || situation.isFollowerBehind, longQuote == nil else { return nil }
        let start =
            lastAccepted.client == write.token.client
            ? max(write.tick, lastAccepted.tick) : write.tick
        return start <= situation.expiredTick ? .refuse(.refused(.slowDisk)) : .waitForSnapshot
    }

    /// Reservations are upper bounds, and the leaders of other groups do not see them.
    private func flightRule(_ worst: Int) -> Verdict? {
        guard let node = situation.node, node.room > 0 else { return nil }
        let reserved = situation.reserved.bytes
        if reserved >= min(node.room, Limits.reservedBytesMax) { return .wait }
        return needsWorstPrice(node) && worst > max(slack(node), node.room / 4 - reserved)
            ? .wait : nil
    }

    /// A short command can take a second to apply, and all later reads and writes wait for it.
    private mutating func workRule(
        _ write: WaitingWrite,
        _ worst: Price,
        isLong: Bool,
        _ own: inout Reservation,
        _ machine: borrowing StateMachine
    ) -> Verdict? {
        let isBehind = situation.reserved.steps >= Limits.unappliedStepsMax
        if isBehind, write.tick > situation.overdueTick { return .wait }
        if let transaction = write.command.transaction {
            guard let steps = steps(of: transaction, worst, isLong: isLong, machine) else {
                return .undecided
            }
            own.steps = steps
        } else if worst.steps > Limits.unpacedStepsMax {
            let isHard = machine.pricingWeight(of: write.command) > Limits.pricedWeightPerTurn
            if isHard { weight += Limits.pricedWeightPerTurn }
            own.steps = isHard ? worst.steps : quote(write.command, machine).steps
        }
        let cheap = Limits.overdueStepsMax + write.bytes * Limits.overdueStepsPerByte
        return isBehind && own.steps > cheap ? .refuse(.overloaded) : nil
    }

    private func budgetRule(_ command: Command, _ machine: borrowing StateMachine) -> Verdict? {
        guard let transaction = command.transaction else { return nil }
        let error =
            if let quoted { quoted.refusal } else { machine.keyspace.refusal(of: transaction) }
        return error.map { .refuse(.refused($0)) }
    }

    /// Nothing is reserved in a share: the state machine checks the logged rest of it.
    private mutating func shareRule(
        _ write: inout WaitingWrite,
        _ worst: Int,
        _ machine: borrowing StateMachine
    ) -> Verdict? {
        guard !quotas.isEmpty, worst > 0, !write.isShortScript,
            var quota = machine.quota(of: write.command, among: quotas)
        else { return nil }
        var share = Allowance(quota, in: machine)
        if share.isShort {
            hasMetShortShare = true
            quota.bytes = min(Quota.bytesMax, quota.bytes + write.lockRoom(beyond: share))
            share = Allowance(quota, in: machine)
        }
        let isRelieved = isBeingRelieved(share, for: write)
        let room = max(0, share.room - (isRelieved ? situation.reserved.backlog : 0))
        if worst > room, quote(write.command, machine).added > room {
            return isRelieved ? .wait : .refuse(.refused(.quotaReached))
        }
        write.command = write.command.limited(to: GrowthLimit(quota: quota.rest))
        return nil
    }

    private mutating func memoryRule(
        _ write: inout WaitingWrite,
        _ worst: Int,
        _ own: inout Reservation,
        _ machine: borrowing StateMachine
    ) -> Verdict? {
        guard let node = situation.node else { return nil }
        own.bytes = max(0, worst)
        guard worst > slack(node), !needsWorstPrice(node) else { return nil }
        let room = node.room - situation.reserved.bytes
        let expected = max(0, quote(write.command, machine).added)
        let overdraft = room > 0 || write.isShortScript ? Limits.overdraftBytes : 0
        guard expected <= max(0, room + max(overdraft, write.lockRoom(beyond: node))) else {
            return isBeingRelieved(node, for: write) ? .wait : .refuse(.noMemory)
        }
        own.bytes = min(worst, expected + slack(node), Price.budget.added)
        if own.bytes < worst {
            write.command = write.command.limited(to: GrowthLimit(added: own.bytes))
        }
        return nil
    }

    /// What a write may reserve beyond its quote, for what the writes before it may change.
    private func slack(_ node: Allowance) -> Int {
        max(0, node.room - situation.reserved.bytes) / 64
    }

    /// A quote means little behind unapplied writes. With less than a MiB of room it is used
    /// anyway, or each ordinary write would wait for a commit.
    private func needsWorstPrice(_ node: Allowance) -> Bool {
        situation.reserved.writes > 0 && !(node.isNearlyFull && node.room <= Limits.overdraftBytes)
    }

    private func isBeingRelieved(_ allowance: Allowance, for write: WaitingWrite) -> Bool {
        guard let relieved = situation.relieved else { return false }
        return relieved.scope == allowance.scope && write.tick > situation.overdueTick
    }

    // MARK: The quote

    private static func worstPrice(of command: Command) -> Price {
        guard let transaction = command.transaction else {
            return StateMachine.worstPrice(of: command)
        }
        let worst = Forecast.price(of: transaction, in: nil)
        return Price(added: worst.writes.added, steps: worst.steps)
    }

    private mutating func quote(_ command: Command, _ machine: borrowing StateMachine) -> Price {
        if let quoted { return quoted }
        weight += machine.pricingWeight(of: command)
        let price = machine.price(of: command)
        quoted = price
        return price
    }

    /// Returns about the steps of a transaction, with its reads; `nil` if that needs another turn.
    private mutating func steps(
        of transaction: Transaction,
        _ worst: Price,
        isLong: Bool,
        _ machine: borrowing StateMachine
    ) -> Int? {
        weight += min(transaction.pricingWeight, Limits.pricedWeightPerTurn)
        if isLong {
            if longQuote == nil { longQuote = Quote(transaction, in: machine.keyspace) }
            guard longQuote?.isSettled == true, let quote = longQuote.take() else {
                longQuote?.advance(weight: Limits.pricedWeightPerTurn)
                return nil
            }
            quoted = quote.writes
            return quote.steps
        }
        guard worst.steps > Limits.unpacedStepsMax else {
            return transaction.pricingWeight * Steps.record
        }
        let quote = Forecast.price(of: transaction, in: machine.keyspace)
        quoted = quote.writes
        return quote.steps
    }
}

extension WaitingWrite {
    /// Clients load a script at its first use, which may be a logout or the release of a lock.
    fileprivate var isShortScript: Bool {
        guard case .call(let call) = command.unwrapped else { return false }
        return call.database == Database.scripts && bytes <= Limits.smallWriteBytes
    }

    /// How far the write may exceed a limit as a lock. A middleware that cannot lock a session
    /// cannot open it, and so cannot log its user out.
    fileprivate func lockRoom(beyond allowance: Allowance) -> Int {
        guard case .call(let call) = command.unwrapped, call.takesLock else { return 0 }
        return allowance.headroom + 2 * Limits.overdraftBytes
    }
}

extension ErrorReply {
    fileprivate static let slowDisk = notDone(
        "OVERLOADED a disk does not keep up with the writes",
        advice: ", try later"
    )
}

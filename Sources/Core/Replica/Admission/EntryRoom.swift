// Holds back a committed entry whose long commands would outgrow the host. Such a command copies up
// to 128 MiB while the old values are still in use. Its leader cannot prevent that, because each
// node has a backlog of its own.
//
// The entry waits before it begins, so that its group can take a snapshot too. Meanwhile its copies
// count as wanted, so that other groups do not take the room that the snapshots free.

import Keyspace
import StateMachine

struct EntryRoom: Sendable {
    /// About the memory that the entry's long commands copy.
    private var bytes = 0
    private var pricedCount = 0
    /// The price of a transaction can take several turns.
    private var quote: Quote?
    /// The tick at which the wait began, and the last at which snapshots could still make room.
    private var wait: (since: Int, lastFreeable: Int)?
    /// The entries that a follower has taken since then.
    private var followingBytes = 0

    var hasWaited: Bool { wait != nil }
    var wantedBytes: Int { hasWaited ? bytes : 0 }
    /// `nil` if there was so much room that the entry needed no price.
    var copiedBytes: Int? { bytes > 0 ? bytes : nil }

    /// Returns `false` if the entry must wait, or if its price needs another turn.
    /// - Parameter longSteps: See `Tuning.stepsPerCommandMax`.
    mutating func admits(
        _ commands: [Command],
        longSteps: Int,
        permissions: GroupPermissions,
        at tick: Int,
        in machine: borrowing StateMachine
    ) -> Bool {
        guard permissions.copiedBytes < Steps.copiedBytes(Price.budget.steps) else {
            quote = nil
            return true
        }
        guard price(commands, longSteps: longSteps, in: machine) else { return false }
        if bytes == 0 || bytes <= permissions.copiedBytes { return true }
        var wait = self.wait ?? (since: tick, lastFreeable: tick)
        if permissions.isFreeing { wait.lastFreeable = tick }
        self.wait = wait
        return tick - wait.lastFreeable >= Limits.shrinkingTicks
            || tick - wait.since >= Limits.entryRoomTicks
    }

    /// Returns whether later entries may join the log. No snapshot frees them before this one runs.
    mutating func admits(following count: Int, _ permissions: GroupPermissions) -> Bool {
        guard followingBytes < permissions.followingBytes else { return false }
        if hasWaited { followingBytes += count }
        return true
    }

    private mutating func price(
        _ commands: [Command],
        longSteps: Int,
        in machine: borrowing StateMachine
    ) -> Bool {
        while pricedCount < commands.count {
            if quote == nil {
                let command = commands[pricedCount]
                let charge = machine.charge(for: command, limit: longSteps)
                if charge > longSteps, let transaction = command.transaction {
                    quote = Quote(transaction, in: machine.keyspace)
                } else if charge > longSteps {
                    bytes += Steps.copiedBytes(charge)
                }
            }
            if quote?.isSettled == false {
                quote?.advance(weight: Limits.pricedWeightPerTurn)
                return false
            }
            if let settled = quote.take() { bytes += Steps.copiedBytes(settled.steps) }
            pricedCount += 1
        }
        return true
    }
}

// A command that would take too long for an event loop. The driver runs it on another thread, on a
// copy of the state machine, which shares its pages. Meanwhile the replica applies nothing else,
// and serves heartbeats and earlier reads from the state before the command.

import RaftCore
import StateMachine

/// A command with the state to which it is applied.
package struct LongCommand: Sendable {
    let position: LogPosition
    /// The command's number in its entry.
    let number: Int
    let command: Command
    var machine: StateMachine
    var hasWaiter = true
    /// The most memory that it copies.
    package internal(set) var copiedBytes = 0
    private(set) var outcome: Outcome?

    init(_ command: Command, number: Int, at position: LogPosition, machine: StateMachine) {
        self.command = command
        self.number = number
        self.position = position
        self.machine = machine
    }

    /// Applies the command to the copy. May be called on any thread, once.
    package mutating func run() {
        outcome = hasWaiter ? machine.apply(command) : machine.applyUnanswered(command)
    }
}

extension Replica {
    /// Takes the new state from a command that has run, unless a snapshot has replaced its entry.
    /// Leaves the unused state in `long`: releasing that may take long too.
    package mutating func finished(_ long: inout LongCommand) {
        guard let entry = currentEntry, entry.isWaiting, entry.position == long.position,
            entry.next == long.number
        else { return }
        swap(&machine, &long.machine)
        if !snapshots.isStoring { machine.setPinned(false) }
        currentEntry?.isWaiting = false
        currentEntry?.longOutcome = long.outcome
    }
}

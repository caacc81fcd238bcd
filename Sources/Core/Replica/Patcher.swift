// Decides which saves a leader logs as a `Patch`. The leader must know the value that the save will
// meet. That is the applied one, if:
//
//   - no entry after the applied one can change the key, whichever leader has proposed it;
//   - no earlier write of this turn can;
//   - the key outlives the timestamps of all these entries, and of the new one.
//
// In any doubt the save is logged whole. Entries are read only when a large save asks for them.

import Keyspace
import RaftCore
import StateMachine

struct Patcher: Sendable {
    /// What some writes may do to the keys.
    private struct Changes: Sendable {
        var time = MachineTime.zero
        /// The hashes of the keys; `nil` for any.
        var keys: Set<UInt32>? = []

        mutating func add(_ command: Command, in machine: borrowing StateMachine) {
            guard keys != nil, command.calls.reduce(0, { $0 + $1.count }) <= argumentsMax,
                let footprint = command.footprint(in: machine)
            else { return keys = nil }
            keys?.formUnion(footprint)
        }

        func spares(_ key: UInt32) -> Bool { keys?.contains(key) == false }
    }

    // These bound the work of a turn.
    private static let argumentsMax = 256
    private static let readBytesMax = 1024 * 1024
    private static let entriesMax = 512

    /// One for each unapplied entry through `last`. A leader's log only grows within its term.
    private var unapplied: [Changes] = []
    private var last = LogPosition.origin

    static func isLargeSave(_ command: Command) -> Bool {
        command.byteCount >= Patch.savedBytesMin && save(in: command) != nil
    }

    private static func save(in command: Command) -> Call? {
        guard case .call(let call) = command.unwrapped else { return nil }
        return call.command.savedArgument == nil ? nil : call
    }

    /// Returns how to log `writes`, which follow the leader's last entry with the timestamp `now`.
    mutating func encode(
        _ writes: [Command],
        at now: MachineTime,
        _ raft: borrowing RaftNode,
        applied: LogIndex,
        _ machine: borrowing StateMachine
    ) -> [Command] {
        guard read(raft, after: applied, machine) else { return writes }
        var earlier = Changes(time: unapplied.reduce(now) { max($0, $1.time) })
        var encoded = writes
        for (index, write) in writes.enumerated() {
            defer { earlier.add(write, in: machine) }
            guard Self.isLargeSave(write), let save = Self.save(in: write) else { continue }
            let key = machine.keyspace.hash(save[1])
            if earlier.spares(key), unapplied.allSatisfy({ $0.spares(key) }),
                let patch = Patch(save, in: machine.keyspace, until: earlier.time)
            {
                encoded[index] = write.rewrapping(.patch(patch))
            }
        }
        return encoded
    }

    /// Updates `unapplied`. Returns `false` if there are too many entries.
    private mutating func read(
        _ raft: borrowing RaftNode,
        after applied: LogIndex,
        _ machine: borrowing StateMachine
    ) -> Bool {
        guard raft.log.last.index.distance(from: applied) <= Self.entriesMax else { return false }
        let known = last.term == raft.term ? max(last.index, applied) : applied
        unapplied.removeFirst(unapplied.count - known.distance(from: applied))
        var bytes = 0
        for entry in raft.log.slice(after: known, through: raft.log.last.index) {
            var changes = Changes()
            bytes += entry.payloadBytes
            if bytes > Self.readBytesMax {
                changes.keys = nil
            } else if case .command(let payload) = entry.content {
                let decoded = EntryPayload.decode(payload)
                changes.time = decoded.time
                for command in decoded.commands { changes.add(command, in: machine) }
            }
            unapplied.append(changes)
        }
        last = LogPosition(term: raft.term, index: raft.log.last.index)
        return true
    }
}

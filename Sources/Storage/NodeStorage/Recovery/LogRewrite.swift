// Replaces one command of a group's log by a command that does nothing. All entries keep their
// index, term and time, and all other commands their order. Does no I/O.
//
// A command that cannot be decoded has no known end, so the rest of its entry goes with it.
//
// Two kinds of later commands are replaced too:
//
//   - Further attempts of a forwarded command. They are the same write, and would run now.
//   - Attestations of a state that contained the command. They would stop every replica.
//
// Nodes have logs of different lengths, and must get equal entries. So the result for an entry
// must never depend on anything but that entry and the skipped command.

import Bytes
import ClusterConfig
import Keyspace
import RaftCore
import StateMachine

struct LogRewrite {
    /// The log from the entry of the command on.
    private(set) var entries: [Entry]
    /// The kind of the command, without any of its arguments.
    let kind: String

    /// Returns `nil` if the log does not have the command's entry.
    init?(_ log: [Entry], without skip: SkippedCommand) throws(DecodeError) {
        guard let start = log.firstIndex(where: { $0.position == skip.entry }) else { return nil }
        entries = Array(log[start...])
        guard let first = Self.decode(log[start]),
            first.error == nil
                ? skip.offset < first.commands.count : skip.offset == first.commands.count
        else { throw .invalid("the entry has no such command") }
        if case .newerLevel(let level) = first.error { throw .newerLevel(level) }
        let skipped = first.commands.dropFirst(skip.offset).first ?? .time
        kind = first.error == nil ? Self.kind(of: skipped) : "unreadable"
        for number in entries.indices {
            // A later entry that cannot be read needs a skip of its own.
            guard let old = Self.decode(entries[number]), number == 0 || old.error == nil else {
                continue
            }
            var new = old.commands
            for offset in (number == 0 ? skip.offset : 0)..<new.count {
                new[offset] =
                    (number, offset) == (0, skip.offset)
                    ? .time : Self.rewriting(new[offset], without: skipped, at: skip.entry.index)
            }
            guard new != old.commands || old.error != nil else { continue }
            let payload = EntryPayload.encode(time: old.time, dateOffset: old.dateOffset, new)
            entries[number].content = .command(payload[...])
        }
    }

    private static func decode(_ entry: Entry) -> DecodedEntry? {
        if case .command(let bytes) = entry.content { EntryPayload.decode(bytes) } else { nil }
    }

    private static func rewriting(_ later: Command, without skipped: Command, at index: LogIndex)
        -> Command
    {
        switch (later, skipped) {
        case (.attest(let attestation), _) where attestation.index >= index.rawValue: return .time
        case (.forwarded(let command, var id), .forwarded(_, let gone))
        where id.sender == gone.sender && id.application == gone.application:
            // The skipped write leaves no receipt, for which its successor would wait.
            if id.predecessor == gone.number { id.predecessor = nil }
            return id.number == gone.number ? .time : .forwarded(command, id)
        default: return later
        }
    }

    private static func kind(of command: Command) -> String {
        switch command.unwrapped {
        case .audited(let command, by: _): kind(of: command)
        case .call(let call): call.command.name
        // The name of the case. Only a case without values has no child.
        case let command: Mirror(reflecting: command).children.first?.label ?? "\(command)"
        }
    }
}

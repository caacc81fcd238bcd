// Checks the entries that a leader appends when its disk is short of space for a whole turn. With
// low space, commands must not add state. With a full disk, the only commands allowed are
// attestations (state digests), which are small.

import Bytes
import RaftCore
import Replica
import StateMachine

enum DiskSpaceChecker {
    /// Checks the `entries` that a leader appended in a turn with at most `space` free. Returns the
    /// violation, or `nil`.
    static func check(_ entries: [Entry], with space: SpaceLevel) -> String? {
        guard space != .ample else { return nil }
        for entry in entries {
            guard case .command(let payload) = entry.content else { continue }
            do {
                var commands = try EntryPayload(decoding: payload)
                while let command = try commands.next() {
                    if case .attest = command { continue }
                    if space == .exhausted {
                        return "proposes entry \(entry.index.rawValue) although its disk is full"
                    }
                    guard command.addsState else { continue }
                    return "adds state although its disk is nearly full"
                }
            } catch {
                return "proposes entry \(entry.index.rawValue), which cannot be decoded: \(error)"
            }
        }
        return nil
    }
}

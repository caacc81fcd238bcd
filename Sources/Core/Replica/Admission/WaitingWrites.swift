// The writes that a leader has accepted and not yet priced, in their order of arrival.
//
// While they wait for a snapshot, a small write may pass them. It never passes a write of its own
// client, or one to the same key: a logout that passed a save would be undone by that save.

import StateMachine

struct WaitingWrite: Sendable {
    var command: Command
    let token: RequestToken
    let tick: Int
    let bytes: Int
    /// Whether it has passed others, or would have.
    var isAhead = false
}

struct WaitingWrites: Sendable {
    private var writes: [WaitingWrite] = []
    /// The writes before this index are gone.
    private var head = 0
    /// Those that have passed the others; the next one is last.
    private var ahead: [WaitingWrite] = []
    private var bytes = 0
    /// The number of writes that have left at `head`. Those behind it are numbered on from there.
    private var departed = 0
    /// The writes up to this number were found unable to pass.
    private var examined = 0
    /// For the hashes of keys and clients, the number of the last such write that has them.
    private var lastUses: [UInt32: Int] = [:]
    /// The size of `lastUses` when departed writes were last removed from it.
    private var liveUses = 0
    private var passed = (tick: 0, bytes: 0)

    /// A flood of small writes must not take all room from the others. Some hundred logins.
    private static let passedBytesPerTick = 128 * 1024

    var count: Int { writes.count - head + ahead.count }
    var first: WaitingWrite? { ahead.last ?? (head < writes.count ? writes[head] : nil) }

    /// Returns `false` if the queue is full. Large writes leave room for small ones.
    mutating func append(_ command: Command, _ token: RequestToken, at tick: Int) -> Bool {
        let size = command.byteCount
        guard bytes < Limits.waitingBytesMax * (size > Limits.smallWriteBytes ? 4 : 5) / 4 else {
            return false
        }
        writes.append(WaitingWrite(command: command, token: token, tick: tick, bytes: size))
        bytes += size
        return true
    }

    mutating func removeFirst() {
        if let write = ahead.popLast() { return bytes -= write.bytes }
        bytes -= writes[head].bytes
        // Frees its value now.
        writes[head].command = .time
        head += 1
        departed += 1
        if departed == examined { (lastUses, liveUses) = ([:], 0) }
        guard head == writes.count || head > max(writes.count / 2, 1_024) else { return }
        writes.removeFirst(head)
        head = 0
    }

    mutating func take(where matches: (WaitingWrite) -> Bool) -> [WaitingWrite] {
        guard ahead.contains(where: matches) || writes[head...].contains(where: matches) else {
            return []
        }
        let all = ahead.reversed() + writes[head...]
        self = WaitingWrites()
        writes = all.filter { !matches($0) }
        bytes = writes.reduce(0) { $0 + $1.bytes }
        return all.filter(matches)
    }

    /// Moves the new small writes to the front. Returns `false` if none may pass.
    mutating func letSmallOnesPass(at tick: Int, in machine: borrowing StateMachine) -> Bool {
        guard ahead.isEmpty else { return false }
        if lastUses.count > 2 * liveUses {
            lastUses = lastUses.filter { $0.value > departed }
            liveUses = lastUses.count
        }
        if passed.tick != tick { passed = (tick, 0) }
        examined = max(examined, departed)
        let new = Array(writes[(head + examined - departed)...])
        writes.removeLast(new.count)
        for var write in new {
            let footprint = write.command.footprint(in: machine)
            let hashes = (footprint ?? []) + [write.token.client]
            write.isAhead =
                write.bytes <= Limits.smallWriteBytes && passed.bytes < Self.passedBytesPerTick
                && footprint != nil && hashes.allSatisfy { lastUses[$0] ?? 0 <= departed }
            if write.isAhead {
                passed.bytes += write.bytes + Limits.entryOverheadBytes
                ahead.append(write)
            } else {
                examined += 1
                for hash in hashes { lastUses[hash] = examined }
                writes.append(write)
            }
        }
        ahead.reverse()
        return !ahead.isEmpty
    }
}

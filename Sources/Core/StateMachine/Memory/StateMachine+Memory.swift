// Reports what fills a group's memory, and lets its replica manage that memory. Nothing here is
// replicated.

import Keyspace

/// The memory of what a `Trim` can free, in bytes.
package struct HistoryBytes: Equatable, Sendable {
    package var tombstones = 0
    package var devices = 0
    package var events = 0

    package init() {}
}

extension StateMachine {
    /// Returns the part that counts toward an application's share; with `nil`, all.
    package func history(of scope: ApplicationScope?) -> HistoryBytes {
        var history = HistoryBytes()
        for (index, counts) in sessionUsage.all.enumerated() where index == scope?.id.index ?? index
        {
            history.tombstones += counts.tombstoneBytes
            history.devices += counts.deviceBytes
        }
        history.events = scope == nil ? events.byteCount : 0
        return history
    }

    package static let memoryPartNames = [
        "sessions", "keys", "tombstones", "devices", "events", "marks", "free_slots",
    ]

    /// They add up to `memoryBytes`.
    package var memoryParts: [Int] {
        let old = history(of: nil)
        let sessions = sessionUsage.all.reduce(subjects.memoryBytes + agents.wholeBytes) {
            $0 + $1.sessions.bytes - $1.sessions.count * Limits.subjectOverheadBytes
        }
        let others = [
            old.tombstones, old.devices, old.events,
            keyspace.sessionKeys.memoryBytes + keyspace.importMarkBytes,
            records.free.count * KeyspaceLimits.freeSlotBytes,
        ]
        return [sessions, memoryBytes - others.reduce(sessions, +)] + others
    }

    /// Starts or ends the count of `PinnedRecords`.
    package mutating func setPinned(_ isPinned: Bool) {
        records.pinned = PinnedRecords(slots: isPinned ? records.slots : 0)
    }

    /// See `Keyspace.relocate`.
    package mutating func relocate(
        _ range: Range<Int>,
        where isChosen: (UnsafeRawBufferPointer) -> Bool
    ) -> Int {
        keyspace.relocate(range, where: isChosen) + sessions.relocate(range, where: isChosen)
            + subjects.index.relocate(range, where: isChosen)
            + deviceIndex.relocate(range, where: isChosen)
    }

    /// What a node still needs while it loads a snapshot. No request may be served from it.
    package var withoutRecords: StateMachine {
        var rest = StateMachine(seed: keyspace.seed, level: level)
        rest.time = time
        rest.isTogether = isTogether
        rest.users = users
        rest.applications = applications
        rest.counters = counters
        rest.signals = signals
        rest.events = events
        rest.keyspace.sessionKeys = keyspace.sessionKeys
        return rest
    }
}

// Tracks the memberships that a node may still need: the snapshot's, and those in later log
// entries. The newest is in force (dissertation section 4.1: "a server always uses the latest
// configuration in its log, regardless of whether the entry is committed"). Truncating the log
// rolls back the memberships in the removed entries. The oldest membership is never rolled back, so
// the history is never empty.

/// The memberships of a log, by the index from which each is in force.
package struct MembershipHistory: Hashable, Sendable {
    private struct Change: Hashable, Sendable {
        var index: LogIndex
        var membership: Membership
    }

    /// Ascending by index; never empty.
    private var changes: [Change]

    init(_ mark: SnapshotMark) {
        changes = [Change(index: mark.position.index, membership: mark.membership)]
    }

    var current: Membership { changes[changes.count - 1].membership }

    /// The index of the entry or snapshot that contains the current membership.
    package var currentIndex: LogIndex { changes[changes.count - 1].index }

    /// Returns the membership in force at the entry at `index`, which is not before the snapshot.
    func membership(at index: LogIndex) -> Membership {
        // The first one applies from the snapshot on.
        (changes.last { $0.index <= index } ?? changes[0]).membership
    }

    /// Records an appended entry. Returns `false` if it does not change the membership.
    mutating func append(_ entry: Entry) -> Bool {
        guard case .membership(let membership) = entry.content else { return false }
        precondition(entry.index > currentIndex)
        changes.append(Change(index: entry.index, membership: membership))
        return true
    }

    /// Forgets the memberships from `index` on, which were removed from the log. Returns `false` if
    /// that does not change the membership.
    mutating func truncate(from index: LogIndex) -> Bool {
        let before = changes.count
        while changes.count > 1, changes[changes.count - 1].index >= index { changes.removeLast() }
        return changes.count != before
    }

    /// Forgets the memberships that a snapshot at `index` replaces.
    mutating func compact(through index: LogIndex) {
        while changes.count > 1, changes[1].index <= index { changes.removeFirst() }
    }

    /// Restarts the history from an installed snapshot. `keepingSuffix` keeps the memberships in
    /// the log after it.
    mutating func restart(at mark: SnapshotMark, keepingSuffix: Bool) {
        let suffix = changes.dropFirst().filter { $0.index > mark.position.index }
        self = MembershipHistory(mark)
        if keepingSuffix { changes += suffix }
    }
}

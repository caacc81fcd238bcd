// Records which session keys the running command creates and deletes. Only the state at its end
// counts: a transaction that deletes a key and writes it again has saved a session.

package import Bytes

package struct SessionKeyEvent: Equatable, Sendable {
    package enum Kind: Equatable, Sendable {
        case created, deleted, expired
        /// The key has got another owner.
        case attached
        case renamed(to: SessionHandle)
        /// A write would have brought the key back.
        case prevented
        /// All keys of a database. An event for each would displace all others.
        case flushed
        /// One of those keys, which only counts.
        case swept
        /// A rule was removed, or exempts other keys.
        case uncovered
    }

    package let kind: Kind
    package let handle: SessionHandle
    package let database: UInt8
    package let owners: [Attachment]
}

struct KeyJournal: Sendable {
    struct Change: Sendable {
        let rule: Int
        let handle: SessionHandle
        let didExist: Bool
        /// The key's record now.
        var record: RecordID?
        /// The memory that it had when it was removed.
        var removedBytes = 0
        /// Whether a write has asked for the key's absence.
        var isClaimed = false
        /// Whether it was saved by a client that knew of its mark.
        var isReused = false
        /// The position of the change of the key that this one was renamed to.
        var successor: Int?
    }

    var changes: [Change] = []
    var events: [SessionKeyEvent] = []
    /// The number of publications before the first change.
    var publicationCount = 0
    private var positions: [UInt64: Int] = [:]

    var isEmpty: Bool { changes.isEmpty && events.isEmpty }

    mutating func report(
        _ kind: SessionKeyEvent.Kind,
        _ handle: SessionHandle,
        in database: UInt8,
        owners: [Attachment] = []
    ) {
        events.append(.init(kind: kind, handle: handle, database: database, owners: owners))
    }

    /// Most commands change one key, which needs no dictionary.
    func position(of handle: SessionHandle) -> Int? {
        changes.first?.handle == handle ? 0 : positions[handle.high]
    }

    /// Records that a key has appeared as `record`, or has disappeared.
    mutating func note(_ handle: SessionHandle, of rule: Int, is record: RecordID?) {
        if let known = position(of: handle) { return changes[known].record = record }
        if !changes.isEmpty { positions[handle.high] = changes.count }
        changes.append(Change(rule: rule, handle: handle, didExist: record == nil, record: record))
    }
}

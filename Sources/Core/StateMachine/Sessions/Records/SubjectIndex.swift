// Lists the sessions of each subject (the user who owns them). For each subject with a session it
// keeps the record numbers of its sessions, in the order in which their ids were issued. The
// subject's bytes are not stored again: they are read from the first session. A list is removed
// with its last session.
//
// The index is derived from the records: a snapshot does not contain it, and the decoder rebuilds
// it in the order of the sequence numbers.

import Keyspace

struct SubjectIndex: Sendable {
    /// Most subjects have one session, for which an array would take 48 bytes more.
    enum List {
        case one(RecordID)
        /// At least two sessions, or none at an unused position.
        case several([RecordID])

        var sessions: [RecordID] {
            switch self {
            case .one(let session): [session]
            case .several(let sessions): sessions
            }
        }

        var first: RecordID? {
            switch self {
            case .one(let session): session
            case .several(let sessions): sessions.first
            }
        }
    }

    /// Maps a subject's hash to its position in `lists`, which is stored in `Entry.record`.
    var index = HashIndex()
    private(set) var lists = PagedArray<List>()
    /// The unused positions in `lists`.
    private var free = PagedArray<RecordID>()
    /// Subjects with at least two sessions.
    private var arrayCount = 0

    /// Subjects with at least one session.
    var count: Int { index.count }

    var memoryBytes: Int {
        count * Limits.subjectOverheadBytes + arrayCount * Limits.subjectArrayBytes
    }

    /// Returns the subject's sessions, oldest id first, including expired ones not yet removed.
    func sessions(
        of subject: ArraySlice<UInt8>,
        hash: UInt32,
        in records: RecordTable
    ) -> [RecordID] {
        guard let list = list(of: subject, hash: hash, in: records) else { return [] }
        return lists[Int(list)].sessions
    }

    /// Adds the newest session of `subject`.
    mutating func append(
        _ session: RecordID,
        subject: ArraySlice<UInt8>,
        hash: UInt32,
        in records: RecordTable
    ) {
        if let list = list(of: subject, hash: hash, in: records) {
            change(list) { $0.append(session) }
        } else if free.count > 0 {
            let list = free.removeLast()
            lists[Int(list)] = .one(session)
            index.insert(list, hash: hash)
        } else {
            lists.append(.one(session))
            index.insert(RecordID(lists.count - 1), hash: hash)
        }
    }

    /// Removes a session, whose record must still exist.
    mutating func remove(
        _ session: RecordID,
        subject: ArraySlice<UInt8>,
        hash: UInt32,
        in records: RecordTable
    ) {
        guard let list = list(of: subject, hash: hash, in: records),
            let position = lists[Int(list)].sessions.firstIndex(of: session)
        else { preconditionFailure("a session is missing from its subject's list") }
        change(list) { $0.remove(at: position) }
        guard lists[Int(list)].first == nil else { return }
        index.remove(list, hash: hash)
        free.append(list)
    }

    private mutating func change(_ list: RecordID, _ body: (inout [RecordID]) -> Void) {
        var sessions = lists[Int(list)].sessions
        // With only one reference, `body` does not copy the array.
        lists[Int(list)] = .several([])
        if sessions.count > 1 { arrayCount -= 1 }
        body(&sessions)
        if sessions.count > 1 { arrayCount += 1 }
        guard let first = sessions.first else { return }
        lists[Int(list)] = sessions.count == 1 ? .one(first) : .several(sessions)
    }

    private func list(
        of subject: ArraySlice<UInt8>,
        hash: UInt32,
        in records: RecordTable
    ) -> RecordID? {
        for entry in index.candidates(for: hash) where entry.hash == hash {
            guard let first = lists[Int(entry.record)].first else {
                preconditionFailure("a subject without sessions")
            }
            let stored = SessionView(payload: records.payload(first)).subject
            if stored.span.bytes.isEqual(to: subject.span.bytes) { return entry.record }
        }
        return nil
    }
}

// Read-only queries of sessions, users, policies and events. Expiry is decided by machine time, the
// latest timestamp applied from the log.

package import Bytes
package import Keyspace

extension StateMachine {
    /// Returns a live session by its handle, for callers that need no secret; `nil` if there is
    /// none.
    package func session(_ handle: SessionHandle) -> SessionView? {
        storedRecord(handle, hash: hash(handle)).flatMap { liveView($0) }
    }

    /// Returns the subject's live sessions, in the order in which their ids were issued.
    package func list(_ subject: ArraySlice<UInt8>, in application: ApplicationID = .default)
        -> [SessionView]
    {
        subjects.sessions(of: subject, hash: hash(subject, in: application), in: records)
            .compactMap { liveView($0) }
    }

    /// Returns at least the number of the subject's sessions and attached keys.
    package func sessionCount(of subject: ArraySlice<UInt8>, in application: ApplicationID) -> Int {
        subjects.sessions(of: subject, hash: hash(subject, in: application), in: records).count
            + (0..<UInt8(Database.selectable)).reduce(0) {
                $0 + keyspace.attachmentCount(of: subject, in: $1)
            }
    }

    /// Whether the group has never had a session and currently stores no values.
    package var isUnused: Bool { nextSequence == 1 && records.count == 0 }

    /// All users, sorted by name.
    package var userList: [User] { users.all }

    /// Whether a release before level 7 serves only local clients while there are no users.
    package var isClosed: Bool { users.isClosed }

    /// All policies that were set or whose sessions were ended, sorted by name.
    package var policyList: [SessionPolicy] { policies.all.map(\.policy) }

    /// Returns up to `Limits.eventsPerRead` events after `id`, oldest first; if `id` is `nil`,
    /// starts at the oldest retained event. Returns `nil` if requested events were dropped, or if
    /// `id` is ahead of this group's events.
    package func eventBatch(after id: EventID?, limit: Int, _ selection: EventSelection)
        -> EventBatch?
    {
        events.batch(after: id, limit: min(limit, Limits.eventsPerRead), selection)
    }

    /// Returns up to `Limits.eventsPerRead` of a subject's events, newest first.
    package func history(
        of subject: ArraySlice<UInt8>,
        in scope: ApplicationScope = .whole,
        before end: EventID? = nil,
        limit: Int
    ) -> [SessionEvent] {
        events.newest(min(limit, Limits.eventsPerRead), of: subject, in: scope, before: end)
    }

    /// The time from which all events are kept; `nil` if none was ever dropped.
    package var allEventsSince: MachineTime? {
        guard events.lastDroppedID != .zero else { return nil }
        return events.chunks.dropFirst(events.thinnedCount).first?.firstTime ?? time
    }

    /// Returns the newest events of some kinds, newest first.
    package func newestEvents(limit: Int, of topics: [EventTopic]) -> [SessionEvent] {
        let bits = topics.reduce(0) { $0 | $1.bit }
        let chunks = events.chunks.indices.filter { events.chunks[$0].topics & bits != 0 }
        return events.newest(limit, in: chunks) {
            EventTopic($0.kind, reason: $0.reason).bit & bits != 0
        }
    }

    package var lastEvent: EventID { events.lastID }
}

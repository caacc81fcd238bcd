// Reads the audit trail: session events and cluster administration events. Administration events
// have no session, so readers of `SessionEvent`s do not receive them.

import HoldfastWire

/// A session event or an administration event.
package struct AuditEvent: Hashable, Sendable {
    package var id: String
    /// The event type as the server sent it. For session events, one of `SessionEvent.Kind`.
    package var kind: String
    package var at: Timestamp
    /// The session's handle; `nil` for an administration event.
    package var handle: String?
    package var subject: String
    package var reason: String
    /// The user or actor that caused the event; empty if not given.
    package var by: String
    package var ip: String
    /// The session's new handle, if the event is a rotation.
    package var successor: String?
    /// The number of occurrences; 0 if this kind of event is not counted.
    package var count: Int64
    /// `nil` for the default application, and for the cluster.
    package var application: String?
}

/// One page of the audit trail, with the cursor for the next page.
package struct AuditPage: Hashable, Sendable {
    package var events: [AuditEvent]
    package var cursor: EventCursor
    /// The number of shard groups that discarded events before the reader fetched them.
    package var lostGroups: Int
}

extension Sessions {
    /// Reads one page of events, at most `limit` per shard group. Requires the `operator` role if
    /// the cluster has users.
    package func auditPage(
        after cursor: EventCursor,
        limit: Int
    ) async throws(HoldfastError) -> AuditPage {
        let words = Arguments("HOLDFAST", "EVENTS", "AFTER", cursor.rawValue, "COUNT", "\(limit)")
        let map = try ReplyMap(await send(words, nil, .read, nil), "EVENTS")
        return AuditPage(
            events: try map.items("events").map(AuditEvent.init),
            cursor: EventCursor(rawValue: try map.text("cursor")),
            lostGroups: Int(clamping: try map.number("lost"))
        )
    }

}

extension AuditEvent {
    fileprivate init(_ reply: RESPValue) throws(HoldfastError) {
        let map = try ReplyMap(reply, "EVENTS")
        id = try map.text("id")
        kind = try map.text("kind")
        at = try map.time("at")
        handle = try map.textIfPresent("handle")
        subject = try map.text("subject")
        reason = try map.text("reason")
        by = try map.text("by")
        ip = try map.text("ip")
        successor = try map.textIfPresent("successor")
        count = map.has("count") ? try map.number("count") : 0
        application = try map.textIfPresent("app")
    }
}

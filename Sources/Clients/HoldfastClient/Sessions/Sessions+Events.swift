// Reads session events page by page. Each page has a cursor. A reader that stores the cursor
// atomically with the results of the page resumes after a crash without a gap or a duplicate,
// provided that the server still retains the events after the cursor.

import HoldfastWire

extension Sessions {
    /// Reads the events of all sessions, starting at a cursor.
    ///
    /// ```swift
    /// for try await page in client.sessions.events(after: saved) {
    ///     for event in page.events { audit(event) }
    ///     save(page.cursor)
    /// }
    /// ```
    ///
    /// The server retains about 40,000 events per shard group, for 30 days. If a reader falls
    /// further behind, ``EventPage/lostGroups`` reports the loss, and reading continues with the
    /// oldest retained events.
    ///
    /// - Parameters:
    ///   - cursor: The last page's cursor, or ``EventCursor/start`` or ``EventCursor/now``.
    ///   - interval: How long to wait before the next request if there are no new events.
    /// - Returns: An endless sequence of pages. Iteration throws ``HoldfastError`` if the cluster
    ///   cannot be reached, and ends when the task is cancelled; to continue, start again with the
    ///   last cursor.
    public func events(
        after cursor: EventCursor = .now,
        every interval: Duration = .milliseconds(500)
    ) -> SessionEvents {
        SessionEvents(sessions: self, cursor: cursor, interval: interval)
    }

    /// Reads one page of events. `limit` is the maximum number of events per shard group, 1 to
    /// 1,000, or `nil` for the server's default.
    ///
    /// - Returns: The events after the cursor; there may be none.
    public func eventPage(
        after cursor: EventCursor,
        limit: Int? = nil,
        deadline: Duration? = nil
    ) async throws(HoldfastError) -> EventPage {
        var arguments = Arguments("SESSION", "EVENTS", "*", "AFTER", cursor.rawValue)
        if let limit {
            guard 1...1_000 ~= limit else { throw .invalid("the limit must be 1 to 1,000") }
            arguments.addOption("COUNT", String(limit))
        }
        return try EventPage(await send(arguments, nil, .read, deadline))
    }
}

/// The opaque position of an event reader. Store its raw value to resume later.
public struct EventCursor: Hashable, Sendable {
    /// The cursor as a string.
    public var rawValue: String

    /// Creates a cursor from its raw value.
    public init(rawValue: String) { self.rawValue = rawValue }

    /// The position before the oldest event that is kept.
    public static let start = EventCursor(rawValue: "0")
    /// The position after the newest event: only later events are returned.
    public static let now = EventCursor(rawValue: "$")
}

/// Events, and the reader's position after them.
public struct EventPage: Hashable, Sendable {
    /// The events, in chronological order for each subject.
    public var events: [SessionEvent]
    /// The cursor for the next page.
    public var cursor: EventCursor
    /// The number of shard groups in which the reader fell too far behind and missed events.
    public var lostGroups: Int
}

/// Something that happened to a session.
public struct SessionEvent: Hashable, Sendable {
    /// What happened. Newer servers may add kinds.
    public struct Kind: Hashable, Sendable, CustomStringConvertible {
        /// The kind's name as the server sent it.
        public var rawValue: String

        /// Creates a kind from its raw value.
        public init(rawValue: String) { self.rawValue = rawValue }

        /// The session was created by a login.
        public static let created = Kind(rawValue: "created")
        /// The session was renewed.
        public static let renewed = Kind(rawValue: "renewed")
        /// The session got a new token; see ``SessionEvent/successor``.
        public static let rotated = Kind(rawValue: "rotated")
        /// The session reached a timeout. The reason is `idle` or `absolute`.
        public static let expired = Kind(rawValue: "expired")
        /// The session was ended.
        public static let revoked = Kind(rawValue: "revoked")
        /// The session's token was presented from an origin that does not match; the reason names
        /// the difference.
        public static let mismatch = Kind(rawValue: "mismatch")
        /// A login was refused, because the subject has reached its session limit.
        public static let limitReached = Kind(rawValue: "limit-reached")
        /// A token was presented after it became invalid; the reason gives the cause. If the reason
        /// is `rotated` or `refreshed`, the token may have been stolen.
        public static let usedAfterEnd = Kind(rawValue: "used-after-end")
        /// The session was used from a new place. The reason is the place's label, if it has one.
        public static let moved = Kind(rawValue: "moved")
        /// The session was used from two places in turn. The reason is as for ``moved``.
        public static let twoPlaces = Kind(rawValue: "two-places")
        /// A login came from a new device. The reason is its ``SessionOptions/device``.
        public static let newDevice = Kind(rawValue: "new-device")

        /// The raw value.
        public var description: String { rawValue }
    }

    /// Identifies the event within its shard group.
    public var id: String
    /// What happened.
    public var kind: Kind
    /// When it took effect.
    public var at: Timestamp
    /// The session's handle.
    public var handle: SessionHandle
    /// The session's subject; empty if it is no longer known, or was erased.
    public var subject: String
    /// The reason for the event; empty if not given.
    public var reason: String
    /// Who ended the session; empty if not given.
    public var by: String
    /// The network address of the request; empty if not given.
    public var ip: String
    /// The session's new handle, if the event is a rotation.
    public var successor: SessionHandle?
    /// What else is known if a replaced token of a live session was presented.
    public var incident: Incident?

    /// A sign that two parties have had a session's token. Either may be its owner.
    public struct Incident: Hashable, Sendable {
        /// The address of the party with the newer token; empty if it is not known.
        public var otherIP: String
        /// The label of the session's device; empty if not given.
        public var device: String
        /// Whether the incident has ended the session.
        public var hasEnded: Bool
        /// All of it in one English sentence.
        public var summary: String
    }
}

/// Pages of events; see ``Sessions/events(after:every:)``.
public struct SessionEvents: AsyncSequence, Sendable {
    let sessions: Sessions
    let cursor: EventCursor
    let interval: Duration

    /// Creates an iterator that starts at the cursor.
    public func makeAsyncIterator() -> Iterator {
        Iterator(sessions: sessions, cursor: cursor, interval: interval)
    }

    /// Reads one page after the other.
    public struct Iterator: AsyncIteratorProtocol {
        let sessions: Sessions
        var cursor: EventCursor
        let interval: Duration
        var isFirst = true

        /// Returns the next page that has events or reports lost ones. The first page is returned
        /// even if it is empty, so that the caller gets a cursor.
        ///
        /// - Returns: The page; `nil` if the task was cancelled.
        /// - Throws: ``HoldfastError``.
        public mutating func next() async throws -> EventPage? {
            while true {
                let page: EventPage
                do throws(HoldfastError) {
                    page = try await sessions.eventPage(after: cursor)
                } catch {
                    guard error.code != .cancelled else { return nil }
                    throw error
                }
                cursor = page.cursor
                // A reader that starts at the newest event needs this cursor, or it misses events
                // if it restarts before the next page.
                let shouldDeliver = isFirst || !page.events.isEmpty || page.lostGroups > 0
                isFirst = false
                if shouldDeliver { return page }
                // The server does not push events, so this polls it.
                guard await Router.sleepUnlessCancelled(for: interval) else { return nil }
            }
        }
    }
}

extension EventPage {
    init(_ reply: RESPValue) throws(HoldfastError) {
        let map = try ReplyMap(reply, "SESSION EVENTS")
        cursor = EventCursor(rawValue: try map.text("cursor"))
        lostGroups = Int(clamping: try map.number("lost"))
        events = try map.items("events").map(SessionEvent.init)
    }
}

extension SessionEvent {
    init(_ reply: RESPValue) throws(HoldfastError) {
        let map = try ReplyMap(reply, "SESSION EVENTS")
        self.init(
            id: try map.text("id"),
            kind: Kind(rawValue: try map.text("kind")),
            at: try map.time("at"),
            handle: try map.handle(),
            subject: try map.text("subject"),
            reason: try map.text("reason"),
            by: try map.text("by"),
            ip: try map.text("ip"),
            successor: map.has("successor") ? try map.handle("successor") : nil
        )
        guard map.has("summary") else { return }
        incident = Incident(
            otherIP: try map.text("other-ip"),
            device: try map.text("device"),
            hasEnded: try map.text("outcome") == "ended",
            summary: try map.text("summary")
        )
    }
}

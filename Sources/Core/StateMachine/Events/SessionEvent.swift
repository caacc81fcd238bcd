// Session events, for audit trails and for applications that react to them. Events are part of the
// replicated state and created while an entry is applied. So all replicas have the same events, and
// a reader can continue at another leader.
//
// The first group also has the events of cluster administration (`Administration.swift`). Readers
// get them only on request: clients written for the first release expect a session in each event.

package import Bytes
package import Keyspace

/// The id of an event in its group: the log index of the entry that caused it, and its position
/// among that entry's events. Ids increase over time.
package struct EventID: Hashable, Comparable, Sendable {
    package var index: UInt64
    /// The zero-based position among the entry's events.
    package var ordinal: UInt32

    package init(index: UInt64, ordinal: UInt32) {
        self.index = index
        self.ordinal = ordinal
    }

    /// The id before the first event.
    package static let zero = EventID(index: 0, ordinal: 0)

    /// The next id of the same entry.
    var next: EventID { EventID(index: index, ordinal: ordinal + 1) }

    package static func < (left: EventID, right: EventID) -> Bool {
        left.index == right.index ? left.ordinal < right.ordinal : left.index < right.index
    }
}

package struct SessionEvent: Equatable, Sendable {
    package enum Kind: UInt8, Sendable, CaseIterable {
        case created = 1
        /// A deadline moved by `Limits.reportInterval` or more. Smaller changes cause no event:
        /// clients that renew at every request would displace all other events. For a
        /// refresh, `reason` is `refresh` or `login`.
        case renewed = 2
        /// `successor` is the new handle.
        case rotated = 3
        /// `reason` is `idle` or `absolute`.
        case expired = 4
        case revoked = 5
        /// `reason` names the properties that do not match the session's binding.
        case mismatch = 6
        /// A login was rejected: the subject has reached its session limit.
        case limitReached = 7
        /// `reason` is how the session ended.
        case usedAfterEnd = 8
        /// `reason` is the place's label, as for `twoPlaces`; see `Places`.
        case moved = 9
        case twoPlaces = 10
        /// `reason` is the name of the device.
        case newDevice = 11

        // Administrative changes. The subject is the name of the changed item.
        /// `reason` is the role, as for `roleChanged`.
        case userAdded = 32
        case userRemoved = 33
        case userEnabled = 34
        case userDisabled = 35
        /// `reason` names the `PasswordStep`; it is empty if the password was replaced at once.
        case passwordChanged = 36
        case roleChanged = 37
        /// `reason` has the settings as written in the request.
        case policySet = 38
        /// All sessions of the policy were ended, for `reason`.
        case policyEnded = 39
        case levelRaised = 40
        case memberAdded = 41
        case memberPromoted = 42
        case memberRemoved = 43
        /// A node encrypts with a new key.
        case keyChanged = 44
        /// The subject is the rule's prefix, and `reason` has its settings.
        case sessionKeysAdded = 45
        case sessionKeysRemoved = 46
        /// SESSION FORGET has ended `count` sessions. This event is in the group of its subject.
        case forgotten = 47
        /// `reason` has the settings, as for `applicationChanged`.
        case applicationAdded = 48
        case applicationChanged = 49
        case applicationRemoved = 50
        /// `reason` is the user's new application.
        case userMoved = 51
        case backupTaken = 52
        case applicationEmptied = 53

        // Requests that a node refused, `count` times in about a minute. The subject is the node.
        /// Wrong names or passwords.
        case loginRefused = 64
        /// Commands that `actor` has no right to use, or that need a login.
        case commandRefused = 65
        /// More unknown session ids were presented than stale cookies can explain.
        case idsGuessed = 66

        package var isSessionEvent: Bool { rawValue < Self.userAdded.rawValue }
    }

    package var id = EventID.zero
    package var kind: Kind
    package var owner = EventOwner.default
    package var time: MachineTime
    /// Zero if the event is not about a session.
    package var handle: SessionHandle
    /// Empty if no longer known.
    package var subject: ArraySlice<UInt8> = []
    package var reason: ArraySlice<UInt8> = []
    /// The user who ended the session or requested the change.
    package var actor: ArraySlice<UInt8> = []
    /// The address of the request; empty if none was given.
    package var ip: ArraySlice<UInt8> = []
    package var successor: SessionHandle?
    /// For the use of a replaced id or token of a live session.
    package var incident: Incident?
    /// The number of occurrences, for aggregated events.
    package var count: UInt64 = 0

    /// Creates an event of the cluster. The state machine sets its time.
    package init(
        _ kind: Kind,
        of subject: ArraySlice<UInt8>,
        reason: ArraySlice<UInt8> = [],
        by requester: Requester
    ) {
        self.init(kind, SessionHandle(high: 0, low: 0), at: .zero)
        self.subject = subject.prefix(Limits.subjectBytes)
        self.reason = reason.prefix(Limits.reasonBytes)
        actor = requester.user
        ip = requester.address
    }

    init(_ kind: Kind, _ handle: SessionHandle, at time: MachineTime) {
        self.kind = kind
        self.handle = handle
        self.time = time
    }

    init(_ kind: Kind, of session: SessionView, at time: MachineTime) {
        self.init(kind, session.handle, at: time)
        (owner, subject) = (EventOwner(session.application), session.subject)
    }
}

extension SessionView {
    /// Whether a deadline has moved far enough from `old` for the renewal to create an event.
    func hasMovedDeadline(from old: SessionView) -> Bool {
        max(deadline.difference(from: old.deadline), expiresAt.difference(from: old.expiresAt))
            >= Limits.reportInterval
    }
}

// MARK: Encoding

// An event. Numbers without a width are varints, and the four strings are length-prefixed.
//
//     index - previous event's index | ordinal | kind u8 | owner u8, unless it is 0 | time
//     handle (16 bytes) for a session event, otherwise count
//     subject | reason | actor | ip
//     only for a session event: 0, or 1 | the successor's handle, or 2 | an `Incident`

extension ByteWriter {
    mutating func write(_ id: EventID) {
        writeVarint(id.index)
        writeVarint(UInt64(id.ordinal))
    }
}

extension ByteReader {
    mutating func readEventID() throws(DecodeError) -> EventID {
        let index = try readVarint()
        guard let ordinal = UInt32(exactly: try readVarint()) else {
            throw .invalid("event id out of range")
        }
        return EventID(index: index, ordinal: ordinal)
    }
}

extension SessionEvent {
    /// The bit of the kind's byte that announces an owner. From level 4 on.
    static var hasOwner: UInt8 { 0x80 }

    /// At least the encoded size. The numbers, handles and lengths take less than 80 bytes.
    var encodedBytesMax: Int {
        96 + subject.count + reason.count + actor.count + ip.count
            + (incident.map { $0.otherIP.count + $0.device.count } ?? 0)
    }

    /// Encodes the event under `id`. `index` is the log index of the previous event in the chunk;
    /// only the difference is written.
    func encode(into writer: inout some FieldWriter, as id: EventID, after index: UInt64) {
        writer.writeVarint(id.index - index)
        writer.writeVarint(UInt64(id.ordinal))
        writer.write(kind.rawValue | (owner == .default ? 0 : Self.hasOwner))
        if owner != .default { writer.write(owner.byte) }
        writer.writeVarint(time.millisecondsSince1970)
        if kind.isSessionEvent { writer.write(handle) } else { writer.writeVarint(count) }
        writer.writeLengthPrefixed(subject)
        writer.writeLengthPrefixed(reason)
        writer.writeLengthPrefixed(actor)
        writer.writeLengthPrefixed(ip)
        guard kind.isSessionEvent else { return }
        guard let incident else { return writer.writeOptional(successor) { $0.write($1) } }
        writer.write(Incident.tag)
        incident.encode(into: &writer)
    }

    init(from reader: inout ByteReader, after index: UInt64) throws(DecodeError) {
        let (sum, isOverflow) = index.addingReportingOverflow(try reader.readVarint())
        let ordinal = UInt32(exactly: try reader.readVarint())
        guard !isOverflow, let ordinal else { throw .invalid("event id out of range") }
        id = EventID(index: sum, ordinal: ordinal)
        let byte = try reader.readUInt8()
        guard let kind = Kind(rawValue: byte & ~Self.hasOwner) else { throw .unknownTag(byte) }
        self.kind = kind
        if byte & Self.hasOwner != 0 { owner = try EventOwner(from: &reader) }
        time = try reader.readTime()
        handle = SessionHandle(high: 0, low: 0)
        if kind.isSessionEvent {
            handle = try reader.readHandle()
        } else {
            count = try reader.readVarint()
        }
        subject = try reader.readLengthPrefixed(limit: Limits.subjectBytes)
        reason = try reader.readLengthPrefixed(limit: Limits.reasonBytes)
        actor = try reader.readLengthPrefixed(limit: Limits.reasonBytes)
        ip = try reader.readLengthPrefixed(limit: Limits.labelBytes)
        guard kind.isSessionEvent else { return }
        switch try reader.readUInt8() {
        case 0: break
        case 1: successor = try reader.readHandle()
        case Incident.tag: incident = try Incident(from: &reader)
        case let tag: throw .unknownTag(tag)
        }
    }
}

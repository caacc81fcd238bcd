// Frees history, so that logins have room: events, tombstones and known devices.
// A leader chooses what goes (`MemoryRelief`), and the state machine checks each record.
//
// An id without its tombstone is unknown, so it stays refused. A tombstone must never go
//   - in its first ten minutes: a late retry of the login could create its session again,
//   - within its policy's REMEMBER,
//   - while it leads to a session: a logout by the old id would miss that session.

import Bytes
package import Keyspace

package struct Trim: Equatable, Sendable {
    /// The size beyond which the oldest events go.
    package var eventBytes = Int.max
    /// The same for the marks of session keys in these databases. Only old entries have that.
    var markBytes = Int.max
    var databases = DatabaseSet.all
    /// Tombstones, and records of devices.
    package var records: [RecordID] = []
    /// A record of a later date stays: its number was reused, or its subject has logged in.
    package var latest = MachineTime.zero

    /// Removing them takes about two milliseconds.
    package static let recordsMax = 2_048

    package init() {}

    var level: ClusterLevel { records.isEmpty && databases == .all ? .fourth : .fifth }

    func encode(into writer: inout ByteWriter) {
        writer.writeCount(markBytes)
        writer.writeCount(eventBytes)
        guard level >= .fifth else { return }
        writer.writeCount(Int(databases.bits))
        writer.writeVarint(latest.millisecondsSince1970)
        writer.writeCount(records.count)
        for record in records { writer.writeCount(Int(record)) }
    }

    init(from reader: inout ByteReader, at level: ClusterLevel) throws(DecodeError) {
        markBytes = try reader.readCount(limit: .max)
        eventBytes = try reader.readCount(limit: .max)
        guard level >= .fifth else { return }
        databases.bits = UInt16(try reader.readCount(limit: Int(UInt16.max)))
        latest = try reader.readTime()
        records = try reader.readList(limit: Self.recordsMax, bytesMin: 1) {
            reader throws(DecodeError) in
            RecordID(try reader.readCount(limit: KeyspaceLimits.recordSlots))
        }
        guard self.level == level else { throw .invalid("a trim that needs no level 5") }
    }
}

extension StateMachine {
    /// Returns the number of records that were removed.
    mutating func apply(_ trim: Trim) -> Outcome {
        keyspace.sessionKeys.evictMarks(
            beyond: trim.markBytes,
            in: trim.databases.contains,
            at: time
        )
        events.trim(to: trim.eventBytes)
        let before = records.count
        for record in trim.records where record < records.slots {
            guard let date = dateIfTrimmable(record, at: time), date <= trim.latest else {
                continue
            }
            if records.kind(record) == .devices {
                removeDevices(in: record)
            } else {
                removeTombstone(record)
            }
        }
        return .integer(before - records.count)
    }

    /// Returns the end of a session, or the last login of a subject; `nil` if the record must stay.
    func dateIfTrimmable(_ id: RecordID, at now: MachineTime) -> MachineTime? {
        let payload = records.payload(id)
        if payload.first == RecordKind.devices.rawValue {
            return records.deadline(id)?.before(Limits.deviceLifetime)
        }
        guard payload.first == RecordKind.tombstone.rawValue else { return nil }
        let tombstone = TombstoneView(payload: payload)
        let age = now.duration(since: tombstone.endedAt)
        guard age >= Limits.tombstoneFloor else { return nil }
        let (link, tail) = tombstone.ending
        // A tombstone from below level 5 may belong to any policy.
        let retention = tail.retention ?? policies.all.lazy.map(\.policy.tombstoneRetention).max()
        guard age >= retention ?? .zero else { return nil }
        // A chain without a session goes from its newest link backward, so no walk is needed.
        return link.flatMap(record(of:)) == nil ? tombstone.endedAt : nil
    }
}

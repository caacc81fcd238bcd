// SESSION FORGET: erases what the group's state has about a subject.
//
// Its events stay, without their texts: a reader of events must still get
// each ended handle. Tombstones have no subject, so they are found by those events.

import Bytes
import Keyspace

package struct ForgetSubject: Equatable, Sendable {
    package var subject: ArraySlice<UInt8>
    var actor: ArraySlice<UInt8>
    package var application = ApplicationID.default
    package var databases = DatabaseSet.all
    /// `false` in the other groups, which have only attached keys and do not report the erasure.
    package var isInOwnGroup = true

    var scope: ApplicationScope { ApplicationScope(id: application, databases: databases) }

    fileprivate static let note = RevocationNote(reason: ArraySlice("forgotten".utf8))

    package init(subject: ArraySlice<UInt8>, by actor: ArraySlice<UInt8> = []) {
        (self.subject, self.actor) = (subject, actor)
    }

    func encode(into writer: inout ByteWriter) {
        writer.writeLengthPrefixed(subject)
        writer.writeLengthPrefixed(actor)
    }

    init(from reader: inout ByteReader, tag: UInt8) throws(DecodeError) {
        isInOwnGroup = tag == CommandTag.forget.rawValue
        subject = try reader.readLengthPrefixed(limit: Limits.subjectBytes)
        actor = try reader.readLengthPrefixed(limit: Limits.reasonBytes)
    }
}

extension StateMachine {
    mutating func apply(_ forget: ForgetSubject) -> Outcome {
        let (application, owner) = (forget.application, EventOwner(forget.application))
        let live = liveSessions(of: forget.subject, hash: hash(forget.subject, in: application))
        for record in live {
            revoke(record, ForgetSubject.note, at: time)
            anonymize(tombstone: record)
        }
        let keys = keyspace.attachments(of: forget.subject, in: forget.databases.numbers)
        // A reason would tell a key's other owners of the erasure.
        let count = live.count + end(keys, RevocationNote())
        if let record = devicesRecord(of: forget.subject, in: application) {
            removeDevices(in: record)
        }
        let chunks = events.chunksToErase(for: forget.subject, in: forget.scope)
        records.steps &+= EventLog.steps(changing: chunks.count)
        var handles: [SessionHandle] = []
        events.change(chunks) { event in
            guard event.kind.isSessionEvent, event.owner.isIn(forget.scope) else { return }
            // An event that has lost its subject may be this subject's.
            if event.subject.isEmpty { event.ip = [] }
            guard event.subject == forget.subject else { return }
            handles.append(event.handle)
            (event.subject, event.ip, event.actor) = ([], [], [])
            event.incident = event.incident.map {
                Incident(otherIP: [], device: [], hasEnded: $0.hasEnded)
            }
            if !event.kind.hasFixedReasons, event.reason != ForgetSubject.note.reason {
                event.reason = []
            }
        }
        for handle in handles {
            if let record = storedRecord(handle, hash: hash(handle)),
                ApplicationID(ofRecord: records.payload(record)) == application
            {
                anonymize(tombstone: record)
            }
        }
        guard forget.isInOwnGroup else { return .revoked(count) }
        let requester = Requester(user: forget.actor, address: [])
        var event = SessionEvent(.forgotten, of: forget.subject, by: requester)
        (event.owner, event.count) = (owner, UInt64(count))
        report([event])
        signals.forgotten &+= 1
        return .revoked(count)
    }

    /// Erases a tombstone's note, and keeps a later use of its id out of the events.
    private mutating func anonymize(tombstone record: RecordID) {
        let tombstone = TombstoneView(payload: records.payload(record))
        guard tombstone.payload.first == RecordKind.tombstone.rawValue else { return }
        var writer = ByteWriter(capacity: tombstone.payload.count)
        writer.write(tombstone.payload[..<SessionLayout.tombstoneOwner])
        writer.write(tombstone.application.flags(with: true))
        writer.write(tombstone.note == ForgetSubject.note ? tombstone.note : RevocationNote())
        writer.write(tombstone.payload[tombstone.endingStart...])
        guard writer.bytes != tombstone.payload else { return }
        replaceRecord(record, with: writer.bytes, deadline: records.deadline(record))
    }
}

extension SessionEvent.Kind {
    /// Whether the reason is never a text from outside.
    fileprivate var hasFixedReasons: Bool {
        [.renewed, .expired, .mismatch, .usedAfterEnd].contains(self)
    }
}

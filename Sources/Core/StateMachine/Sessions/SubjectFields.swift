// SESSION SETALL and UNSETALL: one change of the fields in all sessions of a subject, or in none.

import Bytes
import Keyspace

/// Sets and removes fields in all live sessions of a subject.
package struct ChangeSubject: Equatable, Sendable {
    package var subject: ArraySlice<UInt8>
    package var request: RequestID?
    package var fields: [SessionField] = []
    package var removedNames: [ArraySlice<UInt8>] = []
    package var application = ApplicationID.default

    package init(subject: ArraySlice<UInt8>) { self.subject = subject }

    func encode(into writer: inout ByteWriter) {
        writer.writeLengthPrefixed(subject)
        writer.write(request)
        writer.write(fields)
        writer.write(names: removedNames)
    }

    init(from reader: inout ByteReader) throws(DecodeError) {
        subject = try reader.readLengthPrefixed(limit: Limits.subjectBytes)
        request = try reader.readRequest()
        fields = try reader.readFields()
        removedNames = try reader.readNames()
    }
}

extension StateMachine {
    /// Returns the number of the subject's sessions. If one of them remembers the request, it has
    /// run: a retry must neither undo a later change nor reach a later login.
    mutating func apply(_ request: ChangeSubject) -> Outcome {
        let live = liveSessions(
            of: request.subject,
            hash: hash(request.subject, in: request.application)
        )
        let removed = Set(request.removedNames)
        var changed: [(RecordID, SessionView)] = []
        var work = 0
        defer { records.steps &+= 8 * work }
        for record in live {
            let session = SessionView(payload: records.payload(record))
            guard session.answer(to: request.request) == nil else { return .integer(live.count) }
            let before = session.fields
            let fields = before.filter { !removed.contains($0.name) }.setting(request.fields)
            let version = session.version + (fields == before ? 0 : 1)
            var change = FieldChange(fields: fields, version: version)
            change.remember(.version(version), to: request.request, after: session.requests)
            guard let next = session.with(change) else { return .refused(.tooLarge) }
            work += max(session.payload.count, next.payload.count)
            work += (before.count + 1) * (request.fields.count + Limits.bytesPerFieldChange)
            guard work <= Limits.subjectChangeBytes else { return .refused(.tooManyToChange) }
            changed.append((record, next))
        }
        for (record, session) in changed { store(session, in: record) }
        return .integer(live.count)
    }
}

// Turns a guest's session into a user's. The two have different subjects, and so usually different
// groups. The node that has the request runs three commands, each of which is safe to repeat:
//
//     1. the user's group    creates the session; if it refuses, the guest is untouched
//     2. the guest's group   ends the guest's session and returns its last fields (`HandOver`)
//     3. the user's group    adds those fields, once (`AdoptFields`)
//
// The guest's tombstone keeps the fields for `Limits.retryWindow`, for a retry of this login only.

package import Bytes
import Keyspace

/// Ends a guest's session for the login with the handle `login`.
package struct HandOver: Equatable, Sendable {
    package var id: HashedID
    package var login: SessionHandle

    package init(id: HashedID, login: SessionHandle) {
        (self.id, self.login) = (id, login)
    }

    func encode(into writer: inout ByteWriter) {
        writer.write(id)
        writer.write(login)
    }

    init(from reader: inout ByteReader) throws(DecodeError) {
        id = try reader.readID()
        login = try reader.readHandle()
    }
}

/// Adds a guest's fields to a new session. The login's own fields keep their values.
package struct AdoptFields: Equatable, Sendable {
    package var handle: SessionHandle
    package var fields: [SessionField]

    package init(handle: SessionHandle, fields: [SessionField]) {
        (self.handle, self.fields) = (handle, fields)
    }

    func encode(into writer: inout ByteWriter) {
        writer.write(handle)
        writer.write(fields)
    }

    init(from reader: inout ByteReader) throws(DecodeError) {
        (handle, fields) = (try reader.readHandle(), try reader.readFields())
    }
}

extension StateMachine {
    mutating func apply(_ handOver: HandOver) -> Outcome {
        let outcome = withLiveSession(handOver.id) { machine, record in
            let session = SessionView(payload: machine.records.payload(record))
            // The fields of a login, such as its role, must not pass to the next user of a browser.
            let isGuest =
                session.subject.starts(with: "guest:".utf8) || !machine.level.has(.safeSessions)
            guard isGuest, session.assurance == 0 else {
                machine.revoke(record, .handedOver, at: machine.time)
                return .ended(.revoked)
            }
            machine.counters.revoked &+= 1
            machine.end(record, .handedOver(to: handOver.login))
            return .handedOver(session.fields)
        }
        guard case .ended = outcome,
            let guest = lastTombstone(after: handOver.id.handle)?.tail.guest,
            guest.login == handOver.login
        else { return outcome }
        return .handedOver(guest.fields)
    }

    /// Follows the rotations of an id. The guest may have presented one in its grace period.
    private func lastTombstone(after handle: SessionHandle) -> TombstoneView? {
        var handle = handle
        for _ in 0...Limits.rotations {
            guard let record = storedRecord(handle, hash: hash(handle)), !isSession(record) else {
                return nil
            }
            let tombstone = TombstoneView(payload: records.payload(record))
            guard let link = tombstone.link else { return tombstone }
            handle = link.handle
        }
        return nil
    }

    mutating func apply(_ adopt: AdoptFields) -> Outcome {
        guard let record = liveSession(of: adopt.handle) else { return .ended(.revoked) }
        var session = SessionView(payload: records.payload(record))
        var tail = session.tail
        guard tail.awaitsGuest else { return .ok }
        tail.awaitsGuest = false
        session = session.with(tail)
        var change = FieldChange(session)
        let own = Set(change.fields.map(\.name))
        change.fields += adopt.fields.filter { !own.contains($0.name) }
        guard let changed = session.with(change) else { return .refused(.tooLarge) }
        store(changed, in: record)
        return .ok
    }
}

extension RevocationNote {
    static let handedOver = RevocationNote(reason: Array("replaced by a login".utf8)[...])
}

// Ends sessions, whether by a logout, a rotation, the session limit of a subject or expiry.
//
// A session's end is final. Its record becomes a tombstone under the same handle, and no command
// turns a tombstone back into a session: every command on the handle finds the tombstone first.
// After a revocation or rotation, the tombstone stays until the session's absolute timeout, unless
// memory is short (`Trim.swift`).

import Bytes
import Keyspace

extension StateMachine {
    /// How a session ended, with the data for its tombstone.
    enum Ending {
        case expired
        case revoked(RevocationNote, at: MachineTime)
        case rotated(SuccessorLink)
        /// Revoked, because the guest has logged in.
        case handedOver(to: SessionHandle)
    }

    /// Turns a session's record into a tombstone, or removes it if the tombstone would have expired
    /// too.
    mutating func end(_ record: RecordID, _ ending: Ending) {
        let payload = records.payload(record)
        let view = SessionView(payload: payload)
        let subject = view.subject
        subjects.remove(
            record,
            subject: subject,
            hash: hash(subject, in: view.application),
            in: records
        )
        agents.release(of: view, in: &keyspace)
        tombstones += 1
        let endedAt: MachineTime
        let deadline: MachineTime
        switch ending {
        case .expired:
            endedAt = view.deadline
            deadline = endedAt.advanced(by: Limits.expiredGrace)
        case .revoked(_, let at):
            endedAt = at
            deadline = tombstoneDeadline(of: view, endedAt: at)
        case .rotated, .handedOver:
            endedAt = time
            deadline = tombstoneDeadline(of: view, endedAt: time)
        }
        report(ending, of: view, at: endedAt)
        if view.hasChildren { settleChildren(of: view, ending, at: endedAt) }
        guard deadline > time else { return removeTombstone(record) }
        let tombstone = SessionLayout.tombstone(
            of: payload,
            ending,
            at: endedAt,
            retention: storedRetention(of: view)
        )
        replaceRecord(record, with: tombstone, deadline: deadline)
        switch ending {
        case .rotated, .handedOver: if level.has(.erasedSecrets) { scheduleErasure(in: record) }
        case .expired, .revoked: break
        }
    }

    mutating func removeTombstone(_ record: RecordID) {
        let handle = SessionLayout.handle(of: records.payload(record))
        sessions.remove(record, hash: hash(handle))
        removeRecord(record)
        tombstones -= 1
    }

    mutating func expire(session record: RecordID) {
        counters.sessionsExpired &+= 1
        end(record, .expired)
    }

    /// Ends a session, unless it has just ended with its parent.
    mutating func revoke(_ record: RecordID, _ note: RevocationNote, at endedAt: MachineTime) {
        guard isSession(record) else { return }
        counters.revoked &+= 1
        end(record, .revoked(note, at: endedAt))
    }

    /// Returns when the tombstone of a revoked or rotated session expires.
    func tombstoneDeadline(of session: SessionView, endedAt: MachineTime) -> MachineTime {
        let retention = max(Limits.tombstoneFloor, policy(of: session).tombstoneRetention)
        return max(session.expiresAt, endedAt.advanced(by: retention))
    }

    /// A tombstone does not name its policy, so it stores this setting.
    func storedRetention(of session: SessionView) -> Milliseconds? {
        level.has(.trimmedRecords) ? policy(of: session).tombstoneRetention : nil
    }

    private mutating func report(
        _ ending: Ending,
        of session: SessionView,
        at endedAt: MachineTime
    ) {
        var event = SessionEvent(.revoked, of: session, at: endedAt)
        switch ending {
        case .expired:
            event.kind = .expired
            let isAbsolute = session.deadline == session.expiresAt
            event.reason = Array((isAbsolute ? "absolute" : "idle").utf8)[...]
        case .revoked(let note, _):
            event.reason = note.reason
            event.actor = note.actor
        case .rotated(let link): (event.kind, event.successor) = (.rotated, link.handle)
        case .handedOver(let login):
            (event.reason, event.successor) = (RevocationNote.handedOver.reason, login)
        }
        events.append(event)
    }

    /// Ends the subject's expired sessions and returns the rest, oldest id first.
    mutating func liveSessions(
        of subject: ArraySlice<UInt8>,
        hash: UInt32
    ) -> [RecordID] {
        subjects.sessions(of: subject, hash: hash, in: records).compactMap { recordIfLive($0) }
    }
}

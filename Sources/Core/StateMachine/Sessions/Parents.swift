// A child session ends with its parent, as for a web view that an app has opened logged in. Both
// have the same subject, and so the same group. A child cannot be a parent.
//
//     the parent                                  its children
//     ends in any way                             end in the same command
//     logs in again, or rotates without grace     end: a copy of its id may have created them
//     rotates or refreshes otherwise              continue, and name its new handle
//
// The timer wheel and the sweep of policies end a parent only some entries after its time. Until
// then `verdict(onChild:)` shows its children as ended, as the sweep's own verdict does.
//
// A child must never be valid when its parent is not.

import Bytes
import Keyspace

extension RevocationNote {
    static let parentEnded = RevocationNote(reason: ArraySlice("its parent has ended".utf8))
    static let parentReplaced = RevocationNote(reason: ArraySlice("its parent has a new id".utf8))
}

extension StateMachine {
    /// Returns the session of `id` if it can be the parent of this login.
    mutating func parent(_ id: HashedID, of create: CreateSession) -> RecordID? {
        guard let presented = unexpiredRecord(id.handle, id.digest),
            let record = isSession(presented) ? presented : sharedSuccessor(of: presented)
        else { return nil }
        let session = SessionView(payload: records.payload(record))
        guard session.end(ofID: id.digest) ?? .latest > time, !session.isChild,
            session.subject == create.subject, session.application == create.application
        else { return nil }
        return record
    }

    /// Adds a child to its parent. Returns the number of children that this has ended.
    mutating func admit(child: SessionHandle, to record: RecordID) -> Int {
        let session = SessionView(payload: records.payload(record))
        var live = children(of: session).compactMap { recordIfLive($0) }
            .map { (record: $0, session: SessionView(payload: records.payload($0))) }
        // An unused ticket gives way before a web view that is in use.
        let soonest = live.indices.min { live[$0].session.expiresAt < live[$1].session.expiresAt }
        let evicted =
            live.count < Limits.children ? nil : soonest.map { live.remove(at: $0).record }
        var tail = session.tail
        tail.children = live.map(\.session.handle) + [child]
        store(session.with(tail), in: record)
        return evict(evicted.map { [$0] } ?? [])
    }

    /// Gives a parent the new handle of its child.
    mutating func rename(child: SessionView, to handle: SessionHandle) {
        guard let record = child.parent.flatMap(storedSession) else { return }
        let parent = SessionView(payload: records.payload(record))
        var tail = parent.tail
        tail.children = tail.children.map { $0 == child.handle ? handle : $0 }
        store(parent.with(tail), in: record)
    }

    /// Returns the record of a session, even if it has expired.
    func storedSession(_ handle: SessionHandle) -> RecordID? {
        storedRecord(handle, hash: hash(handle)).flatMap { isSession($0) ? $0 : nil }
    }

    /// Returns the children, including expired ones not yet removed.
    private func children(of parent: SessionView) -> [RecordID] {
        guard parent.hasChildren else { return [] }
        // An unrelated session may have taken the handle of one that has ended.
        return parent.tail.children.compactMap(storedSession).filter {
            SessionView(payload: records.payload($0)).parent == parent.handle
        }
    }

    /// Ends the children of a session that is ending, or lets them follow its rotation.
    mutating func settleChildren(of parent: SessionView, _ ending: Ending, at endedAt: MachineTime)
    {
        for record in children(of: parent) {
            let child = SessionView(payload: records.payload(record))
            switch ending {
            case .rotated(let link):
                var tail = child.tail
                tail.parent = link.handle
                store(child.with(tail), in: record)
            case _ where child.deadline <= endedAt: expire(session: record)
            case .revoked(let note, _): revoke(record, note, at: endedAt)
            case .expired, .handedOver: revoke(record, .parentEnded, at: endedAt)
            }
        }
    }

    /// Ends the children of a session whose earlier ids are no longer trusted.
    mutating func disownChildren(of parent: SessionView) {
        for record in children(of: parent).compactMap({ recordIfLive($0) }) {
            revoke(record, .parentReplaced, at: time)
        }
    }

    /// Returns a child's parent with any pending change of policy; empty if nothing is left of it.
    private func parentPayload(of child: SessionView) -> [UInt8] {
        guard let record = child.parent.flatMap(storedSession),
            !SessionView(payload: records.payload(record)).isChild
        else { return [] }
        return visiblePayload(record) ?? []
    }

    /// Returns when the session ends without further use, by its own timeouts or its parent's.
    @inline(__always)
    func effectiveDeadline(of session: SessionView) -> MachineTime {
        guard session.isChild else { return session.deadline }
        let parent = parentPayload(of: session)
        return switch parent.first.flatMap(RecordKind.init) {
        case .session: min(session.deadline, SessionView(payload: parent).deadline)
        case .tombstone: min(session.deadline, TombstoneView(payload: parent).endedAt)
        default: min(session.deadline, time)
        }
    }

    /// Returns the end of a child whose parent has ended, but is still stored as a session.
    func verdict(onChild session: SessionView) -> PolicyVerdict? {
        let end = effectiveDeadline(of: session)
        guard end <= time, end < session.deadline else { return nil }
        let parent = parentPayload(of: session)
        let isRevoked = parent.first == RecordKind.tombstone.rawValue
        return .ended(isRevoked ? TombstoneView(payload: parent).note : .parentEnded, at: end)
    }
}

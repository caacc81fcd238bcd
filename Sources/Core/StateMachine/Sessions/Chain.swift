// Follows and trims the chain of links that the rotations of a session leave.
//
// The group numbers all ids in the order of issue, and a link names its successor by handle and by
// this sequence number. The numbers grow along a chain, so a chain cannot loop. It has at most
// `Limits.rotations` links: each further rotation drops the oldest.

import Bytes
import Keyspace

extension StateMachine {
    /// Returns the record that the link leads to: a session, even if expired, or an unexpired
    /// tombstone.
    func record(of link: SuccessorLink) -> RecordID? {
        guard let record = storedRecord(link.handle, hash: hash(link.handle)) else { return nil }
        let payload = records.payload(record)
        switch records.kind(record) {
        case .session:
            // The successor may be gone, and an unrelated session may have taken its handle.
            return SessionView(payload: payload).sequence == link.sequence ? record : nil
        case .tombstone:
            let next = TombstoneView(payload: payload).link
            return next?.rotatedSequence == link.sequence && !isExpired(record) ? record : nil
        case .value, .string, .hash, .set, .list, .member, .remains, .agent, .devices, .attachment:
            return nil
        }
    }

    /// Returns the tombstones of the session's previous ids, newest first.
    private func predecessors(of session: SessionView) -> [RecordID] {
        var found: [RecordID] = []
        // Each tombstone must link to the id visited before it.
        var next = session.sequence
        var predecessor = session.predecessor
        while let handle = predecessor, let record = storedRecord(handle, hash: hash(handle)),
            records.kind(record) == .tombstone, !isExpired(record),
            let link = TombstoneView(payload: records.payload(record)).link, link.sequence == next
        {
            found.append(record)
            next = link.rotatedSequence
            predecessor = link.predecessor
        }
        return found
    }

    /// Extends the tombstones of the session's previous ids after its absolute timeout was
    /// extended, so that a logout by any of them still finds the session.
    mutating func extendPredecessors(of session: SessionView) {
        for record in predecessors(of: session) {
            schedule(
                tombstone: record,
                until: max(deadline(of: record) ?? .zero, session.expiresAt)
            )
        }
    }

    /// Drops the oldest link of a full chain, and returns the handle of the next one. Only the
    /// first time needs a walk along the chain.
    mutating func dropOldestLink(of session: SessionView) -> SessionHandle? {
        let known = session.tail.oldest.flatMap { storedRecord($0, hash: hash($0)) }
        guard let record = known ?? predecessors(of: session).last, !isSession(record) else {
            return nil
        }
        let tombstone = TombstoneView(payload: records.payload(record))
        guard let link = tombstone.link else { return nil }
        let guardedUntil = tombstone.endedAt.advanced(by: Limits.tombstoneFloor)
        if link.predecessor == nil, guardedUntil > time {
            // A late duplicate of the login must not bring its id back, so the handle stays taken.
            let payload = SessionLayout.placeholder(for: tombstone)
            replaceRecord(record, with: payload, deadline: guardedUntil)
        } else {
            removeTombstone(record)
        }
        return link.handle
    }

    /// The last record of a chain, and the limits that the links on the way impose.
    struct ChainEnd {
        var record: RecordID
        /// The earliest grace period deadline in the chain.
        var graceEndsAt: MachineTime
        /// The lowest rights among all ids of the chain.
        var login: Login
    }

    /// Follows successor links to the last record. If `inGrace` is set, returns `nil` on reaching a
    /// link whose grace period has expired; the first link is not checked.
    private func chainEnd(from link: SuccessorLink, inGrace: Bool) -> ChainEnd? {
        var link = link
        var graceEndsAt = link.graceEndsAt
        var login = link.login
        while let record = record(of: link) {
            guard records.kind(record) == .tombstone,
                let next = TombstoneView(payload: records.payload(record)).link
            else {
                return ChainEnd(record: record, graceEndsAt: graceEndsAt, login: login)
            }
            guard !inGrace || next.graceEndsAt > time, next.sequence > link.sequence else {
                return nil
            }
            graceEndsAt = min(graceEndsAt, next.graceEndsAt)
            login = login.limited(to: next.login)
            link = next
        }
        return nil
    }

    /// Returns the session at the end of the chain, even if expired; `nil` if the grace period of a
    /// later link is over. The caller has checked the grace period of `link` itself.
    func successor(of link: SuccessorLink) -> ChainEnd? {
        guard let end = chainEnd(from: link, inGrace: true), records.kind(end.record) == .session
        else { return nil }
        return end
    }

    /// Like `successor(of:)`, but returns the session only if it is live.
    mutating func liveSuccessor(of link: SuccessorLink) -> RecordID? {
        successor(of: link).flatMap { recordIfLive($0.record) }
    }

    /// Returns the live session that the holder of this rotated id may still get: it has had no
    /// login since. The id may then do whatever its successor may.
    mutating func sharedSuccessor(of old: RecordID) -> RecordID? {
        guard let link = TombstoneView(payload: records.payload(old)).link, link.graceEndsAt > time,
            !link.sealedSecret.isEmpty, let live = liveSuccessor(of: link)
        else { return nil }
        let login = SessionView(payload: records.payload(live)).login
        return login == link.login.limited(to: login) ? live : nil
    }

    /// Returns the tombstone that links to `handle`, in the chain from `first`.
    func tombstone(linkingTo handle: SessionHandle, from first: RecordID) -> RecordID? {
        var current = storedRecord(handle, hash: hash(handle)) == nil ? nil : first
        while let old = current, !isSession(old),
            let link = TombstoneView(payload: records.payload(old)).link
        {
            if link.handle == handle { return old }
            current = record(of: link)
        }
        return nil
    }

    /// Returns the record if its session is live. If the session has expired, or a pending policy
    /// change revokes it, ends the session and returns `nil`.
    mutating func recordIfLive(_ record: RecordID) -> RecordID? {
        applyPolicy(to: record)
        // It may have ended with its parent, so long ago that no tombstone is left.
        guard !records.isFree(record) else { return nil }
        guard !isExpired(record) else {
            expireIfDue(record)
            return nil
        }
        return isSession(record) ? record : nil
    }

    /// Resolves a handle to its live session across any number of rotations, ignoring grace
    /// periods. Used by commands that end the session.
    mutating func liveSession(of handle: SessionHandle) -> RecordID? {
        guard var record = unexpiredRecord(handle, hash: hash(handle)) else { return nil }
        if records.kind(record) == .tombstone {
            guard let link = TombstoneView(payload: records.payload(record)).link,
                let last = chainEnd(from: link, inGrace: false)
            else { return nil }
            record = last.record
        }
        guard records.kind(record) == .session else { return nil }
        return recordIfLive(record)
    }
}

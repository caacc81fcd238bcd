// Lets session keys count as sessions: in counters, events, the logouts of a subject, and restores.

package import Bytes
import Keyspace

extension StateMachine {
    /// A smaller command has too few keys to fill a turn.
    private static let chargedBytesMin = 4_096

    /// Ends a command for the session keys that it has changed.
    @inline(__always)
    mutating func settleSessionKeys(_ note: RevocationNote? = nil) {
        guard keyspace.hasSessionKeyChanges else { return }
        for event in keyspace.endCommand() { record(event, note) }
    }

    private mutating func record(_ change: SessionKeyEvent, _ note: RevocationNote?) {
        var event = SessionEvent(.created, change.handle, at: time)
        (event.owner, event.reason) = (EventOwner(database: change.database), Self.keyReason)
        switch change.kind {
        case .created: counters.created &+= 1
        case .attached: event.reason = ArraySlice("attached".utf8)
        case .deleted:
            event.kind = .revoked
            if let note { event.actor = note.actor }
            if let note, !note.reason.isEmpty { event.reason = note.reason }
            counters.revoked &+= 1
        case .expired:
            event.kind = .expired
            counters.sessionsExpired &+= 1
        case .renamed(let successor):
            event.kind = .rotated
            event.successor = successor
            counters.rotated &+= 1
        case .swept: return counters.revoked &+= 1
        case .flushed, .uncovered:
            event.kind = .revoked
            event.reason = ArraySlice((change.kind == .flushed ? "flush" : "rule").utf8)
        case .prevented: event.kind = .usedAfterEnd
        }
        if change.owners.isEmpty { events.append(event) }
        for owner in change.owners {
            event.subject = owner.subject
            if change.kind == .attached { event.ip = owner.ip }
            events.append(event)
        }
    }

    /// Deletes attached keys, and returns how many existed.
    mutating func end(_ attachments: [Attachment], _ note: RevocationNote) -> Int {
        attachments.count { attachment in
            defer { settleSessionKeys(note) }
            return keyspace.end(attachment)
        }
    }

    private static let keyReason = ArraySlice("session-key".utf8)

    /// The work that rules may add to a command. It is no part of the price, so that a rule never
    /// makes a logout too expensive.
    func sessionKeySteps(of command: Command) -> Int {
        guard !keyspace.sessionKeys.rules.isEmpty, command.byteCount >= Self.chargedBytesMin
        else { return 0 }
        return command.calls.reduce(0) { $0 + $1.keyPositions.underestimatedCount }
            * Steps.sessionKey
    }

    /// Deletes session keys of a group that was restored from a backup. Returns the numbers of
    /// those, and of each database's keys that no rule has covered ever since.
    package mutating func endSessionKeys(where hasEnded: (SessionHandle) -> Bool) -> (
        ended: Int, uncovered: [UInt8: Int]
    ) {
        var counts = (ended: 0, uncovered: [UInt8: Int]())
        for record in 0..<RecordID(records.slots) {
            guard let (key, handles) = keyspace.liveKey(record) else { continue }
            guard handles.count(where: hasEnded) > 0 else {
                if handles.isEmpty || keyspace.nextGap(in: key.database).map(hasEnded) == true {
                    counts.uncovered[key.database, default: 0] += 1
                }
                continue
            }
            _ = keyspace.delete(key)
            settleSessionKeys()
            counts.ended += 1
        }
        return counts
    }
}

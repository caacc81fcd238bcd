// Erases what is stored only for retries, as soon as no retry may use it:
//
//     record      part                                  kept for
//     session     the seed of its id                    `Limits.retryWindow`, or a refresh's grace
//     tombstone   the successor's encrypted secret      the grace period
//     tombstone   a guest's fields                      `Limits.retryWindow`
//
// A record has one timer. While it has such a part, the timer is set to the part's end, and the
// record's own deadline is read from its bytes. Levels 1 and 2 erase nothing.

import Keyspace

extension SessionView {
    /// The time of the record's timer.
    var timer: MachineTime { seed.map { min($0.until, deadline) } ?? deadline }
}

extension StateMachine {
    mutating func store(_ session: SessionView, in record: RecordID) {
        replaceRecord(record, with: session.payload, deadline: session.timer)
    }

    /// Returns when a record expires; `nil` for a value that does not.
    func deadline(of record: RecordID) -> MachineTime? {
        let payload = records.payload(record)
        return switch records.kind(record) {
        case .value, .string, .hash, .set, .list, .member, .remains, .agent, .devices, .attachment:
            records.deadline(record)
        case .session: SessionView(payload: payload).deadline
        case .tombstone: TombstoneView(payload: payload).tail.deadline ?? records.deadline(record)
        }
    }

    /// Sets when a tombstone expires, and when its parts for retries are erased.
    mutating func schedule(tombstone record: RecordID, until deadline: MachineTime) {
        let tombstone = TombstoneView(payload: records.payload(record))
        var (link, tail) = tombstone.ending
        var erasesAt = deadline
        if level.has(.erasedSecrets), let link, !link.sealedSecret.isEmpty {
            erasesAt = link.graceEndsAt
        }
        if tail.guest != nil { erasesAt = tombstone.endedAt.advanced(by: Limits.retryWindow) }
        if erasesAt <= time {
            link?.sealedSecret = []
            tail.guest = nil
            erasesAt = deadline
        }
        tail.deadline = erasesAt < deadline ? deadline : nil
        replaceRecord(
            record,
            with: tombstone.payload(with: link, tail),
            deadline: min(erasesAt, deadline)
        )
    }

    /// Handles the timer of a record that has not expired.
    mutating func erase(in record: RecordID) {
        guard isSession(record) else { return scheduleErasure(in: record) }
        let session = SessionView(payload: records.payload(record))
        var tail = session.tail
        tail.seed = nil
        store(session.with(tail), in: record)
    }

    /// Erases the parts of a tombstone now, or sets its timer for that. Ignores other records.
    mutating func scheduleErasure(in record: RecordID) {
        guard records.payload(record).first == RecordKind.tombstone.rawValue, !isExpired(record),
            let deadline = deadline(of: record)
        else { return }
        schedule(tombstone: record, until: deadline)
    }
}

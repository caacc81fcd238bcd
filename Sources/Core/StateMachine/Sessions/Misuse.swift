// Records events for misused ids. The leader detects a misuse during validation and logs it before
// replying. If the leader cannot append to the log, it skips the event.
//
//     misuse                                                   recorded at most
//     the client's network, user agent or device key does      once a minute per session
//       not match the session's (`Binding`)
//     the session has ended                                    once per id

package import Bytes
import Keyspace

package struct Misuse: Equatable, Sendable {
    package enum Kind: Equatable, Sendable {
        /// The session is alive, and the presented properties do not match its binding.
        case mismatch(Mismatch)
        /// The session has ended, or the id was rotated and its grace period is over.
        case afterEnd
    }

    package var handle: SessionHandle
    package var kind: Kind
    /// The presented address; empty if none was given.
    package var ip: ArraySlice<UInt8> = []
}

extension Misuse {
    /// The kind is one byte: the mismatch's raw value, or 0 for an ended session.
    func encode(into writer: inout ByteWriter) {
        writer.write(handle)
        if case .mismatch(let mismatch) = kind {
            writer.write(mismatch.rawValue)
        } else {
            writer.write(0 as UInt8)
        }
        writer.writeLengthPrefixed(ip)
    }

    init(from reader: inout ByteReader) throws(DecodeError) {
        handle = try reader.readHandle()
        let mismatch = Mismatch(rawValue: try reader.readUInt8())
        guard mismatch.isSubset(of: .all) else { throw .unknownTag(mismatch.rawValue) }
        kind = mismatch.isEmpty ? .afterEnd : .mismatch(mismatch)
        ip = try reader.readLengthPrefixed(limit: Limits.labelBytes)
    }
}

extension StateMachine {
    mutating func apply(_ misuses: [Misuse]) -> Outcome {
        for misuse in misuses {
            switch misuse.kind {
            case .mismatch(let mismatch): report(mismatch, misuse)
            case .afterEnd: reportUseAfterEnd(misuse)
            }
        }
        return .ok
    }

    /// Records a binding mismatch, unless one was recorded within `Limits.reportInterval`.
    private mutating func report(_ mismatch: Mismatch, _ misuse: Misuse) {
        guard let record = usableSession(of: misuse.handle) else { return }
        let view = SessionView(payload: records.payload(record))
        // If the policy only warns, the request still counts as a use.
        if policy(of: view).binding.action == .warn { touch(record, at: time) }
        recordEvent(mismatch, in: record, ip: misuse.ip)
    }

    mutating func recordEvent(_ mismatch: Mismatch, in record: RecordID, ip: ArraySlice<UInt8>) {
        let view = SessionView(payload: records.payload(record))
        guard view.isReportDue(at: time) else { return }
        _ = changeBinding(of: record) { binding, time in
            binding.reportedAt = time
            return .ok
        }
        report(.mismatch, of: view, mismatch.names.utf8, ip)
    }

    /// Records the first use of an ended id. If the id was rotated, the policy may also require
    /// revoking the session that replaced it.
    private mutating func reportUseAfterEnd(_ misuse: Misuse) {
        guard let record = unexpiredRecord(misuse.handle, hash: hash(misuse.handle)),
            records.kind(record) == .tombstone
        else { return }
        let tombstone = TombstoneView(payload: records.payload(record))
        guard !tombstone.isReported, !isExcused(tombstone, at: time) else { return }
        replaceRecord(
            record,
            with: SessionLayout.reported(tombstone),
            deadline: records.deadline(record)
        )
        var event = SessionEvent(.usedAfterEnd, misuse.handle, at: time)
        event.reason = Array(tombstone.end.name.utf8)[...]
        (event.owner, event.ip) = (EventOwner(tombstone.application), misuse.ip)
        let live = tombstone.link == nil ? nil : liveSession(of: misuse.handle)
        if live == nil, level.has(.histories) { event.subject = events.subject(of: tombstone) }
        guard let live else { return events.append(event) }
        let session = SessionView(payload: records.payload(live))
        let ends = policy(of: session).reuse == .end
        event.subject = session.subject
        event.incident = incident(in: session, other: [], ends: ends)
        events.append(event)
        guard ends else { return }
        revoke(live, RevocationNote(reason: Array("an old id was used".utf8)[...]), at: time)
    }

    /// Whether a request with this rotated id may still be an honest one, regardless of what has
    /// happened to its successor since. Without a grace period such requests are refused, but they
    /// were on their way all the same.
    func isExcused(_ tombstone: TombstoneView, at time: MachineTime) -> Bool {
        guard let end = tombstone.link?.graceEndsAt else { return false }
        let hadNoGrace = end == tombstone.endedAt && level.has(.safeSessions)
        return end.advanced(by: hadNoGrace ? Limits.defaultGrace : .zero) > time
    }
}

extension SessionView {
    /// Whether a mismatch at `time` becomes an event.
    func isReportDue(at time: MachineTime) -> Bool {
        let last = bindingRecord.reportedAt
        return last == .zero || time.duration(since: last) >= Limits.reportInterval
    }
}

extension SessionEnd {
    /// The name used in replies and events.
    package var name: String {
        switch self {
        case .expired: "expired"
        case .revoked: "revoked"
        case .rotated: "rotated"
        }
    }
}

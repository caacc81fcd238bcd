// SESSION ALIVE: finds the sessions of bare handles, across rotations. It changes nothing, and an
// old handle is no sign of theft here: a socket keeps the handle of its handshake.

package import Bytes
package import Keyspace

/// What has become of a handle's session.
package enum Liveness: Sendable {
    case alive(SessionHandle, loggedInAt: MachineTime, isTouchDue: Bool)
    /// Expired by the leader's clock, but not yet by machine time. Neither other answer is safe:
    /// the next leader's clock may be slower, and a leader with a full disk logs no time.
    case expiring
    case ended
}

extension StateMachine {
    /// One call starts no further handle after so many records. With the chain that it is in, it
    /// stays below `Steps.readInTurn`.
    private static let livenessRecordsMax = 2_048

    /// Returns the results for as many of the first handles as fit in a turn; at least for one.
    /// `now` is the leader's clock. The sessions of other applications count as ended, unless
    /// `application` is `nil`.
    package func liveness(
        of handles: [SessionHandle],
        in application: ApplicationID? = .default,
        now: MachineTime
    ) -> [Liveness] {
        var found: [Liveness] = []
        var visited = 0
        for handle in handles where visited < Self.livenessRecordsMax {
            let session = lastRecord(of: handle, visited: &visited).flatMap { liveView($0) }
                .flatMap { $0.application == application ?? $0.application ? $0 : nil }
            found.append(session.map { liveness(of: $0, at: max(now, time)) } ?? .ended)
        }
        return found
    }

    /// Follows the links of rotations, ignoring their grace periods.
    private func lastRecord(of handle: SessionHandle, visited: inout Int) -> RecordID? {
        var current = storedRecord(handle, hash: hash(handle))
        visited += 1
        while let old = current, !isSession(old) {
            guard !isExpired(old), let link = TombstoneView(payload: records.payload(old)).link,
                link.sequence > link.rotatedSequence
            else { return nil }
            current = record(of: link)
            visited += 1
        }
        return current
    }

    private func liveness(of session: SessionView, at now: MachineTime) -> Liveness {
        guard effectiveDeadline(of: session) > now else { return .expiring }
        let isDue = session.touchRule.isTouchDue(lastTouch: session.lastTouch, now: now)
        return .alive(
            session.handle,
            loggedInAt: session.loggedInAt,
            isTouchDue: isDue && session.countsUses
        )
    }
}

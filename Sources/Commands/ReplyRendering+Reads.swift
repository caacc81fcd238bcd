// Executes read commands on the state machine and encodes their results as RESP.
//
// `map(n)` and `array(n)` write only a header: exactly n pairs or elements must follow.

package import HoldfastWire
package import StateMachine

extension ReplyWriter {
    /// Writes the reply to a read of the current state.
    package mutating func writeReadResult(
        _ read: ReadAction,
        from machine: borrowing StateMachine,
        now: MachineTime
    ) {
        switch read {
        case .get(let key): writeBulkOrNull(machine.get(key))
        case .getMany(let keys):
            let values = keys.map { machine.get($0) }
            let bytes = values.reduce(0) { $0 + ($1?.count ?? 0) }
            guard bytes <= RequestBounds.replyBytesMax else {
                return error("ERR \(RequestBounds.tooLargeReply)")
            }
            array(values.count)
            for value in values { writeBulkOrNull(value) }
        case .exists(let keys):
            var count: Int64 = 0
            for key in keys where machine.exists(key) { count += 1 }
            integer(count)
        case .length(let key): integer(Int64(machine.length(key)))
        case .type(let key):
            if machine.exists(key) { status("string") } else { status("none") }
        case .timeToLive(let key, let unit):
            let expiry = machine.expiry(key)
            switch unit {
            case .seconds: integer(expiry.secondsLeft(at: now))
            case .milliseconds: integer(expiry.millisecondsLeft(at: now))
            }
        case .sessionsOfSubject(let subject): writeSessionList(machine.list(subject[...]))
        case .keyCount: integer(Int64(machine.valueCount))
        case .scan(let scan):
            writeScanPage(machine.scan(from: scan.position, count: scan.count), scan)
        case .policies: writePolicies(machine.policyList)
        case .users: writeUsers(machine.userList)
        case .events(let request): writeEvents(request, of: machine)
        }
    }

    /// Writes one SCAN page of a group: the next position, and the keys.
    private mutating func writeScanPage(_ page: ScanPage, _ scan: ScanAction) {
        // Only strings are stored, so `SCAN ... TYPE` with any other type returns no keys.
        let keys = page.keys.filter { key in
            scan.includesStrings && (scan.pattern?.matches(key.bytes) ?? true)
        }
        array(2)
        bulk(String(page.next))
        array(keys.count)
        for key in keys { bulk(key.bytes) }
    }

    /// Writes the reply to SESSION LIST: one map per session.
    private mutating func writeSessionList(_ sessions: [SessionView]) {
        array(sessions.count)
        for session in sessions {
            map(10 + Self.timestampPairs)
            pair("handle", session.handle)
            pair("version", Int64(clamping: session.version))
            writeTimestamps(
                createdAt: session.createdAt,
                idleExpiresAt: session.idleExpiresAt,
                expiresAt: session.expiresAt
            )
            pair("issued-at", session.issuedAt)
            pair("logged-in-at", session.loggedInAt)
            pair("last-used-at", session.lastTouch)
            pair("ip", session.ip)
            pair("agent", session.agent)
            pair("device", session.device)
            // Authenticator assurance level.
            pair("aal", Int64(session.assurance))
            pair("policy", session.policy)
        }
    }
}

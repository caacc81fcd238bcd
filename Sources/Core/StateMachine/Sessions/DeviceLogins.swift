// A device has one session with refresh tokens. A phone that loses the reply to its login logs in
// again, and would otherwise leave sessions that no device holds.
//
// Only a use shows which session the phone holds: a reply may be lost, and a login that the phone
// gave up may arrive after its retry. Until then, the device's sessions are rivals. Each names the
// others, so that a batch of uses needs no search.
//
//     event                                    ends the device's
//     the first use of a login's id or token   earlier sessions
//     a login, or a refresh                    unused logins whose ids have expired
//     the logout of an unused login            earlier unused logins
//
// Rivals count once toward a limit, and are evicted together. A list has only the last of the
// unused logins. Browsers, children and sessions without a device's id take no part.

import Bytes
import Keyspace

extension CreateSession {
    /// The device whose earlier sessions this login replaces.
    var replacedDevice: UInt64? { refresh != nil && parent == nil ? deviceID : nil }
}

extension SessionView {
    /// The device of which this is the one session.
    var ownDevice: UInt64? {
        guard tokens?.isForBrowser == false, !isChild else { return nil }
        return loginDevice?.digest
    }

    /// Whether neither the id nor the token of the login has been presented.
    var isUnusedLogin: Bool {
        tokens.map { !$0.isUsed && $0.previous == $0.current && !$0.isForBrowser } ?? false
    }

    /// A login's reply may be on its way, but not for as long as its id lasts.
    fileprivate func isLostLogin(at time: MachineTime) -> Bool {
        isUnusedLogin && tokens?.idEndsAt ?? .latest <= time
    }
}

extension StateMachine {
    /// Ends the unused logins of a device that are lost or too many. Returns its other sessions.
    mutating func endLostLogins(of subject: ArraySlice<UInt8>, hash: UInt32, on device: UInt64)
        -> [RecordID]
    {
        var kept: [RecordID] = []
        for record in liveSessions(of: subject, hash: hash).reversed() where isSession(record) {
            let session = SessionView(payload: records.payload(record))
            records.steps &+= Steps.record
            guard session.ownDevice == device else { continue }
            let isSurplus = kept.count >= Limits.rivals - 1
            if session.isLostLogin(at: time) || session.isUnusedLogin && isSurplus {
                revoke(record, .handedOver, at: time)
            } else {
                kept.append(record)
            }
        }
        return kept.prefix(Limits.rivals).reversed()
    }

    /// Makes a login the rival of these sessions, and returns their handles.
    mutating func challenge(_ earlier: [RecordID], by login: SessionHandle) -> [SessionHandle] {
        let handles = earlier.map { SessionView(payload: records.payload($0)).handle }
        for record in earlier {
            let session = SessionView(payload: records.payload(record))
            var tail = session.tail
            tail.rivals = tail.rivals.filter(handles.contains) + [login]
            store(session.with(tail), in: record)
        }
        return handles
    }

    /// Returns the rivals that are live.
    func rivals(of session: SessionView) -> [(record: RecordID, session: SessionView)] {
        guard session.hasRivals else { return [] }
        // An unrelated session may have taken the handle of one that has ended.
        return session.tail.rivals.compactMap(storedSession).compactMap { record in
            liveView(record).flatMap { $0.ownDevice == session.ownDevice ? (record, $0) : nil }
        }
    }

    /// Whether another login of the device stands for this one in a list.
    package func isOvertaken(_ session: SessionView) -> Bool {
        session.hasRivals && session.isUnusedLogin
            && rivals(of: session).contains { $0.session.sequence > session.sequence }
    }

    /// Ends the rivals over which a use of this session decides. Returns the others.
    mutating func settleRivals(of session: SessionView) -> [SessionHandle] {
        let now = time
        endRivals(of: session, .handedOver) {
            session.isUnusedLogin && $0.sequence < session.sequence || $0.isLostLogin(at: now)
        }
        return rivals(of: session).map(\.session.handle)
    }

    mutating func endRivals(
        of session: SessionView,
        _ note: RevocationNote,
        where isEnded: (SessionView) -> Bool
    ) {
        for rival in rivals(of: session) where isEnded(rival.session) {
            if let record = recordIfLive(rival.record) { revoke(record, note, at: time) }
        }
    }
}

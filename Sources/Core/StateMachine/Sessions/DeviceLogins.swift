// A device has one session with refresh tokens. A phone that loses the reply to its login logs in
// again, and would otherwise leave sessions that no device holds.
//
// Until one of them is used, a login and the device's session in use are rivals. Each names the
// other, so that a batch of uses needs no search.
//
//     event                                                  ends the device's
//     a login                                                sessions that were never used
//     the first use of a login's id or token                 other sessions
//     a refresh, after an unused login's id has expired      unused login
//
// Rivals count once toward a limit, and are evicted together. A login alone must never end a
// session in use: its reply may be lost, and the phone then keeps its tokens. Browsers, children
// and sessions without a device's id take no part.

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
}

extension StateMachine {
    /// Ends the sessions of a device that were never used, and returns its others.
    mutating func endUnusedLogins(of subject: ArraySlice<UInt8>, hash: UInt32, on device: UInt64)
        -> [RecordID]
    {
        var used: [RecordID] = []
        for record in liveSessions(of: subject, hash: hash) where isSession(record) {
            let session = SessionView(payload: records.payload(record))
            records.steps &+= Steps.record
            guard session.ownDevice == device else { continue }
            if session.isUnusedLogin {
                revoke(record, .handedOver, at: time)
            } else {
                used.append(record)
            }
        }
        return used.suffix(Limits.rivals)
    }

    /// Makes a login the rival of these sessions, and returns their handles.
    mutating func challenge(_ used: [RecordID], by login: SessionHandle) -> [SessionHandle] {
        used.map { record in
            let session = SessionView(payload: records.payload(record))
            var tail = session.tail
            tail.rivals = [login]
            store(session.with(tail), in: record)
            return session.handle
        }
    }

    /// Returns the rivals that are live.
    mutating func rivals(of session: SessionView) -> [RecordID] {
        guard session.hasRivals else { return [] }
        // An unrelated session may have taken the handle of one that has ended.
        return session.tail.rivals.compactMap { storedSession($0).flatMap { recordIfLive($0) } }
            .filter { liveView($0)?.ownDevice == session.ownDevice }
    }

    /// Ends the rivals over which a use of this session decides. Returns the others.
    mutating func settleRivals(of session: SessionView) -> [SessionHandle] {
        rivals(of: session).compactMap { record in
            let rival = SessionView(payload: records.payload(record))
            // A login's reply may be on its way, but not for as long as its id lasts.
            let isLost = rival.isUnusedLogin && rival.tokens?.idEndsAt ?? .latest <= time
            guard session.isUnusedLogin || isLost else { return rival.handle }
            revoke(record, .handedOver, at: time)
            return nil
        }
    }
}

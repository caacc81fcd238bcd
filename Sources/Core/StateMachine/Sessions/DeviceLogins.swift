// A device has one session with refresh tokens. A phone that loses the reply to its login logs in
// again, and would otherwise leave sessions that no device holds.
//
//     event                                     ends the device's
//     a login                                   sessions that were never used
//     a login at the subject's limit            sessions, before those of other devices
//     the first use of a login's id or token    other sessions
//
// A login alone must not end a session in use: its reply may be lost, and the phone then keeps its
// tokens. Browsers, children and sessions without a device's id take no part.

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
    /// Ends the sessions of a device that were never used, and returns its others. The login keeps
    /// those, so that a batch of first uses needs no search.
    mutating func endUnusedLogins(of subject: ArraySlice<UInt8>, hash: UInt32, on device: UInt64)
        -> [SessionHandle]
    {
        var used: [SessionHandle] = []
        for record in liveSessions(of: subject, hash: hash) where isSession(record) {
            let session = SessionView(payload: records.payload(record))
            records.steps &+= Steps.record
            guard session.ownDevice == device else { continue }
            if session.isUnusedLogin {
                revoke(record, .handedOver, at: time)
            } else {
                used.append(session.handle)
            }
        }
        return used.suffix(Limits.replacedSessions)
    }

    /// Ends the sessions that a login replaces. The caller removes them from its tail.
    mutating func confirmLogin(of session: SessionView) {
        for record in session.tail.replaced.compactMap(storedSession) {
            guard let live = recordIfLive(record), liveView(live)?.ownDevice == session.ownDevice
            else { continue }
            revoke(live, .handedOver, at: time)
        }
    }
}

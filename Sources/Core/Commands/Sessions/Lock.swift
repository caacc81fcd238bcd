// `SESSION LOCK` and `UNLOCK`.
//
// LOCK never blocks its connection. To queue for the lock, a caller sends a request number (`REQ`)
// and `WAIT`, and repeats that request until it gets the lock or gives up. The holder gets a
// fencing number, which it passes to UNLOCK.

import HoldfastWire
import Keyspace
import StateMachine

extension CommandTable {
    static let lock: [CommandRow] = [
        .init(
            "SESSION LOCK id milliseconds [REQ number [WAIT]]",
            "Takes a session's lock, and returns a fencing number; 0 if it is held.",
            .app,
            RequestReader.lock,
            absent: .null
        ),
        .init(
            "SESSION UNLOCK id fence",
            "Releases a session's lock.",
            .app,
            RequestReader.unlock,
            absent: .null
        ),
    ]
}

extension RequestReader {
    func lock(_ frame: RequestFrame) throws(ErrorReply) -> Operation {
        guard [4, 6, 7].contains(frame.count) else { throw .arity("session|lock") }
        let id = try presentedID(frame)
        let lease = try integer(frame, 3)
        guard 1...RequestBounds.leaseMillisecondsMax ~= lease else {
            throw ErrorReply(
                "ERR the lease of a lock must be 1 to \(RequestBounds.leaseMillisecondsMax) ms"
            )
        }
        var request: RequestID?
        if frame.count > 4 {
            guard frame.equals(4, "REQ") else { throw .syntax }
            request = try requestID(frame, 5)
        }
        let waits = frame.count == 7
        guard !waits || frame.equals(6, "WAIT") else { throw .syntax }
        let lock = LockSession(
            id: hashed(id),
            request: request ?? secrets.mintRequest(),
            lease: Milliseconds(UInt64(lease)),
            waits: waits
        )
        return .keyed(slot: id.handle.slot, action: .write(.lock(lock)) { $0.reply })
    }

    func unlock(_ frame: RequestFrame) throws(ErrorReply) -> Operation {
        let id = try presentedID(frame)
        let fence = try integer(frame, 3)
        guard fence > 0 else { throw ErrorReply("ERR the fencing number must be above 0") }
        let unlock = UnlockSession(id: hashed(id), fence: UInt64(fence))
        return .keyed(slot: id.handle.slot, action: .write(.unlock(unlock)) { $0.reply })
    }

    /// Reads the number after `REQ`.
    func requestID(_ frame: RequestFrame, _ index: Int) throws(ErrorReply) -> RequestID {
        let number = try integer(frame, index)
        guard number > 0, let request = RequestID(rawValue: UInt64(number)) else {
            throw ErrorReply("ERR REQ must be above 0")
        }
        return request
    }
}

// Parses `SESSION CREATE`, `VALIDATE`, `RENEW`, `REVOKE`, `REVOKEALL` and `LIST`, and the arguments
// that other `SESSION` commands share with them.
//
// A session id consists of a handle, which names the session, and a secret. The state machine gets
// the handle and only a hash of the secret, the digest. A session's subject is the user that it
// belongs to. The subject determines the hash slot, and the handle contains that slot.

import Bytes
import HoldfastWire
import StateMachine

extension RequestReader {
    /// `SESSION CREATE subject [ID id] [IDLE s] [TTL s] [POLICY name] [IP a] [AGENT ua] [DEVICE d]
    /// [AAL n] [AMR list] [KEY public-key] [MAX n REJECT|EVICT] [SET f v ...]`
    func create(_ frame: RequestFrame) throws(RequestError) -> Operation {
        let subject = try subject(frame)
        let slot = slot(frame, 2)
        var requestedID: SessionID?
        // The handle and the digest are placeholders until the options are read.
        var create = CreateSession(
            handle: SessionHandle(high: 0, low: 0),
            digest: SecretDigest(0, 0, 0, 0),
            subject: subject[...]
        )
        var index = 3
        while index < frame.count {
            guard index + 1 < frame.count else { throw .syntax }
            if frame.equals(index, "ID") {
                requestedID = try id(frame, index + 1)
                guard requestedID?.handle.slot == slot else {
                    throw RequestError("ERR the id was not created for this subject")
                }
            } else if frame.equals(index, "SET") {
                create.fields = try fields(frame, from: index + 1)
                break
            } else {
                index += try createOption(frame, index, &create)
            }
            index += 2
        }
        let id = requestedID ?? secrets.mint(slot: slot)
        create.handle = id.handle
        create.digest = secrets.digest(ofSecret: id.secret)
        try checkSize(create)
        return .keyed(slot: slot, action: .write(.create(create), .createdSession(id)))
    }

    /// Reads an option and its value. Returns the number of extra arguments consumed: 1 for MAX,
    /// otherwise 0.
    private func createOption(
        _ frame: RequestFrame,
        _ index: Int,
        _ create: inout CreateSession
    ) throws(RequestError) -> Int {
        if frame.equals(index, "IDLE") {
            create.idle = try seconds(frame, index + 1, minimum: 0)
        } else if frame.equals(index, "TTL") {
            create.lifetime = try seconds(frame, index + 1, minimum: 1)
        } else if frame.equals(index, "IP") {
            create.ip = try label(frame, index + 1)
        } else if frame.equals(index, "AGENT") {
            create.agent = agent(frame, index + 1)
        } else if frame.equals(index, "DEVICE") {
            create.device = try label(frame, index + 1)
        } else if frame.equals(index, "POLICY") {
            create.policy = try policyName(frame, index + 1)
        } else if frame.equals(index, "KEY") {
            create.key = secrets.digest(ofSecret: try publicKey(frame, index + 1))
        } else if frame.equals(index, "AMR") {
            create.methods = try label(frame, index + 1)
        } else if frame.equals(index, "AAL") {
            create.assurance = try assurance(frame, index + 1)
        } else if frame.equals(index, "MAX") {
            create.cap = try cap(frame, index + 1)
            return 1
        } else {
            throw .syntax
        }
        return 0
    }

    /// Reads `n REJECT|EVICT`: the session limit of a subject, and the action at the limit.
    func cap(_ frame: RequestFrame, _ index: Int) throws(RequestError) -> SubjectCap {
        guard index + 1 < frame.count else { throw .syntax }
        let requested = try integer(frame, index)
        guard requested > 0 else { throw RequestError("ERR MAX must be above 0") }
        guard let count = UInt32(exactly: requested) else {
            throw RequestError("ERR MAX must be at most \(UInt32.max)")
        }
        if frame.equals(index + 1, "REJECT") { return .rejectAbove(count) }
        if frame.equals(index + 1, "EVICT") { return .evictAbove(count) }
        throw .syntax
    }

    private func checkSize(_ create: CreateSession) throws(RequestError) {
        // Add 16 bytes per field and 128 for the other texts: more than the state machine needs for
        // their length prefixes.
        var bytes = create.subject.count + create.ip.count + create.agent.count
        bytes += create.device.count + create.methods.count + create.policy.count + 128
        for field in create.fields { bytes += field.name.count + field.value.count + 16 }
        guard bytes <= RequestBounds.sessionBytesMax else {
            throw RequestError(
                "ERR a session has at most \(RequestBounds.sessionBytesMax) bytes with its fields"
            )
        }
    }

    /// `SESSION VALIDATE id [IP a] [AGENT ua] [NOTOUCH] [GET f ... | GETALL]`
    func validate(_ frame: RequestFrame) throws(RequestError) -> Operation {
        let id = try presentedID(frame)
        var validate = ValidateAction(
            handle: id.handle,
            digest: secrets.digest(ofSecret: id.secret),
            purpose: .use,
            fields: .none,
            reply: .status
        )
        var index = 3
        while index < frame.count {
            if frame.equals(index, "NOTOUCH") {
                validate.purpose = .peek
            } else if frame.equals(index, "IP"), index + 1 < frame.count {
                validate.client.ip = try label(frame, index + 1)
                index += 1
            } else if frame.equals(index, "AGENT"), index + 1 < frame.count {
                validate.client.agent = agent(frame, index + 1)
                index += 1
            } else if frame.equals(index, "GETALL") {
                validate.fields = .all
            } else if frame.equals(index, "GET"), index + 1 < frame.count {
                validate.fields = .named(try fieldNames(frame, from: index + 1))
                break
            } else {
                throw .syntax
            }
            index += 1
        }
        return .keyed(slot: id.handle.slot, action: .validate(validate))
    }

    /// `SESSION RENEW id [IDLE s] [TTL s]`
    func renew(_ frame: RequestFrame) throws(RequestError) -> Operation {
        let id = try presentedID(frame)
        var renew = RenewSession(
            handle: id.handle,
            digest: secrets.digest(ofSecret: id.secret),
            idle: nil,
            lifetime: nil
        )
        for index in stride(from: 3, to: frame.count, by: 2) {
            guard index + 1 < frame.count else { throw .syntax }
            if frame.equals(index, "IDLE") {
                renew.idle = try seconds(frame, index + 1, minimum: 0)
            } else if frame.equals(index, "TTL") {
                renew.lifetime = try seconds(frame, index + 1, minimum: 1)
            } else {
                throw .syntax
            }
        }
        return .keyed(slot: id.handle.slot, action: .write(.renew(renew), .renewedSession))
    }

    /// `SESSION REVOKE id|handle [REASON r] [BY actor]`
    func revoke(_ frame: RequestFrame) throws(RequestError) -> Operation {
        let handle: SessionHandle
        var digest: SecretDigest?
        if let parsedHandle = frame.withBytes(2, { SessionHandle($0) }) {
            handle = parsedHandle
        } else {
            let id = try presentedID(frame)
            handle = id.handle
            // Anyone can send an id with a valid handle: a wrong secret must not end the session.
            digest = secrets.digest(ofSecret: id.secret)
        }
        var revoke = RevokeSession(handle: handle, digest: digest)
        for index in stride(from: 3, to: frame.count, by: 2) {
            guard index + 1 < frame.count else { throw .syntax }
            guard try readNoteOption(&revoke.note, frame, index) else { throw .syntax }
        }
        return .keyed(slot: handle.slot, action: .write(.revoke(revoke), .revokedCount))
    }

    /// `SESSION REVOKEALL subject [EXCEPT id|handle] [REASON r] [BY actor]`
    func revokeAll(_ frame: RequestFrame) throws(RequestError) -> Operation {
        var revoke = RevokeSubject(subject: try subject(frame)[...])
        for index in stride(from: 3, to: frame.count, by: 2) {
            guard index + 1 < frame.count else { throw .syntax }
            if frame.equals(index, "EXCEPT") {
                revoke.except = try handleOrID(frame, index + 1)
            } else if try !readNoteOption(&revoke.note, frame, index) {
                throw .syntax
            }
        }
        return .keyed(slot: slot(frame, 2), action: .write(.revokeAll(revoke), .revokedCount))
    }

    /// `SESSION LIST subject`
    func list(_ frame: RequestFrame) throws(RequestError) -> Operation {
        let subject = try subject(frame)
        return .keyed(slot: slot(frame, 2), action: .read(.sessionsOfSubject(subject)))
    }

    /// Reads a handle, or an id, of which only the handle is used.
    private func handleOrID(
        _ frame: RequestFrame,
        _ index: Int
    ) throws(RequestError) -> SessionHandle {
        if let handle = frame.withBytes(index, { SessionHandle($0) }) { return handle }
        return try id(frame, index).handle
    }

    /// Reads `REASON r` or `BY actor` at `index`; returns `false` if it is another option.
    func readNoteOption(
        _ note: inout RevocationNote,
        _ frame: RequestFrame,
        _ index: Int
    ) throws(RequestError) -> Bool {
        if frame.equals(index, "REASON") {
            note.reason = try label(frame, index + 1)
        } else if frame.equals(index, "BY") {
            note.actor = try label(frame, index + 1)
        } else {
            return false
        }
        return true
    }

    // MARK: Arguments

    /// Reads the subject: the id of the user that a session belongs to.
    private func subject(_ frame: RequestFrame) throws(RequestError) -> [UInt8] {
        let subject = frame.bytes(2)
        guard 1...RequestBounds.subjectBytesMax ~= subject.count else {
            throw RequestError(
                "ERR a subject has 1 to \(RequestBounds.subjectBytesMax) bytes"
            )
        }
        return subject
    }

    /// Reads an authentication assurance level (AAL) of NIST SP 800-63B.
    func assurance(_ frame: RequestFrame, _ index: Int) throws(RequestError) -> UInt8 {
        guard let level = UInt8(exactly: try integer(frame, index)), 1...3 ~= level else {
            throw RequestError("ERR AAL must be 1, 2 or 3")
        }
        return level
    }

    /// Reads the id that the request presents. It may be any text that a browser sent, so `read`
    /// turns `malformedID` into the command's reply for a missing session.
    func presentedID(_ frame: RequestFrame) throws(RequestError) -> SessionID {
        guard let id = frame.withBytes(2, { SessionID(parsing: $0) }) else { throw .malformedID }
        return id
    }

    /// Reads an id that is the value of an option. Unlike in `presentedID`, a malformed one is
    /// always an error.
    func id(_ frame: RequestFrame, _ index: Int) throws(RequestError) -> SessionID {
        guard let id = frame.withBytes(index, { SessionID(parsing: $0) }) else {
            throw RequestError("ERR not a session id")
        }
        return id
    }

    /// Reads a user agent. A long one is not rejected but truncated, at a character boundary.
    func agent(_ frame: RequestFrame, _ index: Int) -> ArraySlice<UInt8> {
        frame.bytes(index)[...].prefix(utf8Bytes: RequestBounds.agentBytesMax)
    }

    /// Reads a short text for display, such as a device name or a revocation reason.
    func label(
        _ frame: RequestFrame,
        _ index: Int
    ) throws(RequestError) -> ArraySlice<UInt8> {
        guard frame.byteCount(index) <= RequestBounds.labelBytesMax else {
            throw RequestError(
                "ERR \(frame.string(index - 1)) has at most \(RequestBounds.labelBytesMax) bytes"
            )
        }
        return frame.bytes(index)[...]
    }

    /// Reads a duration in whole seconds. The error names the option at `index - 1`.
    func seconds(
        _ frame: RequestFrame,
        _ index: Int,
        minimum: Int64
    ) throws(RequestError) -> Milliseconds {
        let seconds = try integer(frame, index)
        guard minimum...RequestBounds.secondsMax ~= seconds else {
            throw RequestError(
                "ERR \(Self.excerpt(frame, index - 1, 16)) must be \(minimum) to "
                    + "\(RequestBounds.secondsMax) seconds"
            )
        }
        return .seconds(UInt64(seconds))
    }
}

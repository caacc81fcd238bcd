// Reads the arguments that several SESSION commands share.

import HoldfastWire
import Keyspace
import StateMachine

extension RequestReader {
    /// Reads `n REJECT|EVICT`: the session limit of a subject, and the action at the limit.
    func cap(_ option: inout OptionCursor) throws(ErrorReply) -> SubjectCap {
        guard option.hasValues(2) else { throw .syntax }
        let requested = try integer(option.frame, option.value())
        guard requested > 0 else { throw ErrorReply("ERR MAX must be above 0") }
        guard let count = UInt32(exactly: requested) else {
            throw ErrorReply("ERR MAX must be at most \(UInt32.max)")
        }
        return try option.choose("REJECT", or: "EVICT") ? .rejectAbove(count) : .evictAbove(count)
    }

    /// Reads the subject: the id of the user that a session belongs to.
    func subject(_ frame: RequestFrame, _ index: Int = 2) throws(ErrorReply) -> [UInt8] {
        let subject = frame.bytes(index)
        guard 1...RequestBounds.subjectBytesMax ~= subject.count else {
            throw ErrorReply(
                "ERR a subject has 1 to \(RequestBounds.subjectBytesMax) bytes"
            )
        }
        return subject
    }

    /// Reads an authentication assurance level (AAL) of NIST SP 800-63B.
    func assurance(_ frame: RequestFrame, _ index: Int) throws(ErrorReply) -> UInt8 {
        guard let level = UInt8(exactly: try integer(frame, index)), 1...3 ~= level else {
            throw ErrorReply("ERR AAL must be 1, 2 or 3")
        }
        return level
    }

    /// Reads the id that the request presents. It may be any text that a browser sent, so `read`
    /// turns `malformedID` into the command's reply for a missing session.
    func presentedID(_ frame: RequestFrame) throws(ErrorReply) -> SessionID {
        guard let id = frame.withBytes(2, { SessionID(parsing: $0) }) else { throw .malformedID }
        return id
    }

    func hashed(_ id: SessionID) -> HashedID {
        HashedID(id.handle, secrets.digest(ofSecret: id.secret))
    }

    /// Reads an id that is the value of an option. Unlike in `presentedID`, a malformed one is
    /// always an error.
    func id(_ frame: RequestFrame, _ index: Int) throws(ErrorReply) -> SessionID {
        guard let id = frame.withBytes(index, { SessionID(parsing: $0) }) else {
            throw ErrorReply("ERR not a session id")
        }
        return id
    }

    /// Reads an option that describes the end user's client. A long user agent or place is
    /// truncated, and must not fail the request.
    func read(_ option: inout OptionCursor, into client: inout ClientInfo) throws(ErrorReply) {
        let index = try option.value()
        switch option.keyword {
        case "IP": client.ip = try label(option.frame, index)
        case "AGENT":
            client.agent = option.frame.bytes(index)[...].prefix(
                utf8Bytes: RequestBounds.agentBytesMax
            )
        case "PLACE":
            let text = option.frame.bytes(index)[...].prefix(utf8Bytes: Limits.placeBytes)
            client.place = text.isEmpty ? nil : Array(text)
        default: throw .syntax
        }
    }

    /// Reads a short text for display, such as a device name or a revocation reason.
    func label(
        _ frame: RequestFrame,
        _ index: Int
    ) throws(ErrorReply) -> ArraySlice<UInt8> {
        guard frame.byteCount(index) <= RequestBounds.labelBytesMax else {
            throw ErrorReply(
                "ERR \(frame.string(index - 1)) has at most \(RequestBounds.labelBytesMax) bytes"
            )
        }
        return frame.bytes(index)[...]
    }

    /// Reads a duration in whole seconds. The error names the option at `index - 1`.
    func seconds(
        _ frame: RequestFrame,
        _ index: Int,
        minimum: Int64,
        maximum: Int64 = RequestBounds.secondsMax
    ) throws(ErrorReply) -> Milliseconds {
        let seconds = try integer(frame, index)
        guard minimum...maximum ~= seconds else {
            throw ErrorReply(
                "ERR \(Self.excerpt(frame, index - 1, 16)) must be \(minimum) to "
                    + "\(maximum) seconds"
            )
        }
        return .seconds(UInt64(seconds))
    }
}

extension ErrorReply {
    /// The presented id cannot be valid. Most commands reply as for a missing session instead.
    static let malformedID = ErrorReply("ERR the presented text is not a session id")
    static let largeSession = ErrorReply(
        "ERR a session has at most \(RequestBounds.sessionBytesMax) bytes with its fields"
    )
}

extension ArraySlice<UInt8> {
    /// Returns at most the first `count` bytes, without splitting a UTF-8 character: that would
    /// break clients that decode replies. If invalid UTF-8 has
    /// no character boundary near `count`, cuts at `count`.
    func prefix(utf8Bytes count: Int) -> ArraySlice<UInt8> {
        guard self.count > count else { return self }
        let end = startIndex + count
        // A character has at most three continuation bytes after its first byte.
        for start in stride(from: end, through: Swift.max(startIndex, end - 3), by: -1)
        where self[start] & 0xc0 != 0x80 {
            return self[..<start]
        }
        return self[..<end]
    }
}

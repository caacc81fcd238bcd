// SESSION VALIDATE. The reply is a map whose `status` is valid, mismatch, expired, revoked or
// unknown.

import Bytes
package import HoldfastWire
package import Keyspace
package import StateMachine

extension CommandTable {
    static let validate: [CommandRow] = [
        .init(
            """
            SESSION VALIDATE id [IP address] [AGENT agent] [PLACE label] [NOTOUCH] [CONFIRMED] \
            [GET field...|GETALL]
            """,
            "Checks an id, and restarts the idle timeout of its session.",
            .checker,
            RequestReader.validate,
            absent: .unknownSession
        ).with(.looksUpSession)
    ]
}

extension RequestReader {
    func validate(_ frame: RequestFrame) throws(ErrorReply) -> Operation {
        .keyed(try sessionLookup(frame).step)
    }

    func sessionLookup(_ frame: RequestFrame) throws(ErrorReply) -> SessionLookup {
        let presented = frame.withBytes(2) { text in
            SessionID.split(text).map { ($0.handle, secrets.digest(of: $0.secret)) }
        }
        guard let (handle, digest) = presented else { throw .malformedID }
        var (purpose, isTentative) = (ValidatePurpose.use, true)
        var client = ClientInfo()
        var fields = FieldSelection.none
        var option = OptionCursor(frame, from: 3)
        while option.next() {
            switch option.keyword {
            case "NOTOUCH": purpose = .peek
            case "CONFIRMED": isTentative = false
            case "GETALL": fields = .all
            case "GET": fields = .named(try fieldNames(frame, from: option.values()))
            default: try read(&option, into: &client)
            }
        }
        return SessionLookup(
            ValidateSession(
                handle: handle,
                digest: digest,
                purpose: purpose,
                client: client,
                isTentative: isTentative
            ),
            fields
        )
    }
}

/// A parsed SESSION VALIDATE, and what its `Lookup` has found.
package final class SessionLookup {
    /// A larger session's reply is not encoded at once.
    private static let textBytesMax = 4 * 1024
    /// Enough for all names, numbers and words of a reply.
    private static let fixedBytesMax = 736

    package let proof: ValidateSession
    private let fields: FieldSelection
    private var validation = Validation.unknown
    private var now = MachineTime.zero
    private var offset = DateOffset.zero

    fileprivate init(_ proof: consuming ValidateSession, _ fields: FieldSelection) {
        self.proof = proof
        self.fields = fields
    }

    package var unloggedUse: MachineTime? { validation.unloggedUse }

    var step: KeyedOperation {
        KeyedOperation(
            slot: proof.handle.slot,
            action: .validate(proof) { [fields] in $0.reply(with: fields, now: $1, $2) }
        )
    }

    /// Returns whether the session is valid and small, and nothing has to be logged.
    func find(in machine: borrowing StateMachine, now: MachineTime) -> Bool {
        (self.now, offset) = (now, machine.dateOffset)
        validation = machine.validate(proof, now: now)
        guard case .answer = validation.followUp, case .valid(let session) = validation.status
        else { return false }
        return session.textBytesMax <= Self.textBytesMax
    }

    package func reply(to frame: RequestFrame) -> RESPValue {
        frame.withBytes(2) { validation.reply(with: fields, now: now, offset, id: $0) }
    }

    /// Writes `reply(to:)` without building it.
    package func writeReply(to frame: RequestFrame, into writer: inout ReplyWriter) {
        guard case .valid(let session) = validation.status, validation.oldIDLogin == nil else {
            return writer.value(reply(to: frame))
        }
        let fields = fields.reply(from: session)
        let (now, notes) = (now, ValidNotes(validation, offset))
        writer.map(bytesMax: Self.fixedBytesMax + session.textBytesMax, more: fields == nil ? 0 : 1)
        { pairs in
            frame.withBytes(2) { notes.describe(session, now: now, id: $0, to: &pairs) }
        }
        guard let fields else { return }
        writer.bulk("fields")
        writer.value(fields)
    }
}

extension Validation {
    /// `now` is the leader's clock. `id` is the presented text, if it is at hand.
    fileprivate func reply(
        with fields: FieldSelection,
        now: MachineTime,
        _ offset: DateOffset,
        id: UnsafeRawBufferPointer? = nil
    ) -> RESPValue {
        guard case .valid(let session) = status else {
            guard canRefresh else { return status.reply(by: offset) }
            return .map([.init("status", .text("expired")), .init("refresh", .integer(1))])
        }
        var pairs: [RESPPair] = []
        pairs.reserveCapacity(12)
        ValidNotes(self, offset).describe(session, now: now, id: id, to: &pairs)
        if let fields = fields.reply(from: session) { pairs.append(.init("fields", fields)) }
        return .map(pairs)
    }
}

/// What the reply for a valid session has besides its record.
private struct ValidNotes {
    private let oldIDLogin: Login?
    private let toleratedMismatch: Mismatch?
    private let idExpiresAt: MachineTime?
    private let validUntil: MachineTime?
    private let rotatesAt: MachineTime?
    private let placeAlert: PlaceAlert?
    private let offset: DateOffset

    @inline(__always)
    init(_ validation: Validation, _ offset: DateOffset) {
        self.offset = offset
        (oldIDLogin, toleratedMismatch) = (validation.oldIDLogin, validation.toleratedMismatch)
        (idExpiresAt, rotatesAt) = (validation.idExpiresAt, validation.rotatesAt)
        (validUntil, placeAlert) = (validation.validUntil, validation.placeAlert)
    }

    private static let valid = ArraySlice("valid".utf8)
    private static let moved = ArraySlice("moved".utf8)
    private static let twoPlaces = ArraySlice("two-places".utf8)

    @inline(__always)
    func describe(
        _ session: SessionView,
        now: MachineTime,
        id: UnsafeRawBufferPointer?,
        to pairs: inout some PairSink
    ) {
        @inline(__always) func add(_ name: StaticString, _ time: MachineTime?) {
            pairs.add(name, time.map { Int64(clamping: offset.date(of: $0).millisecondsSince1970) })
        }
        // An old id works for a grace period. If the user has logged in again since its rotation,
        // it must not benefit: it gets the lower assurance level and the earlier time.
        let login = oldIDLogin.map { session.login.limited(to: $0) } ?? session.login
        let isOldID = oldIDLogin != nil
        pairs.add("status", Self.valid)
        pairs.add("subject", session.subject)
        if let id, !isOldID {
            pairs.add("handle", copying: .init(rebasing: id.prefix(SessionHandle.byteCount)))
        } else {
            pairs.add("handle", session.handle.ascii[...])
        }
        pairs.add("version", Int64(clamping: session.version))
        add("created-at", session.createdAt)
        add("idle-expires-at", session.idleExpiresAt)
        add("expires-at", session.expiresAt)
        add("issued-at", session.issuedAt)
        add("logged-in-at", login.at)
        pairs.add("aal", Int64(login.assurance))
        let methods = login.methods ?? session.methods
        if !methods.isEmpty { pairs.add("amr", methods) }
        if let idExpiresAt { add("id-expires-at", idExpiresAt) }
        // `rotate` asks the client to call SESSION ROTATE.
        if isOldID || rotatesAt.map({ $0 <= now }) == true { pairs.add("rotate", 1) }
        if let toleratedMismatch { pairs.add("mismatch", ArraySlice(toleratedMismatch.names.utf8)) }
        if let validUntil { add("valid-until", validUntil) }
        if let placeAlert {
            pairs.add("places", placeAlert == .moved ? Self.moved : Self.twoPlaces)
        }
    }
}

extension SessionStatus {
    /// The reply for a session that cannot be used.
    func reply(by offset: DateOffset) -> RESPValue {
        switch self {
        case .valid: return .sessionStatus("valid")
        case .expired: return .sessionStatus("expired")
        case .unknown: return .unknownSession
        case .revoked(let tombstone):
            return .map([
                .init("status", .text("revoked")),
                .init("revoked-at", .date(of: tombstone.endedAt, by: offset)),
                .init(
                    "reason",
                    tombstone.end == .rotated ? .text("rotated") : .bulk(tombstone.note.reason)
                ),
                .init("by", .bulk(tombstone.note.actor)),
            ])
        case .mismatch(let session, let mismatch, let action):
            let pairs: [RESPPair] = [
                .init("status", .text("mismatch")), .init("mismatch", .text(mismatch.names)),
                .init("action", .text(action.wireName)),
            ]
            guard action == .stepUp else { return .map(pairs) }
            // The user may log in again and keep the session, so the reply names both.
            return .map(
                pairs + [
                    .init("subject", .bulk(session.subject)),
                    .init("handle", .handle(session.handle)),
                ]
            )
        }
    }
}

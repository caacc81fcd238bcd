// SESSION CREATE. The subject, the user that the session belongs to, determines the hash slot, and
// the handle contains that slot.

import Bytes
import HoldfastWire
import Keyspace
import StateMachine

extension CommandTable {
    static let create: [CommandRow] = [
        .init(
            """
            SESSION CREATE subject [ID id] [IDLE seconds] [TTL seconds] [POLICY name] [IP address] \
            [AGENT agent] [DEVICE label] [AAL level] [AMR methods] [KEY public-key] \
            [MAX count <REJECT|EVICT>] [SET <field value>...]
            """,
            "Creates a session, and returns its id.",
            .app,
            RequestReader.create
        )
    ]
}

extension RequestReader {
    func create(_ frame: RequestFrame) throws(ErrorReply) -> Operation {
        let subject = try subject(frame)
        let slot = frame.slot(2)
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
                    throw ErrorReply("ERR the id was not created for this subject")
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
        return .keyed(
            slot: slot,
            action: .write(.create(create)) { Self.reply(to: $0, creating: id) }
        )
    }

    private static func reply(to outcome: Outcome, creating id: SessionID) -> RESPValue {
        switch outcome {
        case .created(let session, evicted: _): session.reply(id: id)
        case .ended(let end):
            .error("CONFLICT the session with this id is \(end.status); create a new id")
        default: outcome.reply
        }
    }

    /// Reads an option and its value. Returns the number of extra arguments consumed: 1 for MAX,
    /// otherwise 0.
    private func createOption(
        _ frame: RequestFrame,
        _ index: Int,
        _ create: inout CreateSession
    ) throws(ErrorReply) -> Int {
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

    private func checkSize(_ create: CreateSession) throws(ErrorReply) {
        // Add 16 bytes per field and 128 for the other texts: more than the state machine needs for
        // their length prefixes.
        var bytes = create.subject.count + create.ip.count + create.agent.count
        bytes += create.device.count + create.methods.count + create.policy.count + 128
        for field in create.fields { bytes += field.name.count + field.value.count + 16 }
        guard bytes <= RequestBounds.sessionBytesMax else { throw .largeSession }
    }
}

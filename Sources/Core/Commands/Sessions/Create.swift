// SESSION CREATE. The subject, the user that the session belongs to, determines the hash slot, and
// the handle contains that slot.

import Bytes
import HoldfastWire
import StateMachine

extension CommandTable {
    static let create: [CommandRow] = [
        .init(
            """
            SESSION CREATE subject [ID id|REQ text] [REFRESH] [FROM guest-id] [IDLE seconds] \
            [TTL seconds] [POLICY name] [IP address] [AGENT agent] [DEVICE label] [AAL level] \
            [AMR methods] [KEY <public-key|proof>] [CHALLENGE] [MAX count <REJECT|EVICT>] \
            [PLACE label] [DEVICE-ID text] [PARENT parent-id] [SET <field value>...]
            """,
            "Creates a session, and returns its id.",
            .app,
            RequestReader.create
        )
    ]
}

/// The options of a login that decide about its secrets and its steps.
private struct LoginOptions {
    var id: SessionID?
    var key: ArraySlice<UInt8>?
    var refreshes = false
    /// The guest's id; `nil` if the presented text is none. `create.awaitsGuest` is set either way.
    var guest: SessionID?
    var proof: [UInt8]?

    func check(_ create: CreateSession) throws(ErrorReply) {
        guard id == nil || (key == nil && !refreshes) else {
            throw ErrorReply("ERR ID goes with neither REQ nor REFRESH; leave it out, and give REQ")
        }
        guard proof == nil || refreshes else {
            throw ErrorReply("ERR a proof as KEY binds the refresh token; ask for one with REFRESH")
        }
        guard create.parent == nil || create.cap == .unlimited && !create.awaitsGuest else {
            throw ErrorReply("ERR PARENT goes with neither MAX nor FROM")
        }
        guard !create.isBindable || !refreshes && create.key == nil else {
            throw ErrorReply("ERR CHALLENGE is for a browser's login, without REFRESH and KEY")
        }
    }
}

extension ErrorReply {
    static let noParent = ErrorReply(
        "CONFLICT PARENT must be a valid id of the same subject, and have no parent itself; "
            + "validate it first"
    )
}

extension RequestReader {
    func create(_ frame: RequestFrame) throws(ErrorReply) -> Operation {
        var (step, guest) = try login(frame)
        guard case .write(.create(let create), _) = step.action, create.awaitsGuest else {
            return .keyed(step)
        }
        let name = [Array("HOLDFAST".utf8), Array("LOGIN".utf8)]
        step.frame = RequestFrame(arguments: name + (2..<frame.count).map(frame.bytes))
        return .multiGroup(.login(GuestLogin(first: step, guest: guest, reader: self)))
    }

    /// Returns the request that creates the session, and the id after `FROM`.
    func login(_ frame: RequestFrame) throws(ErrorReply) -> (
        step: KeyedOperation, guest: SessionID?
    ) {
        let subject = try subject(frame)
        let slot = frame.slot(2)
        // The handle and the digest are placeholders until the options are read.
        var create = CreateSession(
            handle: SessionHandle(high: 0, low: 0),
            digest: SecretDigest(0, 0, 0, 0),
            subject: subject[...]
        )
        create.application = application.id
        let options = try loginOptions(frame, &create)
        try checkSize(create)
        let issue = issue(
            frame,
            id: options.id,
            key: options.key,
            scope: subject,
            slot: slot,
            refreshes: options.refreshes
        )
        (create.handle, create.digest, create.seed) = (issue.id.handle, issue.digest, issue.seed)
        create.refresh = issue.token.map(digests)
        guard options.guest?.handle != create.handle else {
            throw ErrorReply(
                "ERR FROM names the session that this login creates; use a new ID or REQ"
            )
        }
        let action = Action.write(.create(create)) { [binds = create.isBindable] outcome in
            switch outcome {
            case .created(let session, evicted: _) where binds:
                self.addingChallenge(to: issue.reply(session, self.secrets))
            case .created(let session, evicted: _): issue.reply(session, self.secrets)
            case .ended(let end) where issue.seed != nil:
                .error("CONFLICT the session of this request's key is \(end.status); use a new key")
            case .ended(let end):
                .error("CONFLICT the session with this id is \(end.status); create a new id")
            default: outcome.reply
            }
        }
        return (KeyedOperation(slot: slot, action: action), options.guest)
    }

    private func addingChallenge(to reply: RESPValue) -> RESPValue {
        guard case .map(let pairs) = reply, case .bulk(let id)? = pairs.first?.value else {
            return reply
        }
        return .map(pairs + [.init("challenge", .text(plainSecrets.challenge(of: id)))])
    }

    private func loginOptions(_ frame: RequestFrame, _ create: inout CreateSession)
        throws(ErrorReply) -> LoginOptions
    {
        var options = LoginOptions()
        var client = ClientInfo()
        var option = OptionCursor(frame, from: 3)
        while option.next() {
            switch option.keyword {
            case "REFRESH": options.refreshes = true
            case "CHALLENGE": create.isBindable = true
            case "ID":
                options.id = try id(frame, option.value())
                guard options.id?.handle.slot == frame.slot(2) else {
                    throw ErrorReply("ERR the id was not created for this subject")
                }
            case "REQ": options.key = try requestKey(frame, option.value())
            case "FROM":
                // It may be any text that a browser sent.
                options.guest = frame.withBytes(try option.value()) { SessionID(parsing: $0) }
                create.awaitsGuest = true
            case "PARENT":
                guard let id = frame.withBytes(try option.value(), { SessionID(parsing: $0) })
                else {
                    throw .noParent
                }
                create.parent = hashed(id)
            case "KEY":
                let index = try option.value()
                if frame.bytes(index).contains(UInt8(ascii: ".")) {
                    options.proof = frame.bytes(index)
                } else {
                    create.key = secrets.digest(ofSecret: try publicKey(frame, index))
                }
            case "SET": create.fields = try fields(frame, from: option.values())
            case "IDLE": create.idle = try seconds(frame, option.value(), minimum: 0)
            case "TTL": create.lifetime = try seconds(frame, option.value(), minimum: 1)
            case "DEVICE": create.device = try label(frame, option.value())
            case "POLICY": create.policy = try policyName(frame, option.value())
            case "AMR": create.methods = try label(frame, option.value())
            case "AAL": create.assurance = try assurance(frame, option.value())
            case "MAX": create.cap = try cap(&option)
            case "DEVICE-ID":
                let id = try label(frame, option.value())
                guard !id.isEmpty else {
                    throw ErrorReply("ERR DEVICE-ID must not be empty; give the device a random id")
                }
                // With the subject, so that the records do not show who shares a device.
                create.deviceID = secrets.digest(ofSecret: Array(create.subject + id)).word0
            default: try read(&option, into: &client)
            }
        }
        (create.ip, create.agent, create.place) = (client.ip, client.agent, client.place)
        if let proof = options.proof {
            (create.key, create.needsProof) = (try signer(ofProof: proof, for: nil), true)
        }
        try options.check(create)
        return options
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

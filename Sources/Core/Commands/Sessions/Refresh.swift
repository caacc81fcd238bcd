// SESSION REFRESH, which exchanges a refresh token for a new id and a new token. The pair follows
// from the presented token and a seed (`Derivation`), so a repeat can get the same pair again.

package import HoldfastWire
import Keyspace
import StateMachine

extension CommandTable {
    static let refresh: [CommandRow] = [
        .init(
            """
            SESSION REFRESH token [IP address] [AGENT agent] [PLACE label] [AAL level] \
            [AMR methods] [PROOF public-key signature] [JWS proof] [KEY public-key] \
            [ISSUED time] [CONFIRMED]
            """,
            "Exchanges a refresh token for a new id and a new refresh token.",
            .app,
            RequestReader.refresh,
            absent: .unknownSession
        ).with([.servesGateway, .goesAlone])
    ]

    static let genuine: [CommandRow] = [
        .init(
            "HOLDFAST GENUINE <id|token>",
            "Returns whether the cluster has issued a token, before the gateway writes for it.",
            .node,
            scope: .sessions,
            tariff: .session,
            RequestReader.genuine
        ).with(.servesGateway)
    ]
}

extension RequestReader {
    func refresh(_ frame: RequestFrame) throws(ErrorReply) -> Operation {
        guard let token = frame.withBytes(2, { RefreshSecret(parsing: $0) }) else {
            guard frame.withBytes(2, { SessionID(parsing: $0) }) != nil else { throw .malformedID }
            throw ErrorReply("ERR this is a session's id; REFRESH needs its refresh token")
        }
        let seed = secrets.mintSeed()
        let (id, next) = secrets.pair(after: token, seed)
        var refresh = RefreshSession(
            handle: token.handle,
            family: shortDigest(token.family),
            token: shortDigest(token.secret),
            nextID: secrets.digest(ofSecret: id.secret),
            nextToken: shortDigest(next.secret),
            seed: seed
        )
        try readOptions(frame, for: token, &refresh)
        let action = Action.write(.refresh(refresh)) { [secrets] outcome in
            guard case .refreshed(let session) = outcome else { return outcome.replyOrStatus }
            guard let first = session.origin?.seed, first != seed else {
                return session.reply(id: id, token: next)
            }
            let (id, next) = secrets.pair(after: token, first)
            return session.reply(id: id, token: next)
        }
        return .keyed(slot: token.handle.slot, action: action)
    }

    private func readOptions(
        _ frame: RequestFrame,
        for token: RefreshSecret,
        _ refresh: inout RefreshSession
    ) throws(ErrorReply) {
        // Positions. A request may repeat an option, and must not pay for a signature each time.
        var (signature, proof, key): (Int?, Int?, Int?)
        refresh.isTentative = true
        var option = OptionCursor(frame, from: 3)
        while option.next() {
            switch option.keyword {
            case "CONFIRMED": refresh.isTentative = false
            case "AAL": refresh.assurance = try assurance(frame, option.value())
            case "AMR": refresh.methods = try label(frame, option.value())
            case "PROOF": signature = try option.value(count: 2)
            case "JWS": proof = try option.value()
            case "KEY": key = try option.value()
            case "ISSUED": refresh.knownIssue = try issueTime(frame, option.value())
            default: try read(&option, into: &refresh.client)
            }
        }
        guard proof == nil ? key == nil : signature == nil else { throw .syntax }
        if let signature {
            // Each token is new, so it serves as the challenge.
            refresh.key = try signer(of: token.ascii, named: "token", frame, signature)
        } else if let proof {
            // A text that is no key has signed nothing.
            let point = key.map { Base64URL.decode(frame.bytes($0)) ?? [] }
            refresh.key = try signer(ofProof: frame.bytes(proof), for: token.ascii, key: point)
        }
    }

    private func issueTime(_ frame: RequestFrame, _ index: Int) throws(ErrorReply) -> MachineTime {
        guard let number = UInt64(exactly: try integer(frame, index))
        else { throw ErrorReply("ERR ISSUED must be the issued-at of a pair, or 0") }
        return MachineTime(millisecondsSince1970: number)
    }

    /// Replies 1 or 0, or -1 for a token of another application.
    func genuine(_ frame: RequestFrame) throws(ErrorReply) -> Operation {
        let family = frame.withBytes(2) { RefreshSecret(parsing: $0) }?.family
        let secret = if let family { family } else { try id(frame, 2).secret }
        let (handle, digest) = (try handle(frame, 2), secrets.digest(ofSecret: secret))
        let action = Action.read { [own = application.id] machine in
            if machine.isGenuine(digest, for: handle) { return .integer(1) }
            let foreign = digest.moved(from: own, to: machine.application(of: handle) ?? own)
            return .integer(machine.isGenuine(foreign, for: handle) ? -1 : 0)
        }
        return .keyed(slot: handle.slot, action: action)
    }

    func digests(of token: RefreshSecret) -> FirstToken {
        FirstToken(family: shortDigest(token.family), token: shortDigest(token.secret))
    }

    func shortDigest(_ secret: [UInt8]) -> ShortDigest {
        ShortDigest(secrets.digest(ofSecret: secret))
    }
}

extension RequestReader {
    /// Returns the step that repeats a refresh or a validation after `needsConfirmation`. Without
    /// `isConfirmed`, a validation only reports the status, and a refresh has no such step.
    package func repeating(_ request: RequestFrame, isConfirmed: Bool) -> KeyedOperation? {
        guard request.count > 2 else { return nil }
        var arguments = (0..<request.count).map(request.bytes)
        arguments.insert(Array((isConfirmed ? "CONFIRMED" : "NOTOUCH").utf8), at: 3)
        return step(RequestFrame(arguments: arguments))
    }
}

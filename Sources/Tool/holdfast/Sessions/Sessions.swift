// Implements `holdfast session`: the client library's session calls, on the command line. If an id
// is given as `-`, it is read from standard input, which does not appear in process lists.
//
// It must never print an id, except a new one from `create`, `rotate` or `refresh`.
//
// A session's handle is the non-secret part of its id; its subject is the user that it belongs to.

import ArgumentParser
import HoldfastAdmin
import HoldfastClient
import HoldfastWire

struct SessionCommand: AsyncParsableCommand {
    static let configuration = CommandConfiguration(
        commandName: "session",
        abstract: "Creates, validates, renews, rotates, refreshes, lists and ends sessions.",
        discussion: """
            ID is a session's id, or - to read it from standard input, which does not appear in \
            process lists. Exit codes: 0 done, 1 the session is not valid or the call was refused, \
            64 wrong arguments, 69 the cluster could not be reached, 78 the configuration is \
            invalid or another cluster's.
            """,
        subcommands: [
            SessionCreate.self, SessionValidate.self, SessionRenew.self, SessionRotate.self,
            SessionRefresh.self,
            SessionRevoke.self, SessionRevokeAll.self, SessionList.self, SessionGet.self,
            SessionSet.self, SessionUnset.self, SessionTake.self, SessionSetAll.self,
            SessionUnsetAll.self, SessionEventsCommand.self, SessionHistory.self,
            SessionForget.self,
        ]
    )
}

// MARK: Logging in and out

struct SessionCreate: AsyncParsableCommand {
    static let configuration = CommandConfiguration(
        commandName: "create",
        abstract: "Creates a session, and prints its id, which is never shown again."
    )

    @OptionGroup var options: SessionOptionsGroup

    @OptionGroup var output: NewIDOptions

    @Argument(help: "The session's subject, such as a user id.")
    var subject: String

    @Option(help: "Idle timeout, such as 30m; 0 for none.", transform: Seconds.count)
    var idle: Int?

    @Option(help: "Absolute timeout, such as 12h.", transform: Seconds.count)
    var ttl: Int?

    @Option(help: "The session's policy.")
    var policy: String?

    @OptionGroup var origin: OriginOptions

    @Option(help: "A label of the device, for lists.")
    var device: String?

    @Option(help: "A long-lived random id of the device. The output says whether it is known.")
    var deviceID: String?

    @OptionGroup var login: AssuranceOptions

    @Flag(help: "Issue a short-lived id and a refresh token.")
    var refresh = false

    @Option(help: "The device's public key, in base64url.")
    var key: Base64Argument?

    @Option(help: "The id of a guest's session, or -. It ends, and passes on its fields.")
    var guest: TokenArgument?

    @Option(help: "The id of a session with which this one ends, or -.")
    var parent: TokenArgument?

    @Option(
        help: "A random text with which the same command gets the same session for ten minutes."
    )
    var requestKey: String?

    @Option(name: .customLong("field"), help: "NAME=VALUE. Can be repeated.")
    var fields: [NameAndValue] = []

    func run() async throws {
        var session = SessionOptions(
            idle: idle.map { .seconds($0) },
            lifetime: ttl.map { .seconds($0) }
        )
        session.policy = policy
        (session.ip, session.agent, session.place) = (origin.ip, origin.agent, origin.place)
        (session.device, session.deviceID) = (device, deviceID)
        (session.assurance, session.methods) = (login.aal, login.amr)
        (session.issuesRefreshToken, session.publicKey) = (refresh, key?.bytes)
        (session.guest, session.requestKey) = (try guest?.token(), requestKey)
        session.parent = try parent?.token()
        for field in fields { session.fields[field.name] = Array(field.value.utf8) }
        try await options.run { client in
            output.show(try await client.sessions.create(for: subject, session), options)
        }
    }
}

struct SessionRotate: AsyncParsableCommand {
    static let configuration = CommandConfiguration(
        commandName: "rotate",
        abstract: "Gives a session a new id, and prints it."
    )

    @OptionGroup var session: OneSession

    @OptionGroup var output: NewIDOptions

    @Option(help: "How long the old id remains valid.", transform: Seconds.count)
    var grace: Int?

    @OptionGroup var login: AssuranceOptions

    func run() async throws {
        let token = try session.id.token()
        try await session.options.run { client in
            switch try await client.sessions.rotate(
                token,
                grace: grace.map { .seconds($0) },
                assurance: login.aal,
                methods: login.amr
            ) {
            case .rotated(let new): output.show(new, session.options)
            case .expired: throw InvalidSession("expired")
            case .revoked: throw InvalidSession("revoked")
            case .unknown: throw InvalidSession("unknown")
            }
        }
    }
}

struct SessionRevoke: AsyncParsableCommand {
    static let configuration = CommandConfiguration(
        commandName: "revoke",
        abstract: "Permanently ends a session, by its id, refresh token or handle."
    )

    @OptionGroup var options: SessionOptionsGroup
    @OptionGroup var ending: EndingOptions

    @Argument(help: "The session's id, refresh token or handle, or - to read one of them.")
    var name: String

    @Option(help: "End it only if it is this subject's.")
    var subject: String?

    /// Returns the tool's arguments. The handle of a key can begin with a dash, and must not be
    /// taken for an option.
    static func withHandleLast(_ line: [String]) -> [String] {
        let arguments = Array(line.dropFirst())
        guard arguments.starts(with: ["session", "revoke"]), !arguments.contains("--"),
            let handle = arguments.first(where: {
                $0.first == "-" && SessionHandle(rawValue: $0) != nil
            })
        else { return arguments }
        return arguments.filter { $0 != handle } + ["--", handle]
    }

    func run() async throws {
        let text = readSecret(name)
        let input = String(
            decoding: RefreshSecret(parsingCookie: text.utf8)?.ascii ?? Array(text.utf8),
            as: UTF8.self
        )
        let token =
            SessionToken(rawValue: input)?.handle ?? Session.RefreshToken(rawValue: input)?.handle
        guard let handle = token ?? SessionHandle(rawValue: input) else {
            throw ValidationError("neither a session id, a refresh token nor a handle")
        }
        let (reason, by) = (ending.reason, ending.by)
        try await options.run { client in
            // Uses only the handle: the secret part of the id need not be sent.
            let isEnded =
                if let subject {
                    try await client.sessions.revoke(handle, of: subject, reason: reason, by: by)
                } else {
                    try await client.sessions.revoke(handle, reason: reason, by: by)
                }
            options.show(["ended": .number(isEnded ? 1 : 0)])
        }
    }
}

struct SessionRevokeAll: AsyncParsableCommand {
    static let configuration = CommandConfiguration(
        commandName: "revoke-all",
        abstract: "Permanently ends all sessions of a subject, except one if --except is given."
    )

    @OptionGroup var subject: OneSubject
    @OptionGroup var ending: EndingOptions

    @Option(
        name: .customLong("where"),
        help: "FIELD=VALUE: ends only the sessions with that field, and keeps devices trusted."
    )
    var condition: String?

    @Option(parsing: .unconditional, help: "The handle of a session to keep.")
    var except: String?

    func run() async throws {
        let kept = except.flatMap(SessionHandle.init(rawValue:))
        guard kept != nil || except == nil else {
            throw ValidationError("--except is not a handle")
        }
        let field = condition.flatMap(NameAndValue.init)
        guard field != nil || condition == nil else {
            throw ValidationError("--where must be FIELD=VALUE")
        }
        let (name, reason, by) = (subject.name, ending.reason, ending.by)
        try await subject.count("ended") { sessions in
            guard let field else {
                return try await sessions.revokeAll(of: name, except: kept, reason: reason, by: by)
            }
            return try await sessions.revokeAll(
                of: name,
                where: field.name,
                is: field.value,
                except: kept,
                reason: reason,
                by: by
            )
        }
    }
}

// MARK: Validating, renewing and listing

struct SessionValidate: AsyncParsableCommand {
    static let configuration = CommandConfiguration(
        commandName: "validate",
        abstract: "Checks whether an id is valid. Exit code 0 if it is, else 1."
    )

    @OptionGroup var session: OneSession

    @OptionGroup var origin: OriginOptions

    @Flag(help: "Do not restart the idle timeout, and do not report or act on signs of theft.")
    var noTouch = false

    func run() async throws {
        try await session.report { sessions, token in
            let (answer, canRefresh) = try await sessions.check(
                token,
                from: origin.value,
                touch: !noTouch,
                fields: .all
            )
            guard !canRefresh else { throw InvalidSession("expired", ["refresh": .number(1)]) }
            guard case .valid(let valid) = answer else { throw InvalidSession(answer) }
            return Report(valid)
        }
    }
}

struct SessionRenew: AsyncParsableCommand {
    static let configuration = CommandConfiguration(
        commandName: "renew",
        abstract: "Restarts a session's idle timeout and, with --ttl, its absolute timeout."
    )

    @OptionGroup var session: OneSession

    @Option(help: "New idle timeout; 0 for none.", transform: Seconds.count)
    var idle: Int?

    @Option(help: "New absolute timeout, counted from now.", transform: Seconds.count)
    var ttl: Int?

    func run() async throws {
        try await session.report { sessions, token in
            let renewal = try await sessions.renew(
                token,
                idle: idle.map { .seconds($0) },
                lifetime: ttl.map { .seconds($0) }
            )
            switch renewal {
            case .renewed(let state): return Report(state)
            case .expired: throw InvalidSession("expired")
            case .revoked: throw InvalidSession("revoked")
            case .unknown: throw InvalidSession("unknown")
            }
        }
    }
}

struct SessionList: AsyncParsableCommand {
    static let configuration = CommandConfiguration(
        commandName: "list",
        abstract: "Lists a subject's live sessions."
    )

    @OptionGroup var subject: OneSubject

    @Option(help: "Print a page of at most so many, and the cursor of the next page.")
    var count: Int?

    @Option(help: "The cursor of the previous page.")
    var after: String?

    func run() async throws {
        let (name, options) = (subject.name, subject.options)
        try await options.run { client in
            guard count != nil || after != nil else {
                return options.show(try await client.sessions.sessions(of: name).map { Report($0) })
            }
            let page = try await client.sessions.page(of: name, after: after, count: count ?? 100)
            options.show(page.sessions.map { Report($0) }, cursor: page.cursor)
        }
    }
}

// Implements `holdfast session`: the client library's session calls, on the command line. If an id
// is given as `-`, it is read from standard input, which does not appear in process lists.
//
// It must never print an id, except a new one from `create` or `rotate`.
//
// A session's handle is the non-secret part of its id; its subject is the user that it belongs to.

import ArgumentParser
import Glibc
import HoldfastAdmin
import HoldfastClient
import Logging

struct SessionCommand: AsyncParsableCommand {
    static let configuration = CommandConfiguration(
        commandName: "session",
        abstract: "Creates, validates, renews, rotates, lists and ends sessions.",
        discussion: """
            ID is a session's id, or - to read it from standard input, which does not appear in \
            process lists. Exit codes: 0 done, 1 the session is not valid or the call was refused, \
            64 wrong arguments, 69 the cluster could not be reached, 78 the configuration is \
            invalid or another cluster's.
            """,
        subcommands: [
            SessionCreate.self, SessionValidate.self, SessionRenew.self, SessionRotate.self,
            SessionRevoke.self, SessionRevokeAll.self, SessionList.self, SessionGet.self,
            SessionSet.self, SessionUnset.self, SessionTake.self, SessionEventsCommand.self,
        ]
    )
}

/// Options shared by the commands that use the client library.
struct SessionOptionsGroup: ParsableArguments {
    @OptionGroup var cluster: ClusterOptions

    @Flag(help: "Print one JSON object or array instead of text.")
    var json = false

    /// Runs `body` with a client of the cluster. Prints a waiting notice after three seconds,
    /// unless `isStreaming` is set.
    func run(
        isStreaming: Bool = false,
        settings: HoldfastClient.Configuration? = nil,
        _ body: (HoldfastClient) async throws -> Void
    ) async throws {
        let waitingNotice = Task {
            // Cancelled if the reply arrives in time.
            try await Task.sleep(for: .seconds(3))
            if !isStreaming { reportError("waiting for the cluster to answer") }
        }
        defer { waitingNotice.cancel() }
        let logger = Logger(label: "session") { _ in SwiftLogNoOpLogHandler() }
        do {
            try await HoldfastClient.withClient(
                configuration: settings ?? cluster.clientConfiguration(),
                logger: logger
            ) { try await body($0) }
        } catch let error as HoldfastError {
            reportError(error.explanation)
            if error.refusal == .otherCluster { throw ExitCode(78) }
            throw ExitCode(error.code == .refused ? 1 : error.code == .invalidArgument ? 64 : 69)
        }
    }

    func show(_ report: Report) { printOutput(json ? [report.json] : report.lines) }

    func show(_ reports: [Report]) {
        if json {
            printOutput("[" + reports.map(\.json).joined(separator: ",") + "]")
        } else {
            printOutput(Array(reports.map(\.lines).joined(separator: [""])))
        }
    }
}

extension HoldfastError {
    /// Describes for operators what happened, whether the call took effect, and what to check.
    var explanation: String {
        let effect = outcome == .notDone ? "nothing was done" : "the outcome is unknown"
        switch code {
        case .refused where refusal?.isAboutLogin == true:
            return "\(message) (\(effect); check --user and the password)"
        case .refused, .invalidArgument: return message
        case .deadlineExceeded:
            return "the cluster did not answer in time; \(effect) (\(message)). 'holdfast status' "
                + "shows which nodes and groups are missing"
        case .tlsFailed:
            return "\(message); \(effect). Check that --ca names the authority of the nodes' "
                + "certificates ('holdfast certs ca'), and that they contain the host; without "
                + "--ca, check the keys and 'cluster-id' of the configuration"
        case .outcomeUnknown:
            return "the connection was lost before the reply; \(effect) (\(message))"
        default: return "\(message); \(effect)"
        }
    }
}

/// Reads a line from standard input, with a prompt if it is a terminal.
private func readID() -> String {
    if isatty(STDIN_FILENO) == 1 { reportError("type the session's id, and press Enter") }
    return readLine(strippingNewline: true) ?? ""
}

/// Options of commands that create an id.
struct NewIDOptions: ParsableArguments {
    @Flag(name: .shortAndLong, help: "Print only the session's new id, for scripts.")
    var quiet = false

    func show(_ session: Session, _ options: SessionOptionsGroup) {
        if quiet { printOutput(session.token.rawValue) } else { options.show(Report(session)) }
    }
}

/// A session's id on the command line.
struct TokenArgument: ExpressibleByArgument {
    private let text: String

    init?(argument: String) { text = argument }

    func token() throws -> SessionToken {
        let input = text == "-" ? readID() : text
        guard let token = SessionToken(rawValue: input) else {
            throw ValidationError(
                "not a session id, which has 69 characters with a dot after the 22nd"
            )
        }
        return token
    }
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

    @Option(help: "Idle timeout in seconds; 0 for none.")
    var idle: Int?

    @Option(help: "Absolute timeout in seconds.")
    var ttl: Int?

    @Option(help: "The session's policy.")
    var policy: String?

    @Option(help: "The holder's address.")
    var ip: String?

    @Option(help: "The holder's user agent.")
    var agent: String?

    @Option(help: "A label of the device, for lists.")
    var device: String?

    @Option(help: "Assurance level, 1 to 3.")
    var aal: Int?

    @Option(name: .customLong("field"), help: "NAME=VALUE; can be repeated.")
    var fields: [NameAndValue] = []

    func run() async throws {
        var session = SessionOptions(
            idle: idle.map { .seconds($0) },
            lifetime: ttl.map { .seconds($0) }
        )
        session.policy = policy
        session.ip = ip
        session.agent = agent
        session.device = device
        session.assurance = aal
        for field in fields { session.fields[field.name] = Array(field.value.utf8) }
        try await options.run { client in
            let created = try await client.sessions.create(for: subject, session)
            output.show(created, options)
        }
    }
}

struct SessionRotate: AsyncParsableCommand {
    static let configuration = CommandConfiguration(
        commandName: "rotate",
        abstract: "Gives a session a new id, and prints it."
    )

    @OptionGroup var options: SessionOptionsGroup

    @OptionGroup var output: NewIDOptions

    @Argument(help: "The session's id, or -.")
    var id: TokenArgument

    @Option(help: "Seconds for which the old id remains valid.")
    var grace: Int?

    @Option(help: "The new assurance level, 1 to 3.")
    var aal: Int?

    func run() async throws {
        let token = try id.token()
        try await options.run { client in
            let grace = grace.map { Duration.seconds($0) }
            switch try await client.sessions.rotate(token, grace: grace, assurance: aal) {
            case .rotated(let session): output.show(session, options)
            case .expired: throw reportInvalid("expired", options)
            case .revoked: throw reportInvalid("revoked", options)
            case .unknown: throw reportInvalid("unknown", options)
            }
        }
    }
}

struct SessionRevoke: AsyncParsableCommand {
    static let configuration = CommandConfiguration(
        commandName: "revoke",
        abstract: "Permanently ends a session, by its id or handle."
    )

    @OptionGroup var options: SessionOptionsGroup

    @Argument(help: "The session's id, its handle, or - to read one of them.")
    var name: String

    @Option(help: "The reason, for lists and events.")
    var reason: String?

    @Option(help: "The person or program that ends it.")
    var by: String?

    func run() async throws {
        let input = name == "-" ? readID() : name
        let token = SessionToken(rawValue: input)
        guard let handle = token?.handle ?? SessionHandle(rawValue: input) else {
            throw ValidationError("neither a session id nor a handle")
        }
        try await options.run { client in
            // Uses only the handle: the secret part of the id need not be sent.
            let isEnded = try await client.sessions.revoke(handle, reason: reason, by: by)
            options.show(Report([("ended", .number(isEnded ? 1 : 0))]))
        }
    }
}

struct SessionRevokeAll: AsyncParsableCommand {
    static let configuration = CommandConfiguration(
        commandName: "revoke-all",
        abstract: "Permanently ends all sessions of a subject, except one if --except is given."
    )

    @OptionGroup var options: SessionOptionsGroup

    @Argument(help: "The subject.")
    var subject: String

    @Option(help: "The handle of a session to keep.")
    var except: String?

    @Option(help: "The reason, for lists and events.")
    var reason: String?

    @Option(help: "The person or program that ends them.")
    var by: String?

    func run() async throws {
        var kept: SessionHandle?
        if let except {
            guard let handle = SessionHandle(rawValue: except) else {
                throw ValidationError("--except is not a handle")
            }
            kept = handle
        }
        try await options.run { client in
            let count = try await client.sessions.revokeAll(
                of: subject,
                except: kept,
                reason: reason,
                by: by
            )
            options.show(Report([("ended", .number(Int64(count)))]))
        }
    }
}

// MARK: Validating, renewing and listing

struct SessionValidate: AsyncParsableCommand {
    static let configuration = CommandConfiguration(
        commandName: "validate",
        abstract: "Checks whether an id is valid. Exit code 0 if it is, else 1."
    )

    @OptionGroup var options: SessionOptionsGroup

    @Argument(help: "The session's id, or -.")
    var id: TokenArgument

    @Option(help: "The address that presented the id.")
    var ip: String?

    @Option(help: "The user agent that presented the id.")
    var agent: String?

    @Flag(help: "Do not restart the idle timeout, and do not report or act on signs of theft.")
    var noTouch = false

    func run() async throws {
        let token = try id.token()
        try await options.run { client in
            let answer = try await client.sessions.validate(
                token,
                from: Origin(ip: ip, agent: agent),
                touch: !noTouch,
                fields: .all
            )
            guard case .valid(let session) = answer else { throw reportInvalid(answer, options) }
            options.show(Report(session))
        }
    }
}

struct SessionRenew: AsyncParsableCommand {
    static let configuration = CommandConfiguration(
        commandName: "renew",
        abstract: "Restarts a session's idle timeout and, with --ttl, its absolute timeout."
    )

    @OptionGroup var options: SessionOptionsGroup

    @Argument(help: "The session's id, or -.")
    var id: TokenArgument

    @Option(help: "New idle timeout in seconds; 0 for none.")
    var idle: Int?

    @Option(help: "New absolute timeout in seconds, counted from now.")
    var ttl: Int?

    func run() async throws {
        let token = try id.token()
        try await options.run { client in
            let renewal = try await client.sessions.renew(
                token,
                idle: idle.map { .seconds($0) },
                lifetime: ttl.map { .seconds($0) }
            )
            switch renewal {
            case .renewed(let state): options.show(Report(state))
            case .expired: throw reportInvalid("expired", options)
            case .revoked: throw reportInvalid("revoked", options)
            case .unknown: throw reportInvalid("unknown", options)
            }
        }
    }
}

struct SessionList: AsyncParsableCommand {
    static let configuration = CommandConfiguration(
        commandName: "list",
        abstract: "Lists a subject's live sessions."
    )

    @OptionGroup var options: SessionOptionsGroup

    @Argument(help: "The subject.")
    var subject: String

    func run() async throws {
        try await options.run { client in
            options.show(try await client.sessions.sessions(of: subject).map { Report($0) })
        }
    }
}

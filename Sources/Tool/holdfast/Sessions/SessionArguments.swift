// The arguments that several subcommands of `holdfast session` share.

import ArgumentParser
import Glibc
import HoldfastClient
import HoldfastWire

/// Returns `argument`; for `-`, a line from standard input, with a prompt if that is a terminal.
func readSecret(_ argument: String, named name: String = "id") -> String {
    guard argument == "-" else { return argument }
    if isatty(STDIN_FILENO) == 1 { reportError("type the session's \(name), and press Enter") }
    return readLine(strippingNewline: true) ?? ""
}

/// The options of the commands on one session.
struct OneSession: ParsableArguments {
    @OptionGroup var options: SessionOptionsGroup

    @Argument(help: "The session's id, or -.")
    var id: TokenArgument

    func report(_ body: (Sessions, SessionToken) async throws -> Report) async throws {
        let token = try id.token()
        try await options.run { options.show(try await body($0.sessions, token)) }
    }
}

/// The options of the commands on all sessions of a subject.
struct OneSubject: ParsableArguments {
    @OptionGroup var options: SessionOptionsGroup

    @Argument(help: "The subject.")
    var name: String

    func count(_ label: String, _ body: (Sessions) async throws -> Int) async throws {
        try await options.run { options.show([label: .number(Int64(try await body($0.sessions)))]) }
    }
}

struct EndingOptions: ParsableArguments {
    @Option(help: "The reason, for lists and events.")
    var reason: String?

    @Option(help: "The person or program that ends the sessions.")
    var by: String?
}

struct NewIDOptions: ParsableArguments {
    @Flag(
        name: .shortAndLong,
        help: "Print only the new id, and any refresh token on a second line, for scripts."
    )
    var quiet = false

    func show(_ session: Session, _ options: SessionOptionsGroup) {
        guard quiet else { return options.show(Report(session)) }
        printOutput([session.token.rawValue] + (session.refreshToken.map { [$0.rawValue] } ?? []))
    }
}

struct OriginOptions: ParsableArguments {
    @Option(help: "The holder's address.")
    var ip: String?

    @Option(help: "The holder's user agent.")
    var agent: String?

    @Option(help: "A label of the holder's place, such as a country, for a policy with --places.")
    var place: String?

    var value: Origin { Origin(ip: ip, agent: agent, place: place) }
}

struct AssuranceOptions: ParsableArguments {
    @Option(help: "The assurance level of a login, 1 to 3.")
    var aal: Int?

    @Option(help: "The methods of a login, such as 'pwd otp'.")
    var amr: String?
}

/// A session's id on the command line.
struct TokenArgument: ExpressibleByArgument {
    private let text: String

    init?(argument: String) { text = argument }

    func token() throws -> SessionToken {
        let input = readSecret(text)
        guard let token = SessionToken(rawValue: input) else {
            throw ValidationError(
                Session.RefreshToken(rawValue: input) == nil
                    ? "not a session id, which has 69 characters with a dot after the 22nd"
                    : "this is a refresh token, not a session id; see 'holdfast session refresh'"
            )
        }
        return token
    }
}

struct Base64Argument: ExpressibleByArgument {
    let bytes: [UInt8]

    init?(argument: String) {
        guard let bytes = Base64URL.decode(argument.utf8) else { return nil }
        self.bytes = bytes
    }
}

// The options for the login and TLS of a Redis server, which import, export and the proxy share.

import ArgumentParser
import HoldfastAdmin

protocol RedisSide {
    /// What the options call the server.
    static var side: String { get }
}

struct RedisServerOptions<Side: RedisSide>: ParsableArguments {
    private static var side: String { Side.side }
    private static var server: String {
        side == OthersOptions.side ? "the old Redis" : "the \(side)"
    }

    @Option(
        name: .customLong("\(side)-password-file"),
        help: "A file with \(server)'s password.",
        completion: .file()
    )
    var passwordFile: String?

    @Option(
        name: .customLong("\(side)-ca"),
        help: "A PEM file with \(server)'s certificate authority (default: the system's).",
        completion: .file()
    )
    var authority: String?

    @Option(
        name: .customLong("\(side)-cert"),
        help: "A PEM file with the client certificate for \(server).",
        completion: .file()
    )
    var certificate: String?

    @Option(
        name: .customLong("\(side)-key"),
        help: "A PEM file with its private key (default: the same file).",
        completion: .file()
    )
    var key: String?

    @Option(
        name: .customLong("\(side)-name"),
        help: "The DNS name in \(server)'s certificate (default: its host)."
    )
    var name: String?

    var tls: SourceTLS {
        var tls = SourceTLS(side: Self.side)
        (tls.authority, tls.name, tls.certificate, tls.key) = (authority, name, certificate, key)
        return tls
    }

    /// Throws if the URL is wrong, or does not fit the options.
    func check(_ text: String?) throws -> RedisURL? {
        let (url, side) = (text.flatMap(RedisURL.init), Self.side)
        let problem: String? =
            if url == nil, text != nil {
                "\(Self.server) must be a URL such as redis://[USER@]HOST[:PORT], or the same with "
                    + "rediss://"
            } else if url?.showsPassword(besideFile: passwordFile != nil) == true {
                "every user of this machine can read a password in the URL, in the list of "
                    + "processes. Leave only the user's name there, and pass "
                    + "--\(side)-password-file FILE"
            } else if (authority ?? certificate ?? name) != nil, url?.usesTLS != true {
                "--\(side)-ca, --\(side)-cert and --\(side)-name need rediss://"
            } else {
                key != nil && certificate == nil ? "--\(side)-key needs --\(side)-cert" : nil
            }
        if let problem { throw ValidationError(problem) }
        return url
    }
}

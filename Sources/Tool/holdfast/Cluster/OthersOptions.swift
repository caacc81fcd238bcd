// The options that put a proxy in front of an application's old Redis.

import ArgumentParser
import ClusterConfig
import ClusterStatus
import HoldfastAdmin
import HoldfastProxy
import Keyspace
import TextFiles

struct SessionsOption: ParsableArguments {
    @Option(
        name: .customLong("sessions"),
        help: ArgumentHelp(
            "With --others: a prefix of sessions, besides those of frameworks. Can be repeated.",
            valueName: "prefix"
        )
    )
    var prefixes: [String] = []

    var names: SessionNames { SessionNames(prefixes: prefixes) }

    func check(hasOthers: Bool) throws {
        guard hasOthers || prefixes.isEmpty else {
            throw ValidationError("--sessions needs --others")
        }
        guard prefixes.allSatisfy({ !$0.isEmpty && !$0.utf8.contains(UInt8(ascii: "*")) }) else {
            throw ValidationError(
                "--sessions takes the start of the keys, such as 'login:', without '*'"
            )
        }
    }
}

struct OthersOptions: ParsableArguments, RedisSide {
    static let side = "others"

    @Option(
        name: .customLong("others"),
        help:
            "The old Redis, which keeps all keys but the sessions: redis://HOST:PORT or rediss://."
    )
    var url: String?

    @OptionGroup var sessions: SessionsOption
    @OptionGroup var server: RedisServerOptions<Self>

    func validate() throws {
        try sessions.check(hasOthers: url != nil)
        guard url != nil || server.passwordFile == nil else {
            throw ValidationError("--others-password-file needs --others")
        }
        guard server.passwordFile != nil || url.flatMap(RedisURL.init)?.password == nil else {
            throw ValidationError(
                "every user of this machine could read the password of --others in the list of "
                    + "processes. Leave it out: the application's own login is passed on"
            )
        }
        guard try server.check(url)?.database ?? 0 == 0 else {
            throw ValidationError("--others takes no database: leave that in the application's URL")
        }
    }

    /// Throws if the proxy would be its own old Redis.
    func check(against address: ListenAddress) throws {
        guard let url = url.flatMap(RedisURL.init), HostName.isLoopback(url.host),
            case .loopback(let host, url.port) = address,
            host == url.host || !HostName.isAddress(url.host)
        else { return }
        throw ValidationError(
            "the old Redis has the proxy's own address, \(address). Choose another with --listen"
        )
    }

    var files: [String?] {
        [server.passwordFile, server.authority, server.certificate, server.key]
    }

    /// The same options for a command line.
    var words: [String] {
        let names = ["", "-name", "-password-file", "-ca", "-cert", "-key"]
        return zip(names, [url, server.name] + files).flatMap { name, value in
            value.map { ["--others\(name)", $0] } ?? []
        } + sessions.prefixes.map { "--sessions=\($0)" }
    }

    /// Reads the files. Returns `nil` without --others.
    func read() throws(ProbeError) -> OthersAccess? {
        guard var url = url.flatMap(RedisURL.init) else { return nil }
        if let file = server.passwordFile { url.use(password: try Self.password(in: file)) }
        var access = OthersAccess(host: url.host, port: url.port, sessions: sessions.names)
        access.login = url.password.map { (url.user, $0) }
        do {
            if url.usesTLS { access.tls = (try server.tls.context(), server.name ?? url.host) }
        } catch {
            throw ProbeError("\(error)")
        }
        return access
    }

    static func password(in file: String) throws(ProbeError) -> String {
        let password = (try? FileText.privatePassword(file)) ?? ""
        guard password.isEmpty else { return password }
        throw ProbeError("\(file) is missing, is public or has no password")
    }
}

// Parses `redis://[user][:password]@host[:port][/database]`, and `rediss://` for TLS.

import ClusterConfig
import FoundationEssentials

package struct RedisURL: Equatable, Sendable {
    package var host: String
    package var port: Int
    package var database: Int
    package var usesTLS: Bool
    package var user: [UInt8]?
    package var password: [UInt8]?

    /// Whether the login is a single word, which is the user if the password comes from elsewhere.
    private let isOneWord: Bool

    package mutating func use(password new: String) {
        if isOneWord { user = password }
        password = Array(new.utf8)
    }

    /// Whether the URL has a password, which other users would see in the list of processes.
    package func showsPassword(besideFile: Bool) -> Bool {
        password != nil && !(isOneWord && besideFile)
    }

    /// The address without the login, for messages.
    package var address: String {
        host.utf8.contains(UInt8(ascii: ":")) ? "[\(host)]:\(port)" : "\(host):\(port)"
    }

    /// Returns `nil` if the text is no such URL. An error must not quote it: it may have a
    /// password.
    package init?(_ text: String) {
        guard let url = URLComponents(string: text), let scheme = url.scheme?.lowercased(),
            ["redis", "rediss", "valkey", "valkeys"].contains(scheme),
            let endpoint = url.endpoint(defaultPort: 6_379), url.query == nil, url.fragment == nil,
            let number = url.path.utf8.count <= 1 ? 0 : UInt16(url.path.dropFirst())
        else { return nil }
        (host, port) = endpoint
        (database, usesTLS) = (Int(number), ["rediss", "valkeys"].contains(scheme))
        // As for redis-cli, a single word is the password.
        isOneWord = url.percentEncodedPassword == nil
        let login = (isOneWord ? [nil, url.user] : [url.user, url.password])
            .map { $0.flatMap { $0.isEmpty ? nil : Array($0.utf8) } }
        (user, password) = (login[0], login[1])
    }
}

// Parses `redis://[user][:password]@host[:port][/database]`, and `rediss://` for TLS.

package struct RedisURL: Equatable, Sendable {
    package var host: String
    package var port = 6_379
    package var database = 0
    package var usesTLS = false
    package var user: [UInt8]?
    package var password: [UInt8]?

    /// Whether the login is a single word, which is the user if the password comes from elsewhere.
    private var isOneWord = false

    package mutating func use(password new: String) {
        if isOneWord { user = password }
        password = Array(new.utf8)
    }

    /// The address without the login, for messages.
    package var address: String {
        host.utf8.contains(UInt8(ascii: ":")) ? "[\(host)]:\(port)" : "\(host):\(port)"
    }

    /// Returns `nil` if the text is no such URL. An error must not quote it: it may have a
    /// password.
    package init?(_ text: String) {
        var rest = Array(text.utf8)[...]
        guard let colon = rest.firstIndex(of: UInt8(ascii: ":")),
            rest[colon...].starts(with: "://".utf8)
        else { return nil }
        let scheme = Self.string(rest[..<colon]).lowercased()
        guard ["redis", "rediss", "valkey", "valkeys"].contains(scheme) else { return nil }
        (usesTLS, rest) = (["rediss", "valkeys"].contains(scheme), rest[(colon + 3)...])
        // The last one, because people leave an `@` in a password unescaped.
        if let at = rest.lastIndex(of: UInt8(ascii: "@")) {
            let login = rest[..<at].split(
                separator: UInt8(ascii: ":"),
                maxSplits: 1,
                omittingEmptySubsequences: false
            )
            // As for redis-cli, a single word is the password.
            (user, password) = (
                login.count == 2 ? Self.unescaped(login[0]) : nil,
                Self.unescaped(login[login.count - 1])
            )
            (isOneWord, rest) = (login.count == 1, rest[(at + 1)...])
        }
        if let slash = rest.firstIndex(of: UInt8(ascii: "/")) {
            guard
                let number = slash + 1 == rest.endIndex
                    ? 0 : UInt16(Self.string(rest[(slash + 1)...]))
            else { return nil }
            (database, rest) = (Int(number), rest[..<slash])
        }
        if let colon = rest.lastIndex(of: UInt8(ascii: ":")), rest.last != UInt8(ascii: "]") {
            guard let number = UInt16(Self.string(rest[(colon + 1)...])), number > 0 else {
                return nil
            }
            (port, rest) = (Int(number), rest[..<colon])
        }
        if rest.first == UInt8(ascii: "["), rest.last == UInt8(ascii: "]") {
            rest = rest.dropFirst().dropLast()
        }
        guard !rest.isEmpty, !rest.contains(UInt8(ascii: "?")) else { return nil }
        host = Self.string(rest)
    }

    private static func string(_ bytes: ArraySlice<UInt8>) -> String {
        String(decoding: bytes, as: UTF8.self)
    }

    /// Returns `nil` for an empty text.
    private static func unescaped(_ text: ArraySlice<UInt8>) -> [UInt8]? {
        var (rest, bytes) = (text, [UInt8]())
        while let byte = rest.popFirst() {
            let digits = string(rest.prefix(2))
            if byte == UInt8(ascii: "%"), rest.count >= 2, digits.allSatisfy(\.isHexDigit),
                let code = UInt8(digits, radix: 16)
            {
                bytes.append(code)
                rest = rest.dropFirst(2)
            } else {
                bytes.append(byte)
            }
        }
        return bytes.isEmpty ? nil : bytes
    }
}

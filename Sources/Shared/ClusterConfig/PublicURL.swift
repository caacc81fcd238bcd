// The address under which clients reach the gateway's routes, in a form that can be compared
// (RFC 3986 6.2.2 and 6.2.3).

package struct PublicURL: Hashable, Sendable, CustomStringConvertible {
    /// Scheme and host in lower case, with the port unless it is the scheme's default.
    package let origin: String
    /// Empty, or begins with a slash.
    package private(set) var path: String

    /// Returns `nil` for a URL with a user, a query or a fragment, or with characters that a header
    /// would have to quote.
    package init?(_ text: ArraySlice<UInt8>) {
        let parts = text.split(
            separator: UInt8(ascii: "/"),
            maxSplits: 3,
            omittingEmptySubsequences: false
        )
        guard text.allSatisfy({ 0x21...0x7e ~= $0 && !"\"#,;<>?@\\".utf8.contains($0) }),
            parts.count >= 3, parts[1].isEmpty, !parts[2].isEmpty
        else { return nil }
        let start = String(decoding: text[..<parts[2].endIndex], as: UTF8.self).lowercased()
        guard start.hasPrefix("https://") || start.hasPrefix("http://") else { return nil }
        let port = start.hasPrefix("https") ? ":443" : ":80"
        origin = start.hasSuffix(port) ? String(start.dropLast(port.count)) : start
        path = String(decoding: text[parts[2].endIndex...], as: UTF8.self)
    }

    package var isEncrypted: Bool { origin.utf8.starts(with: "https:".utf8) }

    package var description: String { origin + path }

    /// `route` begins with a slash.
    package func appending(_ route: String) -> PublicURL {
        var url = self
        url.path = path.dropLast(path.hasSuffix("/") ? 1 : 0) + route
        return url
    }
}

// The address under which clients reach the gateway's routes, in a form that can be compared
// (RFC 3986 6.2.2 and 6.2.3).

import FoundationEssentials

package struct PublicURL: Hashable, Sendable, CustomStringConvertible {
    /// Scheme and host in lower case, with the port unless it is the scheme's default.
    package let origin: String
    /// Empty, or begins with a slash.
    package private(set) var path: String

    /// Returns `nil` for a URL with a user, a query or a fragment, or with characters that a header
    /// would have to quote.
    package init?(_ text: String) {
        guard !text.utf8.contains(where: "#,;?@".utf8.contains),
            let url = URLComponents(string: text, encodingInvalidCharacters: false),
            let scheme = url.scheme?.lowercased(), let usual = ["http": 80, "https": 443][scheme],
            let port = url.endpoint(defaultPort: usual)?.port, let host = url.percentEncodedHost
        else { return nil }
        origin = "\(scheme)://\(host.lowercased())" + (port == usual ? "" : ":\(port)")
        path = url.percentEncodedPath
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

// Detects HTTP requests on a RESP port. A web page can make a browser send a POST to any port that
// the browser can reach, and the lines of the body would be executed as inline commands. Redis
// closes the connection when it sees `POST` or `Host:`; this check also covers the other standard
// methods.

enum HTTPRequestLine {
    /// The standard methods, and `PRI`, which starts the HTTP/2 connection preface.
    private static let methods: Set<String> = [
        "GET", "HEAD", "POST", "PUT", "DELETE", "CONNECT", "OPTIONS", "TRACE", "PATCH", "PRI",
    ]

    /// Returns whether the arguments of an inline command are an HTTP request line, or the `Host:`
    /// header.
    static func matches(_ arguments: [[UInt8]]) -> Bool {
        // The longest method names have seven letters.
        guard let first = arguments.first, first.count <= 7 else { return false }
        let name = String(decoding: first, as: UTF8.self).uppercased()
        if name == "POST" || name == "HOST:" { return true }
        // A request line is `METHOD target HTTP/x`. `GET` is also a command, but a valid one has
        // only a key.
        return arguments.count == 3 && methods.contains(name)
            && arguments[2].starts(with: "HTTP/".utf8)
    }
}

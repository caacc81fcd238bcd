// Address of a node: from the configuration's seeds, `CLUSTER SLOTS` or a `-MOVED` reply. It is
// never resolved here: each connect looks the name up again.

/// Host and cluster port of a node.
public struct NodeAddress: Hashable, Sendable {
    /// A host name or an IP address, without brackets.
    public var host: String
    /// The port, 1 to 65,535.
    public var port: Int

    /// Creates an address.
    public init(host: String, port: Int) {
        self.host = host
        self.port = port
    }

    /// Parses `host:port`. An IPv6 address must be in brackets.
    ///
    /// - Parameter text: Such as `10.0.0.1:7101` or `[::1]:7101`. The result is `nil` for any other
    ///   form.
    public init?(_ text: String) {
        guard text.hasPrefix("[") || text.filter({ $0 == ":" }).count == 1 else { return nil }
        self.init(moved: text, answeredBy: NodeAddress(host: "", port: 0))
        guard !host.isEmpty else { return nil }
    }

    /// Parses the `host:port` of a `-MOVED` reply. Splits at the last colon, since IPv6 addresses
    /// have no brackets there. If the host is empty or `?` (unknown, in Redis Cluster), uses the
    /// host of the node that replied.
    init?(moved text: some StringProtocol, answeredBy origin: NodeAddress) {
        guard
            let colon = text.lastIndex(of: ":"),
            let port = Int(text[text.index(after: colon)...]),
            1...65_535 ~= port
        else { return nil }
        var host = text[..<colon]
        if host.hasPrefix("["), host.hasSuffix("]") { host = host.dropFirst().dropLast() }
        self.init(host: host.isEmpty || host == "?" ? origin.host : String(host), port: port)
    }
}

extension NodeAddress: CustomStringConvertible {
    /// `host:port`, with an IPv6 address in brackets.
    public var description: String { host.contains(":") ? "[\(host)]:\(port)" : "\(host):\(port)" }
}

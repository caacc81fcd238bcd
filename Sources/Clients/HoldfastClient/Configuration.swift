// Client settings, fixed when the client is created. An out-of-range value is a programming error
// and traps in the client's `init`.

package import HoldfastWire

extension HoldfastClient {
    /// How a client reaches the cluster, and its timeouts and limits.
    public struct Configuration: Sendable {
        /// The nodes to contact first; at least one. Use each node's cluster port, which serves
        /// cluster-mode clients, not its peer or standalone port. One reachable seed is enough, but
        /// list several nodes in case one is down.
        public var seeds: [NodeAddress]

        /// How connections are encrypted; `nil`, the default, for plain text.
        public var tls: TLS?

        /// The user to log in as; `nil`, the default, if the cluster has no users.
        public var credentials: Credentials?

        /// Whether the password may go to another machine without TLS; default `false`, with which
        /// such calls fail with ``HoldfastError/Code/tlsFailed``.
        public var allowsUnencryptedPassword = false

        /// How long one call may take with all its retries, unless the call sets its own deadline.
        /// Must be positive; default 10 s. With less than about 3 s, calls may fail during an
        /// election. With more than 100 years, they throw.
        public var deadline: Duration = .seconds(10)

        /// How long the TCP connect and the HELLO reply may take together. Must be positive;
        /// default 1 s.
        public var connectTimeout: Duration = .seconds(1)

        /// How long one request may wait for its reply before its connection is closed. Must be
        /// positive; default 6 s, longer than a server holds a request during an election (5 s).
        ///
        /// A server may wait longer for a slow commit (10 s by default). This timeout then closes
        /// the connection, and the other requests on it lose their replies too.
        public var attemptTimeout: Duration = .seconds(6)

        /// How long a connection may stay silent while a reply is outstanding before the node is
        /// probed. Must be positive; default 1 s.
        public var silenceTimeout: Duration = .seconds(1)

        /// How long a probed node has to answer a PING on a new connection. If it does not, its
        /// connections are closed and its calls go to other nodes. Must be positive; default
        /// 500 ms.
        public var probeTimeout: Duration = .milliseconds(500)

        /// Connections to each node, 1 to 64; default 1. Requests share them (pipelining), so more
        /// than one helps only if a single connection keeps a core busy.
        public var connectionsPerNode: Int = 1

        /// Maximum number of requests in flight on one connection, 1 to 65,536; default 512.
        /// Further requests are queued in the client, in order.
        public var requestsInFlightPerConnection: Int = 512

        /// Maximum number of requests queued in the client for one connection, 1 to 1,048,576;
        /// default 16,384. If the queue is full, a call tries again until its deadline.
        public var requestsWaitingPerConnection: Int = 16_384

        /// How often the slot map is fetched while the client runs. Must be positive; default 10 s.
        /// A redirection or a lost connection also triggers a fetch.
        public var mapRefreshInterval: Duration = .seconds(10)

        /// The cluster's id, 32 hexadecimal digits. If it is set, nodes of other clusters get no
        /// request. The `holdfast` command sets it.
        package var clusterID: String?

        /// The application in which an operator works. The `holdfast` command sets it.
        package var application: String?

        /// Logs in with the cluster's keys: returns the AUTH command for a reply to HOLDFAST NONCE.
        /// The `holdfast` command sets it.
        package var proveKeys: (@Sendable (RESPValue) -> [String]?)?

        /// See `Limits.idleMax`. Only tests set it.
        var idleMax = Limits.idleMax

        /// Creates a configuration with defaults. See ``seeds``.
        public init(seeds: [NodeAddress]) { self.seeds = seeds }

        /// Creates a configuration with defaults. The seeds are hosts with their cluster ports.
        public init(seeds: [(host: String, port: Int)]) {
            self.init(seeds: seeds.map { NodeAddress(host: $0.host, port: $0.port) })
        }
    }
}

extension HoldfastClient.Configuration {
    static var durationSettings: [(name: String, path: WritableKeyPath<Self, Duration>)] {
        [
            ("deadline", \.deadline), ("connectTimeout", \.connectTimeout),
            ("attemptTimeout", \.attemptTimeout), ("silenceTimeout", \.silenceTimeout),
            ("probeTimeout", \.probeTimeout), ("mapRefreshInterval", \.mapRefreshInterval),
        ]
    }

    /// The integer settings, with their maximum values.
    static var integerSettings: [(name: String, path: WritableKeyPath<Self, Int>, maximum: Int)] {
        [
            ("connectionsPerNode", \.connectionsPerNode, 64),
            ("requestsInFlightPerConnection", \.requestsInFlightPerConnection, 65_536),
            ("requestsWaitingPerConnection", \.requestsWaitingPerConnection, 1_048_576),
        ]
    }

    /// Describes the first value outside its documented range; `nil` if all are valid.
    var validationError: String? {
        guard !seeds.isEmpty else { return "a client needs at least one seed" }
        for seed in seeds where !(1...65_535).contains(seed.port) {
            return "the port of \(seed) is out of range"
        }
        for (name, path) in Self.durationSettings where self[keyPath: path] <= .zero {
            return "\(name) must be above zero"
        }
        for (name, path, maximum) in Self.integerSettings
        where !(1...maximum).contains(self[keyPath: path]) {
            return "\(name) must be 1 to \(maximum)"
        }
        return nil
    }
}

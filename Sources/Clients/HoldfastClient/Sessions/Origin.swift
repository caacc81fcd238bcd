// The origin of a request, and how it differs from the one that the session is bound to.

/// The network address, the user agent and the place that a token is presented from.
///
/// Take the address and the place from a source that you trust, such as your proxy, never from a
/// header that any client can set.
public struct Origin: Hashable, Sendable {
    /// An IPv4 or IPv6 address.
    public var ip: String?
    /// The `User-Agent` of the request. The server uses the first 1,024 bytes.
    public var agent: String?
    /// A label such as a country, for ``Policy/tracksPlaces``. The server uses the first 64 bytes.
    /// Without a label, the place is the network of ``ip``.
    public var place: String?

    /// Creates an origin; `nil` means unknown.
    public init(ip: String? = nil, agent: String? = nil, place: String? = nil) {
        self.ip = ip
        self.agent = agent
        self.place = place
    }
}

/// How the origin of a request differs from the one that the session is bound to.
public struct Mismatch: Hashable, Sendable {
    /// A property that a session can be bound to. Newer servers may add more.
    public struct Part: Hashable, Sendable, CustomStringConvertible {
        /// The part's name as the server sent it.
        public var rawValue: String

        /// Creates a part from its raw value.
        public init(rawValue: String) { self.rawValue = rawValue }

        /// The network address.
        public static let ip = Part(rawValue: "ip")
        /// The user agent.
        public static let agent = Part(rawValue: "agent")
        /// The device key: its last proof is too old.
        public static let key = Part(rawValue: "key")

        /// The raw value.
        public var description: String { rawValue }
    }

    /// The parts that differ; at least one.
    public var parts: Set<Part>
    /// The session, if its holder may continue it after a new login; `nil` if the policy refuses
    /// the token. After the login call
    /// ``Sessions/rotate(_:grace:assurance:methods:boundTo:deadline:)``. If only ``Part/key``
    /// differs, call ``Sessions/challenge(for:deadline:)`` instead.
    public var stepUp: StepUp?

    /// Creates a mismatch; useful in tests.
    public init(parts: Set<Part>, stepUp: StepUp? = nil) {
        self.parts = parts
        self.stepUp = stepUp
    }

    /// The session that its holder may continue after a new login.
    public struct StepUp: Hashable, Sendable {
        /// The session's subject.
        public var subject: String
        /// The session's handle.
        public var handle: SessionHandle

        /// Creates a step-up; useful in tests.
        public init(subject: String, handle: SessionHandle) {
            self.subject = subject
            self.handle = handle
        }
    }
}

extension Mismatch {
    /// Parses the space-separated part names of a server's reply.
    static func parts(_ names: String) -> Set<Part> {
        Set(names.split(separator: " ").map { Part(rawValue: String($0)) })
    }
}

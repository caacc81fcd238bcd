// The options of a new session, and their encoding as arguments of SESSION CREATE. The server
// checks the sizes. Also defines `Arguments`, the builder that other commands use too.

import HoldfastWire

/// Properties of a new session, all optional.
public struct SessionOptions: Sendable {
    /// The action when the subject has reached its session limit.
    public enum Cap: Hashable, Sendable {
        /// Refuses the new session with ``HoldfastError/Refusal/limit``. The limit must be 1 to
        /// 4,294,967,295.
        case reject(above: Int)
        /// Ends the subject's oldest session. The limit must be 1 to 4,294,967,295.
        case evict(above: Int)
    }

    /// The idle timeout: how long the session lives without being used. `nil` selects the policy's
    /// timeout, or else 30 minutes. Zero disables the timeout unless the policy sets one. Rounded
    /// up to seconds; at most a hundred years.
    public var idle: Duration?
    /// The absolute timeout: how long the session lives regardless of use. `nil` selects the
    /// policy's timeout, or else 12 hours. Above zero, rounded up to seconds; at most a hundred
    /// years.
    public var lifetime: Duration?
    /// The name of the session's policy, 1 to 64 visible ASCII characters; `nil` for `default`. The
    /// policy must exist, see ``Policies/set(_:deadline:)``.
    public var policy: String?
    /// The holder's network address; at most 256 bytes. A policy may bind the session to it.
    public var ip: String?
    /// The holder's user agent, truncated to 1,024 bytes. A policy may bind the session to it.
    public var agent: String?
    /// A device label to show in session lists; at most 256 bytes.
    public var device: String?
    /// A long-lived random text that identifies the device, such as a cookie; 1 to 256 bytes. The
    /// answer is ``Session/deviceRecognition``.
    public var deviceID: String?
    /// The place of the login; see ``Origin/place``.
    public var place: String?
    /// The assurance level of the login, 1 to 3 as in NIST SP 800-63B; `nil` for the server's
    /// default.
    public var assurance: Int?
    /// The authentication methods, such as `pwd otp`; at most 256 bytes.
    public var methods: String?
    /// The public key of the holder's device: P-256, 65 bytes (SEC 1, uncompressed). A policy may
    /// require proof of possession; see ``Sessions/challenge(for:deadline:)``.
    public var publicKey: [UInt8]?
    /// The `DPoP` header (RFC 9449) of the device's login request, instead of ``publicKey``. The
    /// session gets the proof's key, and each refresh then needs a proof, whatever the policy.
    public var keyProof: String?
    /// The subject's session limit; `nil` for none.
    public var cap: Cap?
    /// The session's fields: at most 256, with names of at most 256 bytes. The whole session has at
    /// most 65,536 bytes.
    public var fields: [String: [UInt8]] = [:]
    /// Whether the session gets a short-lived token and a refresh token; see
    /// ``Sessions/refresh(_:from:assurance:methods:proof:deadline:)``.
    public var issuesRefreshToken = false
    /// The token of a guest's session, which the login ends. The new session gets its fields,
    /// except those in ``fields``. Only a subject that begins with `guest:` passes on fields.
    public var guest: SessionToken?
    /// The token of a session of the same subject, with which the new session ends. Use it for a
    /// web view or a browser that an app opens logged in.
    public var parent: SessionToken?
    /// A random text of at most 256 bytes, such as a UUID. For ten minutes, another call with the
    /// same key, subject and options returns the same session.
    public var requestKey: String?

    /// Creates options; what is not given has the server's default.
    public init(
        idle: Duration? = nil,
        lifetime: Duration? = nil,
        fields: [String: [UInt8]] = [:]
    ) {
        self.idle = idle
        self.lifetime = lifetime
        self.fields = fields
    }
}

extension SessionOptions {
    /// Returns the arguments that follow the subject and the id.
    func arguments() throws(HoldfastError) -> [[UInt8]] {
        var arguments = Arguments()
        try arguments.addSeconds("IDLE", idle, minimum: 0)
        try arguments.addSeconds("TTL", lifetime, minimum: 1)
        arguments.addOption("POLICY", policy)
        arguments.addOrigin(Origin(ip: ip, agent: agent, place: place))
        arguments.addOption("DEVICE", device)
        arguments.addOption("DEVICE-ID", deviceID)
        try arguments.addLogin(assurance, methods)
        if issuesRefreshToken { arguments.add("REFRESH") }
        arguments.addOption("FROM", guest?.rawValue)
        arguments.addOption("PARENT", parent?.rawValue)
        guard keyProof == nil || publicKey == nil else {
            throw .invalid("set either keyProof or publicKey")
        }
        arguments.addOption("KEY", keyProof ?? publicKey.map { Base64URL.encode($0) })
        try arguments.addCap(cap)
        if !fields.isEmpty {
            arguments.add("SET")
            // In a fixed order: with `requestKey`, the server compares the arguments of two calls.
            for (name, value) in fields.sorted(by: { $0.key < $1.key }) {
                arguments.add(name)
                arguments.list.append(value)
            }
        }
        return arguments.list
    }
}

/// A builder for a command's name and arguments.
struct Arguments {
    var list: [[UInt8]] = []

    init(_ arguments: String...) { list = arguments.map { Array($0.utf8) } }

    mutating func add(_ argument: String) { list.append(Array(argument.utf8)) }

    /// Adds `name value`, unless the value is `nil`.
    mutating func addOption(_ name: String, _ value: String?) {
        guard let value else { return }
        add(name)
        add(value)
    }

    mutating func addOrigin(_ origin: Origin) {
        addOption("IP", origin.ip)
        addOption("AGENT", origin.agent)
        if origin.place != "" { addOption("PLACE", origin.place) }
    }

    /// Adds the level and the methods of a login, unless they are `nil`.
    mutating func addLogin(_ assurance: Int?, _ methods: String?) throws(HoldfastError) {
        guard 1...3 ~= assurance ?? 1 else { throw .invalid("assurance must be 1, 2 or 3") }
        addOption("AAL", assurance.map { String($0) })
        addOption("AMR", methods)
    }

    /// Adds a duration option, rounded up to seconds: half a second must not become `IDLE 0`, which
    /// disables the timeout.
    mutating func addSeconds(
        _ name: String,
        _ duration: Duration?,
        minimum: Int64
    ) throws(HoldfastError) {
        guard let duration else { return }
        guard duration >= .zero, duration <= Limits.deadlineMax else {
            throw .invalid("\(name) must be at least zero and at most a hundred years")
        }
        let (seconds, attoseconds) = duration.components
        let rounded = attoseconds > 0 ? seconds + 1 : seconds
        guard rounded >= minimum else { throw .invalid("\(name) must be above zero") }
        addOption(name, String(rounded))
    }

    /// Adds the session limit as `MAX n REJECT|EVICT`, unless the limit is `nil`.
    mutating func addCap(_ cap: SessionOptions.Cap?) throws(HoldfastError) {
        let (count, action): (Int, String)
        switch cap {
        case nil: return
        case .reject(let limit): (count, action) = (limit, "REJECT")
        case .evict(let limit): (count, action) = (limit, "EVICT")
        }
        guard 1...Int(UInt32.max) ~= count else {
            throw .invalid("a session cap is 1 to 4,294,967,295")
        }
        addOption("MAX", String(count))
        add(action)
    }
}

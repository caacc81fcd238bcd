// Reads the client's settings with swift-configuration: from the environment, files or a secret
// store. Requires the `Configuration` trait. The values are external input, so an invalid value
// throws an error instead of trapping.

#if Configuration
public import Configuration

extension HoldfastClient.Configuration {
    /// Reads the settings.
    ///
    /// - `nodes` (list, required): The seed nodes, each as `host:port` with its cluster port.
    /// - `tls` (Boolean): Encrypts connections. Defaults to `true` if `certificateAuthority` is
    ///   set, and to `false` otherwise.
    /// - `certificateAuthority` (path): A PEM file of authorities to trust instead of the system's.
    /// - `user` (string): The user to log in as. Ignored without `password` or `passwordFile`.
    /// - `password` (string): The password of `user`. Ignored without `user`.
    /// - `passwordFile` (path): A file with the password of `user`. Overrides `password`. Ignored
    ///   without `user`.
    /// - `allowsUnencryptedPassword` (Boolean, default `false`): Sends the password to other
    ///   machines even without TLS.
    /// - `deadline` (seconds, default 10): Time limit for a call, including retries.
    /// - `connectTimeout` (seconds, default 1): Time limit for opening a connection.
    /// - `attemptTimeout` (seconds, default 6): Time limit for the reply to one request.
    /// - `silenceTimeout` (seconds, default 1): Silence after which a node is probed.
    /// - `probeTimeout` (seconds, default 0.5): Time limit for the reply to a probe.
    /// - `mapRefreshInterval` (seconds, default 10): Time between fetches of the slot map.
    /// - `connectionsPerNode` (integer, default 1): Connections to each node.
    /// - `requestsInFlightPerConnection` (integer, default 512): Limit on unanswered requests.
    /// - `requestsWaitingPerConnection` (integer, default 16,384): Limit on queued requests.
    ///
    /// Seconds may have a fraction. With a reader of the environment that is scoped to `holdfast`,
    /// set `nodes` as `HOLDFAST_NODES=10.0.0.1:7101,10.0.0.2:7101`.
    ///
    /// - Parameter reader: The source of the settings. Scope a reader of the environment:
    ///   otherwise `user` is the shell's `USER`, and `password` may be another program's
    ///   `PASSWORD`.
    /// - Throws: ``HoldfastError`` with code `invalidArgument` if a required setting is missing, or
    ///   a value has the wrong type or is out of range.
    public init(reader: ConfigReader) throws(HoldfastError) {
        let seeds = try Self.readSeeds(reader)
        self.init(seeds: seeds)
        tls = try Self.readTLS(reader)
        credentials = try Self.readCredentials(reader)
        allowsUnencryptedPassword = try reader.checkedBoolean("allowsUnencryptedPassword") ?? false
        for (name, path) in Self.durationSettings {
            if let duration = try reader.checkedDuration(name) { self[keyPath: path] = duration }
        }
        for (name, path, _) in Self.integerSettings {
            if let count = try reader.checkedInteger(name) { self[keyPath: path] = count }
        }
        if let validationError { throw .invalid(validationError) }
    }

    private static func readSeeds(_ reader: ConfigReader) throws(HoldfastError) -> [NodeAddress] {
        guard let nodes = reader.stringArray(forKey: "nodes") else {
            throw .invalid("'nodes' is missing or not a list: set it to host:port of nodes")
        }
        return try nodes.map { node throws(HoldfastError) in
            guard let address = NodeAddress(node) else {
                throw .invalid("'nodes': \(node) is not host:port")
            }
            return address
        }
    }

    private static func readTLS(
        _ reader: ConfigReader
    ) throws(HoldfastError) -> HoldfastClient.TLS? {
        let authority = try reader.checkedString("certificateAuthority")
        let isOn = try reader.checkedBoolean("tls")
        guard isOn ?? (authority != nil) else { return nil }
        guard let authority else { return HoldfastClient.TLS.system }
        return HoldfastClient.TLS.authority(file: authority)
    }

    private static func readCredentials(
        _ reader: ConfigReader
    ) throws(HoldfastError) -> HoldfastClient.Credentials? {
        // A password without a user is not an error, because it may belong to another program: the
        // `holdfast` command reads HOLDFAST_PASSWORD too. A cluster that needs a login refuses the
        // client's calls with NOAUTH. The same holds for a user without a password: an unscoped
        // reader of the environment finds the shell's USER.
        guard reader.hasValue(ConfigKey("password")) || reader.hasValue(ConfigKey("passwordFile"))
        else { return nil }
        typealias Credentials = HoldfastClient.Credentials
        // Templates leave a variable empty instead of unset.
        guard let user = try reader.checkedString("user").map(Credentials.firstLine), !user.isEmpty
        else { return nil }
        if let file = try reader.checkedString("passwordFile"), !file.isEmpty {
            return Credentials(user: user, passwordFile: file)
        }
        guard let password = try reader.checkedString("password", isSecret: true) else {
            return nil
        }
        return Credentials(user: user, password: Credentials.firstLine(of: password))
    }
}

// `ConfigReader` returns `nil` both for a missing value and for a value of another type. The
// `checked` methods return `nil` only for a missing value, and throw for the wrong type.
extension ConfigReader {
    fileprivate func checkedString(
        _ name: String,
        isSecret: Bool = false
    ) throws(HoldfastError) -> String? {
        let key = ConfigKey(name)
        if let text = string(forKey: key, isSecret: isSecret) { return text }
        guard hasValue(key) else { return nil }
        throw .invalid("'\(name)' must be a string")
    }

    /// Reads a Boolean, or the string `true` or `false` in any case.
    fileprivate func checkedBoolean(_ name: String) throws(HoldfastError) -> Bool? {
        let key = ConfigKey(name)
        if let flag = bool(forKey: key) { return flag }
        if let text = string(forKey: key), let flag = Bool(text.lowercased()) { return flag }
        guard hasValue(key) else { return nil }
        throw .invalid("'\(name)' must be 'true' or 'false'")
    }

    /// Reads an integer, or a floating-point number without a fraction.
    fileprivate func checkedInteger(_ name: String) throws(HoldfastError) -> Int? {
        let key = ConfigKey(name)
        if let count = int(forKey: key) { return count }
        if let number = double(forKey: key), let count = Int(exactly: number) { return count }
        guard hasValue(key) else { return nil }
        throw .invalid("'\(name)' must be a whole number")
    }

    /// Reads seconds from a floating-point number or an integer.
    fileprivate func checkedDuration(_ name: String) throws(HoldfastError) -> Duration? {
        let key = ConfigKey(name)
        var seconds: Double? = double(forKey: key)
        if seconds == nil, let whole = int(forKey: key) { seconds = Double(whole) }
        // `Duration.seconds` traps on a number that is too large or not finite.
        let maximum = Double(Limits.deadlineMax.components.seconds)
        if let seconds, 0...maximum ~= seconds { return Duration.seconds(seconds) }
        guard hasValue(key) else { return nil }
        throw .invalid("'\(name)' must be a time in seconds")
    }

    /// Returns whether the key has a value of any type. The reader can only be asked type by type.
    /// The value may be a password, so each lookup is marked as secret.
    fileprivate func hasValue(_ key: ConfigKey) -> Bool {
        if string(forKey: key, isSecret: true) != nil { return true }
        if int(forKey: key, isSecret: true) != nil { return true }
        if double(forKey: key, isSecret: true) != nil { return true }
        if bool(forKey: key, isSecret: true) != nil { return true }
        if bytes(forKey: key, isSecret: true) != nil { return true }
        if stringArray(forKey: key, isSecret: true) != nil { return true }
        if intArray(forKey: key, isSecret: true) != nil { return true }
        if doubleArray(forKey: key, isSecret: true) != nil { return true }
        if boolArray(forKey: key, isSecret: true) != nil { return true }
        return byteChunkArray(forKey: key, isSecret: true) != nil
    }
}
#endif

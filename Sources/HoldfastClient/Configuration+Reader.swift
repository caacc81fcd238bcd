// Reads the client's settings with swift-configuration: from the environment, files or a secret
// store. Requires the `Configuration` trait. The values are external input, so an invalid value
// throws an error instead of trapping.

#if Configuration
public import Configuration

extension HoldfastClient.Configuration {
    /// Reads the settings.
    ///
    /// - `nodes` (required): the seed nodes, each as `host:port` with its cluster port.
    /// - `deadline`, `connectTimeout`, `attemptTimeout`, `silenceTimeout`, `probeTimeout`,
    ///   `mapRefreshInterval`: in seconds; fractions are allowed.
    /// - `tls`: `true` for encrypted connections; `certificateAuthority`: the PEM file with the
    ///   authorities to trust instead of the system's.
    /// - `user`, with `password` or `passwordFile`.
    /// - `connectionsPerNode`, `requestsInFlightPerConnection`, `requestsWaitingPerConnection`.
    ///
    /// Only `nodes` is required. In the environment, with a reader scoped to `holdfast`, set it as
    /// `HOLDFAST_NODES=10.0.0.1:7101,10.0.0.2:7101`.
    ///
    /// - Parameter reader: The source of the settings. Scope it if other settings use these names.
    /// - Throws: ``HoldfastError`` with code `invalidArgument`, which names the setting.
    public init(reader: ConfigReader) throws(HoldfastError) {
        guard let nodes = reader.stringArray(forKey: "nodes") else {
            throw .invalid("'nodes' is missing or not a list: set it to host:port of nodes")
        }
        var seeds: [NodeAddress] = []
        for node in nodes {
            guard let address = NodeAddress(node) else {
                throw .invalid("'nodes': \(node) is not host:port")
            }
            seeds.append(address)
        }
        self.init(seeds: seeds)
        let authority = reader.string(forKey: "certificateAuthority")
        if let text = reader.string(forKey: "tls") {
            guard let isOn = ["true": true, "false": false][text.lowercased()] else {
                throw .invalid("'tls' must be 'true' or 'false'")
            }
            if isOn { tls = authority.map { .authority(file: $0) } ?? .system }
        } else if let authority {
            tls = .authority(file: authority)
        }
        if let user = reader.string(forKey: "user") {
            if let file = reader.string(forKey: "passwordFile") {
                credentials = .init(user: user, passwordFile: file)
            } else if let password = reader.string(forKey: "password", isSecret: true) {
                credentials = .init(user: user, password: password)
            } else {
                throw .invalid("'user' needs 'password' or 'passwordFile'")
            }
        }
        for (name, path) in Self.durationSettings {
            let key = ConfigKey(name)
            let seconds = reader.double(forKey: key)
            // A value that cannot be converted reads as `nil`, like a missing one.
            guard seconds != nil || reader.string(forKey: key) != nil else { continue }
            let maximum = Double(Limits.deadlineMax.components.seconds)
            guard let seconds, 0...maximum ~= seconds else {
                throw .invalid("'\(name)' must be a time in seconds")
            }
            self[keyPath: path] = .seconds(seconds)
        }
        for (name, path, _) in Self.integerSettings {
            let key = ConfigKey(name)
            let count = reader.int(forKey: key)
            guard count != nil || reader.string(forKey: key) != nil else { continue }
            guard let count else { throw .invalid("'\(name)' must be a whole number") }
            self[keyPath: path] = count
        }
        if let invalidValue { throw .invalid(invalidValue) }
    }
}
#endif

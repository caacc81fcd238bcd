// Reads and changes the users of a cluster through any of its nodes.

package import ClusterStatus
import HoldfastWire

package struct Users: Sendable {
    private let cluster: KnownCluster

    package struct Listed: Sendable {
        package var name: String
        package var role: String
        package var isEnabled: Bool
        package var passwordCount: UInt64
        /// `nil` for the default one.
        package var application: String?
    }

    package init(of cluster: KnownCluster) { self.cluster = cluster }

    package func list() async throws(AdminFailure) -> [Listed] {
        guard case .array(let items) = try await send(["LIST"]) else {
            throw .unavailable("the node sent an unexpected reply: is it holdfastd?")
        }
        return items.compactMap { item in
            let fields = ReplyFields(item)
            guard let name = fields.text("name"), let role = fields.text("role") else { return nil }
            return Listed(
                name: name,
                role: role,
                isEnabled: fields.text("state") == "on",
                passwordCount: fields.number("passwords") ?? 1,
                application: fields.text("app")
            )
        }
    }

    /// Adds a user; `verifier` is the hash of the password. Returns `false` if the user exists
    /// already.
    package func add(_ name: String, role: String, verifier: String, to application: String? = nil)
        async throws(AdminFailure)
        -> Bool
    {
        let arguments = ["ADD", name, role, verifier]
        guard let application else { return try await send(arguments) != .null }
        return try await cluster.administer(["USERS"] + arguments + ["APP", application], since: 4)
            != .null
    }

    /// Returns `false` if the user does not exist.
    package func move(_ name: String, to application: String) async throws(AdminFailure) -> Bool {
        try await cluster.administer(["USERS", "MOVE", name, application], since: 4) != .null
    }

    /// Returns `false` if the user does not exist. `changes` are pairs of a property and its value.
    package func change(_ name: String, _ changes: [String]) async throws(AdminFailure) -> Bool {
        try await send(["CHANGE", name] + changes) != .null
    }

    /// Returns `false` if the user does not exist.
    package func remove(_ name: String) async throws(AdminFailure) -> Bool {
        try await send(["REMOVE", name]) != .null
    }

    /// Adds a second password, whose hash `verifier` computes with the salt of the first, if that
    /// has one. Returns `false` if the user does not exist.
    package func addPassword(
        of name: String,
        verifier: (_ salt: String?) -> String
    ) async throws(AdminFailure) -> Bool {
        let salt = try await salt(of: name)
        return try await sendAtThirdLevel(["PASSWORD", name, "ADD", verifier(salt)]) != .null
    }

    /// Returns `nil` if the user has only generated passwords, or does not exist.
    package func salt(of name: String) async throws(AdminFailure) -> String? {
        guard case .bulk(let bytes) = try await sendAtThirdLevel(["SALT", name]) else { return nil }
        return String(decoding: bytes, as: UTF8.self)
    }

    package func has(_ name: String, verifier: String) async throws(AdminFailure) -> Bool {
        try await cluster.administer(["USERS", "MATCH", name, verifier], since: 5) == .integer(1)
    }

    /// Leaves a user with one password. Returns `false` if the user does not exist.
    package func discardPassword(of name: String, isOld: Bool) async throws(AdminFailure) -> Bool {
        try await sendAtThirdLevel(["PASSWORD", name, "DISCARD", isOld ? "OLD" : "NEW"]) != .null
    }

    private func sendAtThirdLevel(_ arguments: [String]) async throws(AdminFailure) -> RESPValue {
        try await cluster.administer(["USERS"] + arguments, since: 3)
    }

    private func send(_ arguments: [String]) async throws(AdminFailure) -> RESPValue {
        try await cluster.administer(["USERS"] + arguments)
    }
}

// Reads and changes the users of a cluster through any of its nodes.

package import ClusterStatus
import HoldfastWire
import Secrets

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
        try await send(["ADD", name, role, verifier] + (application.map { ["APP", $0] } ?? []))
            != .null
    }

    /// Returns `false` if the user does not exist.
    package func move(_ name: String, to application: String) async throws(AdminFailure) -> Bool {
        try await send(["MOVE", name, application]) != .null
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
        return try await send(["PASSWORD", name, "ADD", verifier(salt)]) != .null
    }

    /// Returns `nil` if the user has only generated passwords, or does not exist.
    package func salt(of name: String) async throws(AdminFailure) -> String? {
        guard case .bulk(let bytes) = try await send(["SALT", name]) else { return nil }
        return String(decoding: bytes, as: UTF8.self)
    }

    /// Returns the stored verifier of a password; `nil` if the user does not have that password.
    package func verifier(of name: String, for password: String) async throws(AdminFailure)
        -> String?
    {
        let salt = try await salt(of: name)
        for candidate in PasswordVerifier.candidates(for: Array(password.utf8), salt: salt)
        where try await send(["MATCH", name, candidate.text]) == .integer(1) {
            return candidate.text
        }
        return nil
    }

    /// Whether the user once had this password.
    package func hasReplaced(_ password: String, of name: String) async throws(AdminFailure) -> Bool
    {
        guard case .array(let salts) = try await send(["REPLACED", name]) else { return false }
        for case .bulk(let bytes) in salts {
            let salt = bytes.isEmpty ? nil : String(decoding: bytes, as: UTF8.self)
            for candidate in PasswordVerifier.candidates(for: Array(password.utf8), salt: salt)
            where try await send(["REPLACED", name, candidate.text]) == .integer(1) {
                return true
            }
        }
        return false
    }

    /// Leaves a user with one password. Returns `false` if the user does not exist.
    package func discardPassword(of name: String, isOld: Bool) async throws(AdminFailure) -> Bool {
        try await send(["PASSWORD", name, "DISCARD", isOld ? "OLD" : "NEW"]) != .null
    }

    private func send(_ arguments: [String]) async throws(AdminFailure) -> RESPValue {
        try await cluster.administer(["USERS"] + arguments)
    }
}

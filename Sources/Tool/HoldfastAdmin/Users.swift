// Reads and changes the users of a cluster through any of its nodes.

package import ClusterStatus
import HoldfastWire
import Secrets

package struct Users: Sendable {
    private let cluster: KnownCluster

    package init(of cluster: KnownCluster) { self.cluster = cluster }

    package func list() async throws(AdminFailure) -> [UserSetting] {
        try await cluster.list("USERS").compactMap(UserSetting.init)
    }

    /// Adds a user; `verifier` is the hash of the password. Returns `false` if the user exists
    /// already.
    package func add(_ name: String, role: String, verifier: String, to application: String? = nil)
        async throws(AdminFailure) -> Bool
    {
        try await change(["ADD", name, role, verifier] + (application.map { ["APP", $0] } ?? []))
    }

    /// Sends a subcommand that changes a user. Returns `false` if the user does not exist.
    package func change(_ arguments: [String]) async throws(AdminFailure) -> Bool {
        try await send(arguments) != .null
    }

    /// Adds a second password, whose hash `verifier` computes with the salt of the first, if that
    /// has one. Returns `false` if the user does not exist.
    package func addPassword(
        of name: String,
        verifier: (_ salt: String?) -> String
    ) async throws(AdminFailure) -> Bool {
        try await change(["PASSWORD", name, "ADD", verifier(salt(of: name))])
    }

    /// Returns `nil` if the user has only generated passwords, or does not exist.
    private func salt(of name: String) async throws(AdminFailure) -> String? {
        try await send(["SALT", name]).bulkText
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

    private func send(_ arguments: [String]) async throws(AdminFailure) -> RESPValue {
        try await cluster.administer(["USERS"] + arguments)
    }
}

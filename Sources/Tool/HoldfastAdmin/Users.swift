// Reads and changes the users of a cluster through any of its nodes.

package import ClusterStatus
import HoldfastWire
import Secrets

extension KnownCluster {
    package func users() async throws(AdminFailure) -> [UserSetting] {
        try await list("USERS").compactMap(UserSetting.init)
    }

    /// Sends a subcommand of USERS. Returns `false` if the user is missing or, for ADD, exists.
    package func changeUser(_ arguments: [String]) async throws(AdminFailure) -> Bool {
        try await administer(["USERS"] + arguments) != .null
    }

    /// Returns `nil` if the user has only generated passwords, or does not exist.
    package func salt(of name: String) async throws(AdminFailure) -> String? {
        try await administer(["USERS", "SALT", name]).bulkText
    }

    /// Returns the stored verifier of a password; `nil` if the user does not have that password.
    package func verifier(of name: String, for password: String) async throws(AdminFailure)
        -> String?
    {
        try await verifier(for: password, salt(of: name), confirmedBy: ["USERS", "MATCH", name])
    }

    /// Whether the user once had this password.
    package func hasReplaced(_ password: String, of name: String) async throws(AdminFailure) -> Bool
    {
        let query = ["USERS", "REPLACED", name]
        guard case .array(let salts) = try await administer(query) else { return false }
        for case .bulk(let bytes) in salts {
            let salt = bytes.isEmpty ? nil : String(decoding: bytes, as: UTF8.self)
            if try await verifier(for: password, salt, confirmedBy: query) != nil { return true }
        }
        return false
    }

    private func verifier(for password: String, _ salt: String?, confirmedBy query: [String])
        async throws(AdminFailure) -> String?
    {
        for candidate in PasswordVerifier.candidates(for: Array(password.utf8), salt: salt)
        where try await administer(query + [candidate.text]) == .integer(1) {
            return candidate.text
        }
        return nil
    }
}

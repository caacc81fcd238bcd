// Authenticates this process to a cluster that has users. There are two ways:
//
// - A user sends `AUTH name password`.
// - A node or the operator's tool proves that it knows the cluster's secret keys: it requests a
//   nonce with `HOLDFAST NONCE`, and sends a proof for that nonce as the password.

package import HoldfastWire
import NodeBasics
import RaftCore
package import Sealing
import Synchronization

package final class Login: Sendable {

    /// The cluster's id as text; empty if it is unknown.
    private let cluster: [UInt8]
    /// The name and the password, as arguments for AUTH.
    private let user: [String]?
    private let keys: Mutex<KeyRing?>

    /// Creates credentials. Without `cluster` no proof is possible.
    init(
        of cluster: ClusterID? = nil,
        _ keys: KeyRing? = nil,
        as user: (name: String, password: String)? = nil
    ) {
        self.cluster = Array((cluster?.text ?? "").utf8)
        self.keys = Mutex(keys)
        self.user = user.map { [$0.name, $0.password] }
    }

    /// Replaces the keys, as after a reload.
    package func use(_ ring: KeyRing?) { keys.withLock { $0 = ring } }

    /// The keys in use; `nil` if there are none or the cluster is unknown.
    package var ring: KeyRing? { cluster.isEmpty ? nil : keys.withLock { $0 } }

    /// Whether this process can create and check proofs.
    package var hasKeys: Bool { ring != nil }

    /// Returns the `AUTH` command that answers a reply to `HOLDFAST NONCE`; `nil` if the reply is
    /// not a nonce or this process has no keys.
    package func proof(after reply: RESPValue) -> [String]? {
        guard case .bulk(let nonce) = reply, let ring else { return nil }
        return ["AUTH", NodeNames.user, ring.proof(of: Array(nonce), cluster: cluster)]
    }

    /// Returns whether a client's proof for `nonce` shows that it knows the cluster's keys.
    package func isValidProof(_ nonce: [UInt8], _ proof: [UInt8]) -> Bool {
        guard !nonce.isEmpty, let ring else { return false }
        return ring.isValidProof(nonce, proof, cluster: cluster)
    }

    /// The progress of a command that may need a login; `next` advances it.
    package enum Step: Sendable {
        /// The command was sent for the first time.
        case sent
        /// `HOLDFAST NONCE` was sent.
        case requestingNonce
        /// AUTH was sent.
        case authenticating
        /// The login succeeded, and the command was sent again.
        case resent
    }

    /// Returns the next command to send: a login step or, once logged in, the original command
    /// (`arguments`) again. Returns `nil` if `reply` is the final result. A login starts only when
    /// the node replies `NOAUTH`.
    package func next(
        after reply: RESPValue,
        to arguments: [String],
        _ step: inout Step
    ) -> [String]? {
        switch (step, reply) {
        case (.sent, .error(let text)) where ErrorReply(text).code == "NOAUTH":
            if let user {
                step = .authenticating
                return ["AUTH"] + user
            }
            guard hasKeys else { return nil }
            step = .requestingNonce
            return ["HOLDFAST", "NONCE"]
        case (.requestingNonce, _):
            step = .authenticating
            return proof(after: reply)
        case (.authenticating, .status("OK")):
            step = .resent
            return arguments
        case (.sent, _), (.authenticating, _), (.resent, _): return nil
        }
    }
}

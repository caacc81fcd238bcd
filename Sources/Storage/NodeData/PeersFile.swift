// The file `peers`: the peers that this node has seen, with their incarnations (the random ids of
// their data directories). A peer that returns with a different disk must still be recognized after
// a restart.

package import LogStore
package import NodeBasics
package import PeerWire

package struct PeersFile: Sendable {
    private let path: String

    package init(directory: String) { path = directory + "/peers" }

    /// Reads the file; `nil` if there is none. `own` is this node's handshake.
    package func read(own: Hello) throws(FatalReason) -> KnownPeers? {
        let bytes = try DurableFile.readAtStart(path, bytesMax: Self.bytesMax)
        guard let bytes else { return nil }
        do {
            return try KnownPeers(encoded: bytes[...], own: own)
        } catch {
            throw startError(problem: "cannot be read (\(error))")
        }
    }

    /// Creates the error for a node that cannot start without the file.
    package func startError(problem: String) -> FatalReason {
        .damage(
            "\(path) \(problem). It says which peers this node has met, so that a peer that "
                + "lost its disk cannot return under its old id. Restore it, or replace this "
                + "node with one that has a new id ('holdfast members replace')."
        )
    }

    package func write(_ known: KnownPeers) throws(LogStoreError) {
        try DurableFile.replace(path, with: known.encoded)
    }

    private static let bytesMax = 128 * 1024
}

extension Hello {
    /// Creates the hello of a node whose data directory has this incarnation.
    package init(of identity: NodeIdentity, groupCount: Int, incarnation: UInt64) {
        guard let incarnation = Incarnation(rawValue: incarnation) else {
            preconditionFailure("no directory has incarnation 0")
        }
        self.init(
            cluster: identity.cluster,
            node: identity.node,
            groupCount: UInt16(clamping: groupCount),
            incarnation: incarnation
        )
    }
}

// Identifies the state from which a node's data started: empty, or restored from a backup.
//
// Two nodes that were restored differently (from other backups, or with other lists of sessions to
// end) hold different states at the same log index. Raft cannot detect that, and clients would get
// replies that depend on the leader. So each node sends its origin in its handshake (`Hello`), and
// nodes with incompatible origins refuse each other (`KnownPeers`).
//
//     number sent   meaning
//     0             the cluster started empty
//     1             the node waits to be added and has no data yet
//     2 or more     the fingerprint (hash) of the restored state
//
// Nodes that have skipped a command of the log (`skip-commands`) differ from the others in the same
// way. They count as restored, to a state from a reserved range.

package enum DataOrigin: Hashable, Sendable {
    /// The cluster started empty, or the origin is unknown.
    case bootstrapped
    /// The node has no data yet: it waits to be added, and then gets the data of the others.
    case joining
    /// The data was restored from a backup. `state` is the fingerprint of the whole restored state,
    /// shortened by `state(of:)`.
    case restored(state: UInt64)

    /// The number of fingerprint bits that are stored and sent.
    private static let fingerprintBits: UInt64 = 54

    /// Shortens a fingerprint of 64 bits to the bits that are sent. The result is at least 2,
    /// because 0 and 1 encode the other origins.
    package static func state(of fingerprint: UInt64) -> UInt64 {
        max(2, fingerprint >> (64 - fingerprintBits))
    }

    /// The 22 bits above the `check` in the state of a node that has skipped a command.
    private static let skipPrefix: UInt64 = 0x3f_ffff

    /// Returns the state of the nodes whose last skipped command has this `check`.
    package static func state(afterSkip check: UInt32) -> UInt64 {
        skipPrefix << 32 | UInt64(check)
    }

    /// Whether the node has skipped a command.
    package var hasSkipped: Bool { number >> 32 == Self.skipPrefix }

    /// Decodes the origin number from a hello.
    init(number: UInt64) {
        switch number {
        case 0: self = .bootstrapped
        case 1: self = .joining
        default: self = .restored(state: number)
        }
    }

    var number: UInt64 {
        switch self {
        case .bootstrapped: 0
        case .joining: 1
        case .restored(let state): state
        }
    }

    /// Whether nodes with these origins can be in one cluster. `isKnown` means that this node has
    /// admitted the peer before.
    func isCompatible(with peer: DataOrigin, isKnown: Bool) -> Bool {
        switch (self, peer) {
        case (.restored(let own), .restored(let other)): own == other
        // A known peer was checked when it first connected. Its directory may be older than the
        // record of origins. A skip, however, changes the origin of known peers.
        case (.restored, .bootstrapped), (.bootstrapped, .restored):
            isKnown && !hasSkipped && !peer.hasSkipped
        case (.joining, _), (_, .joining), (.bootstrapped, .bootstrapped): true
        }
    }
}

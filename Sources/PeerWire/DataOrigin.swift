// The origin of a node's data. Two nodes that were restored from different backups, or with
// different lists of ended sessions, hold different states at the same log index. Raft cannot
// detect that, and clients would get replies that depend on the leader. So the handshake (`Hello`)
// of a node contains the state from which it was restored, and nodes that do not match refuse each
// other (`KnownPeers`).
//
//     number 0     the cluster started empty, or the release does not send the origin
//     number 1     the node waits to be added and has no data yet
//     above        the fingerprint of the restored state
//
// The number is sent in the hello's supplement (Hello.swift), in the bits above the version. An
// older release reads it as an unknown future version and falls back to its own latest version.

/// The origin of a node's data.
package enum DataOrigin: Hashable, Sendable {
    /// The cluster started empty, or the origin is unknown.
    case bootstrapped
    /// The node has no data yet: it waits to be added, and then gets the data of the others.
    case joining
    /// A backup. `state` is the fingerprint of the whole restored state.
    case restored(state: UInt64)

    /// The number of bits sent: with the eight bits of the version they fit in a log index.
    private static let fingerprintBits: UInt64 = 54

    /// Shortens a fingerprint of 64 bits to the bits that are sent. The result is at least 2,
    /// because 0 and 1 encode the other origins.
    package static func state(of fingerprint: UInt64) -> UInt64 {
        max(2, fingerprint >> (64 - fingerprintBits))
    }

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

    /// Whether nodes with these origins can be in one cluster. A peer that `isKnown` was checked
    /// when it first connected, and may now run an older release that does not send its origin.
    func isCompatible(with peer: DataOrigin, isKnown: Bool) -> Bool {
        switch (self, peer) {
        case (.restored(let own), .restored(let other)): own == other
        case (.restored, .bootstrapped), (.bootstrapped, .restored): isKnown
        case (.joining, _), (_, .joining), (.bootstrapped, .bootstrapped): true
        }
    }
}

// Decides which peers may connect to this node, from their hellos (the first frame of a peer
// connection). `KnownPeers` has the rules; this class adds locking and storage.
//
// The file `peers` of the data directory records each admitted peer's incarnation (disk identity),
// so that a peer that returns with another disk is detected even after this node restarts. A new
// peer is admitted only after the file is written.
//
// Nodes must also agree on the origin of their data (`DataOrigin`), so that nodes restored from
// different backups do not form one cluster.
//
// The class also tracks what each connected peer supports, and limits repeated log messages.

package import Bytes
package import LogStore
import NIOConcurrencyHelpers
import NodeBasics
package import NodeData
package import PeerWire
package import RaftCore

package final class PeerAdmissions: Sendable {
    private struct State {
        var known: KnownPeers
        /// `nil` if the node's data is not from a backup.
        var restored: RestoreRecord?
        var connected = ConnectedPeers()
        /// The highest level that a group has had in this process.
        var reached = ClusterLevel.first
        /// When each peer was last refused because it could serve a group below the floor.
        var outdated: [NodeID: Instant] = [:]
        /// Known peers that were refused for another disk, and not admitted since.
        var otherDisks: Set<NodeID> = []
        /// The events that were logged recently, the oldest first.
        var recentlyLogged: [(kind: Report, node: NodeID?, at: Instant)] = []
    }

    /// Events that may repeat often. Each is logged about once a minute per peer.
    package enum Report: Hashable, Sendable {
        /// The peer's connection was refused; this repeats with each attempt.
        case refusal
        /// HTTP arrived on a port for clients.
        case webRequest
    }

    private let directory: String
    private let file: PeersFile
    private let state: NIOLockedValueBox<State>

    /// Reads the `peers` file, which may be missing only if the directory `isNew`: without the
    /// file, a peer that lost its disk would go undetected. `level` is `KnownPeers.level`.
    init(directory: String, own hello: Hello, level: ClusterLevel, isNew: Bool) throws(FatalReason)
    {
        self.directory = directory
        file = PeersFile(directory: directory)
        let persisted = try file.read(own: hello)
        guard persisted != nil || isNew else { throw file.startError(problem: "is missing") }
        var known = persisted ?? KnownPeers(own: hello)
        let restored = try RestoreRecord.read(in: directory)
        if let restored { known.origin = restored.origin }
        known.level = level
        state = NIOLockedValueBox(State(known: known, restored: restored))
        guard persisted == nil else { return }
        do {
            try file.write(known)
        } catch {
            throw .disk("\(error)")
        }
    }

    /// Checks a hello without using the disk. Returns `.new` if there is anything to store, even
    /// for a known peer; the caller must then call `admit`.
    package func check(_ hello: Hello, at now: Instant) -> Admission {
        state.withLockedValue { state in
            var next = state.known
            let admission = next.admit(hello)
            if case .refused(.otherIncarnation) = admission { state.otherDisks.insert(hello.node) }
            if case .refused(.belowFloor) = admission, state.outdated.count < Limits.reportsMax {
                state.outdated[hello.node] = now
            }
            return admission == .known && next != state.known ? .new : admission
        }
    }

    /// The peers that are refused because they came back with another disk. One that has a link is
    /// left out: the refused process was a second one with its id.
    package var peersWithOtherDisks: [NodeID] {
        state.withLockedValue { state in
            state.otherDisks.filter { state.connected[$0] == nil }.sorted()
        }
    }

    /// Returns the peers that keep connecting, and are refused for their older release.
    package func outdatedPeers(at now: Instant) -> [NodeID] {
        state.withLockedValue { state in
            state.outdated = state.outdated.filter { now < $1.advanced(by: Limits.outdatedTime) }
            return state.outdated.keys.sorted()
        }
    }

    /// The backup from which the node was restored; `nil` if its data is not from a backup.
    package var restored: RestoreRecord? { state.withLockedValue { $0.restored } }

    /// The origin of the node's data, for its hello: a new cluster, a backup, or none yet because
    /// the node waits to be added.
    package var origin: DataOrigin { state.withLockedValue { $0.known.origin } }

    /// Notes whether the node waits to be added. A restored node keeps its origin.
    package func setJoining(_ isJoining: Bool) {
        state.withLockedValue { state in
            guard state.restored == nil else { return }
            state.known.origin = isJoining ? .joining : .bootstrapped
        }
    }

    /// Returns the incarnation (disk identity) recorded for a peer; `nil` if the peer is unknown.
    package func incarnation(of node: NodeID) -> Incarnation? {
        state.withLockedValue { $0.known[node] }
    }

    /// Admits a peer, durably, and returns `.known` unless it is refused. Blocks; called on one
    /// thread only, so that no two changes of the file race.
    package func admit(_ hello: Hello) throws(LogStoreError) -> Admission {
        let (known, restored) = state.withLockedValue { ($0.known, $0.restored) }
        var next = known
        let admission = next.admit(hello)
        if case .refused = admission { return admission }
        guard next != known else { return .known }
        // A node that joins a restored cluster adopts its origin. Persist that origin before the
        // known peers.
        let record = restored ?? RestoreRecord(addedTo: next.origin)
        if restored == nil, let record { try record.write(in: directory) }
        try file.write(next)
        let stored = next
        state.withLockedValue { state in
            // Keep the current origin and level: `setJoining` and `reached` may have changed them
            // during the write. A restore record overrides the origin.
            let origin = record?.origin ?? state.known.origin
            let level = state.known.level
            state.known = stored
            state.known.origin = origin
            state.known.level = level
            state.restored = record
        }
        return .known
    }

    /// Returns `true` unless the event was logged for `node` within `Limits.reportInterval`. All
    /// unidentified peers (`nil`) share one entry.
    package func shouldLog(_ kind: Report, of node: NodeID?, at now: Instant) -> Bool {
        state.withLockedValue { state in
            state.recentlyLogged.removeAll { $0.at.advanced(by: Limits.reportInterval) <= now }
            let wasLogged = state.recentlyLogged.contains { $0.kind == kind && $0.node == node }
            if wasLogged { return false }
            if state.recentlyLogged.count == Limits.reportsMax {
                state.recentlyLogged.removeFirst()
            }
            state.recentlyLogged.append((kind, node, now))
            return true
        }
    }

    /// The highest cluster level of this node's data.
    package var level: ClusterLevel { state.withLockedValue { $0.known.level } }

    /// Notes that a group of this node is at this cluster level, which decides which peers are
    /// admitted from now on. Returns `false` if a group had reached the level already.
    package func reached(_ level: ClusterLevel) -> Bool {
        state.withLockedValue { state in
            guard level > state.reached else { return false }
            (state.reached, state.known.level) = (level, max(level, state.known.level))
            return true
        }
    }

    // MARK: Connected peers

    package func opened(by hello: Hello) {
        state.withLockedValue { state in
            state.connected.opened(by: hello)
            state.otherDisks.remove(hello.node)
            state.outdated[hello.node] = nil
        }
    }

    package func closed(by node: NodeID) { state.withLockedValue { $0.connected.closed(by: node) } }

    package func received(_ notice: Notice) {
        state.withLockedValue { $0.connected.received(notice) }
    }

    /// Returns `nil` while the peer has no link. Do not cache it: it may change at any time.
    package func peer(_ node: NodeID) -> ConnectedPeers.Peer? {
        state.withLockedValue { $0.connected[node] }
    }

    /// Returns the version to use for the peer. Do not cache it either.
    package func version(of node: NodeID) -> CodecVersion {
        state.withLockedValue { CodecVersion(for: $0.connected[node]?.level ?? $0.known.level) }
    }

    /// Returns the argument of `Replica.setLevel`.
    package func level(of node: NodeID) -> ClusterLevel? {
        state.withLockedValue { $0.outdated[node] == nil ? $0.connected[node]?.level : .first }
    }
}

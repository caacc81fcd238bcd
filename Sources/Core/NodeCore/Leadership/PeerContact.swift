// What a reactor knows about another node: whether it is alive, and what its notices report.

package import RaftCore

package final class PeerContact {
    package let id: NodeID
    /// Whether the peer is a member of any group of this node.
    package var isMember = false
    /// Whether the peer's disk is nearly full.
    package var isLowOnSpace = false
    package var isMemoryFull = false
    /// The tick of the peer's first message since it last counted as offline.
    private(set) var aliveSince = 0
    /// The tick of the peer's latest message.
    private var lastReceived: Int?
    private var hasNewMessage = false
    private var knownSigns: Int?
    /// Ticks of silence after which the peer counts as offline.
    private let electionTicks: Int

    package init(_ id: NodeID, electionTicks: Int) {
        (self.id, self.electionTicks) = (id, electionTicks)
    }

    /// Notes a message that this reactor has received from the peer.
    package func received(at tick: Int) {
        hasNewMessage = true
        markAlive(at: tick)
    }

    /// Compares and updates the peer's entry of `SharedState.signsOfLife`, as a tick begins.
    func exchange(signsOfLife signs: inout Int, at tick: Int) {
        if signs > knownSigns ?? signs { markAlive(at: tick - 1) }
        if hasNewMessage { signs += 1 }
        hasNewMessage = false
        knownSigns = signs
    }

    package func markAlive(at tick: Int) {
        if !isAlive(at: tick) { aliveSince = tick }
        lastReceived = tick
    }

    /// Ticks since the peer's latest message.
    package func silentTicks(at tick: Int) -> Int { lastReceived.map { tick - $0 } ?? .max }

    package func isAlive(at tick: Int) -> Bool { silentTicks(at: tick) <= electionTicks }
}

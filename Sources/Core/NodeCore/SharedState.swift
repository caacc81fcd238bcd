// What the cores of one node share. Each property is immutable or has its own lock.

package import Fitness
package import NIOConcurrencyHelpers
package import RaftCore
import StateMachine

/// The node's timeouts, in ticks.
package struct Timeouts: Sendable {
    package let tickMilliseconds: Int
    package let election: Int
    package let parking: Int
    package let commit: Int
    package let diskStall: Int

    package init(tickMilliseconds: Int, election: Int, parking: Int, commit: Int, diskStall: Int) {
        (self.tickMilliseconds, self.election) = (tickMilliseconds, election)
        (self.parking, self.commit, self.diskStall) = (parking, commit, diskStall)
    }
}

package final class SharedState: Sendable {
    package let timeouts: Timeouts
    let reactorCount: Int
    package let fitness: NIOLockedValueBox<Fitness>
    package let memory: NIOLockedValueBox<MemoryGovernor>
    /// The memory of each application that has a share, by its number.
    package let applicationBytes = NIOLockedValueBox(
        Array(repeating: 0, count: ApplicationID.count)
    )
    /// The history of each group, within the node's limit (`nil`) and within each share.
    let histories = NIOLockedValueBox<[ApplicationID?: [HistoryBytes]]>([:])
    /// For each peer, counts the ticks of all reactors in which a message came from it.
    let signsOfLife = NIOLockedValueBox<[NodeID: Int]>([:])

    /// `process` must differ for each start of the node.
    package init(
        of node: NodeID,
        process: UInt64,
        reactorCount: Int,
        _ timeouts: Timeouts,
        _ governor: MemoryGovernor
    ) {
        memory = NIOLockedValueBox(governor)
        (self.timeouts, self.reactorCount) = (timeouts, reactorCount)
        fitness = NIOLockedValueBox(
            Fitness(
                of: node,
                process: process,
                tickMilliseconds: timeouts.tickMilliseconds,
                electionTicks: timeouts.election,
                diskStallTicks: timeouts.diskStall
            )
        )
    }
}

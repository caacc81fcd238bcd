// Creates the running parts from the recovered data: one context for the node, and the reactors.

import ClusterConfig
import Logging
import NIOCore
import NodeStorage
import RaftCore
import Replica
import Transport

extension RecoveredNode {
    /// Creates a reactor for each of `loops`, and their shared context. Starts
    /// the disk and snapshot threads, but not the reactors.
    func makeReactors(
        on loops: [any EventLoop],
        _ configuration: ClusterConfiguration,
        _ localNode: NodeConfiguration,
        _ encryption: Encryption,
        _ space: DiskSpace,
        _ logger: Logger
    ) -> [Reactor] {
        precondition(!loops.isEmpty, "groups need a reactor")
        let node = NodeContext(
            self,
            configuration,
            localNode,
            reactorCount: loops.count,
            encryption,
            space,
            logger
        )
        node.users.start(with: replicas[0].loggedUsers(), at: replicas[0].raft.log.last.index)
        return loops.enumerated().map { index, loop in
            Reactor(index: index, loop: loop, node: node, replicas: replicas)
        }
    }
}

// Creates the running parts from the recovered data: one context for the node, and the reactors.

import ClusterConfig
import LogStore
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
    ) -> (node: NodeContext, reactors: [Reactor]) {
        precondition(!loops.isEmpty, "groups need a reactor")
        let node = NodeContext(
            configuration: configuration,
            localNode: localNode,
            reactorCount: loops.count,
            hello: hello,
            admissions: admissions,
            rise: rise,
            bootstrap: bootstrap,
            foundersChecksum: foundersChecksum,
            keys: keys,
            encryption: encryption,
            disk: DiskThread(store: store, space: space, keys: keys, logger: logger),
            space: space,
            snapshots: SnapshotThread(
                files: store.snapshots,
                space: space,
                keys: keys,
                logger: logger
            ),
            logger: logger
        )
        node.users.start(with: replicas[0].loggedUsers(), at: replicas[0].raft.log.last.index)
        let reactors = loops.enumerated().map { index, loop in
            Reactor(index: index, loop: loop, node: node, replicas: replicas)
        }
        return (node, reactors)
    }
}

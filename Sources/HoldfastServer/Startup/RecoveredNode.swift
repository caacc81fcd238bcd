// The data that startup has read from a directory (see `NodeRecovery`), and how the running parts
// are created from it: one context for the node, and the reactors with their groups.

import ClusterConfig
import LogStore
import Logging
import NIOCore
import PeerWire
import RaftCore
import Replica
import Routing
import Transport

struct RecoveredNode {
    var store: LogStore
    var keys: NodeKeys
    var hello: Hello
    var admissions: PeerAdmissions
    var bootstrap: BootstrapAgreement?
    var foundersChecksum: UInt32 = 0
    /// One for each group, in order.
    var replicas: [Replica]
    /// The groups in which this startup has skipped a command.
    var groupsWithNewSkips: [GroupID] = []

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
            bootstrap: bootstrap,
            foundersChecksum: foundersChecksum,
            keys: keys,
            encryption: encryption,
            disk: DiskThread(store: store, space: space, keys: keys),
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

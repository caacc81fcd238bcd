// Asks the joining nodes that a new cluster waits for whether it is new (`BootstrapAgreement`). A
// node that waits to be added has no links and sends no notices, so it agrees by answering that its
// groups have no members. One that has a log belongs to a cluster that exists already.

import ClusterConfig
import ClusterStatus
import NIOCore
import NodeCore
import NodeStorage

struct JoinerWatch {
    let context: NodeContext
    let reactor: Reactor

    /// Polls until no joining node is awaited, or the task is cancelled.
    func run() async {
        guard let agreement = context.bootstrap else { return }
        var cluster = KnownCluster(context.configuration, context.encryption)
        repeat {
            cluster.nodes = context.awaitedNodes.filter(\.joins)
            guard !cluster.nodes.isEmpty else { return }
            let reports = await MembershipView.fetch(cluster).reports
            for node in cluster.nodes {
                guard let groups = reports[node.id] else { continue }
                let hasData = groups.contains { $0.last > 0 }
                // A node with members but no log was started as a founder, by mistake.
                guard hasData || groups.allSatisfy({ $0.members.isEmpty }) else { continue }
                reactor.loop.execute { [reactor] in
                    guard !reactor.core.isStopped else { return }
                    let effect =
                        hasData ? .isKnown(by: node.id) : agreement.recordAgreement(of: node.id)
                    reactor.apply(effect, of: agreement)
                }
            }
            // A joining node sends nothing unasked, so this polls. Cancellation ends the loop.
        } while (try? await Task.sleep(for: Limits.joinerPollInterval)) != nil
    }
}

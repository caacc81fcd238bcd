// Detects when this node has the latest users, which may have changed while it was offline. Until
// then its stage is `starting`, which delays requests. The node asks the first group's leader
// for its last index, and waits until that entry is committed and applied locally.

import ClusterStatus
import NIOCore
import NodeCore
import RaftCore

struct UserWatch {
    let context: NodeContext
    let reactors: [Reactor]

    private static let interval = Duration.milliseconds(100)

    /// Returns when the users are known, or when its task is cancelled.
    func run() async {
        var target: (term: UInt64, last: UInt64)?
        while !Task.isCancelled {
            if let group = await fetchLeaderLogState() {
                // A new leader's commit index may lag, but its log contains every committed entry.
                // So wait until its last entry is committed, and start over if the term changes:
                // another leader may replace that entry.
                if let awaited = target, awaited.term == group.term, group.commit >= awaited.last {
                    guard await waitUntilApplied(awaited.last) else { return }
                    return finish()
                }
                if target?.term != group.term { target = (group.term, group.last) }
            }
            // There may be no leader yet, so ask again.
            try? await Task.sleep(for: Self.interval)
        }
    }

    private func fetchLeaderLogState() async -> (term: UInt64, commit: UInt64, last: UInt64)? {
        guard let status = context.board.snapshot().first, let leader = status.leader else {
            return nil
        }
        // Use the local state if this node leads: it might be unable to reach itself at the address
        // that others use.
        if status.role == .leader {
            return (status.term.rawValue, status.commit.rawValue, status.last.index.rawValue)
        }
        let arguments = ["HOLDFAST", "MEMBERS", "LIST"]
        guard let node = context.members.node(leader),
            let reply = try? await NodeProbe.send(node, arguments, using: context.encryption),
            let group = GroupMembers.all(reply)?.first, group.isLedHere
        else { return nil }
        return (group.term, group.commit, group.last)
    }

    /// Waits until the entry is applied here. Returns `false` if the task is cancelled.
    private func waitUntilApplied(_ index: UInt64) async -> Bool {
        while context.board.snapshot()[0].applied.rawValue < index {
            // The board announces no changes.
            guard (try? await Task.sleep(for: Self.interval)) != nil else { return false }
        }
        return !Task.isCancelled
    }

    private func finish() {
        let first = reactors[0]
        first.loop.execute {
            guard !first.core.isStopped else { return }
            context.users.areKnown = true
            first.publishUsers(of: first.core[GroupID(0)])
        }
    }
}

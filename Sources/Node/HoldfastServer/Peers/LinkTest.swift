// Sends full-size frames to the peers and back, while `Fitness` asks for that. Each test has its
// own connection: on a link between reactors, a frame that cannot pass would block the votes.

import ClusterConfig
import ClusterStatus
import Fitness
import NIOConcurrencyHelpers
import RaftCore

struct LinkTest {
    let context: NodeContext

    /// More than a jumbo frame, and less than a client may send before its login.
    private static let payload = String(repeating: "x", count: 12_000)

    /// Runs until the task is cancelled.
    func run() async {
        repeat {
            guard context.fitness.withLockedValue(\.judgement.needsTest) else { continue }
            let reached = await withTaskGroup(of: NodeID?.self) { tasks in
                for peer in context.knownNodes where peer.id != context.id {
                    tasks.addTask { await isReached(peer) ? peer.id : nil }
                }
                return await tasks.reduce(into: [NodeID]()) { if let id = $1 { $0.append(id) } }
            }
            context.fitness.withLockedValue { $0.recordTest(reaching: reached) }
        } while (try? await Task.sleep(for: .milliseconds(500))) != nil
    }

    /// A refusal counts too, because it follows the whole request.
    private func isReached(_ peer: NodeConfiguration) async -> Bool {
        let request = ["ECHO", Self.payload]
        return (try? await NodeProbe.send(peer, request, using: context.encryption)) != nil
    }
}

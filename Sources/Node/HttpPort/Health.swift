// Reports the health of a node.
//
// - `/livez` fails only if an event loop is stuck. A node that waits for other nodes counts as
//   alive, because a restart would not help.
// - `/readyz` fails, with the reason, while this node would not serve clients.
// - `/auth/ready` fails while a proxy should ask another node about sessions.

struct Health {
    private let stage: HttpServer.Stage

    init(_ stage: HttpServer.Stage) { self.stage = stage }

    var liveness: HttpReply {
        guard case .running(let observed) = stage else { return HttpReply("alive\n") }
        let stuck = observed.stuckLoops
        guard !stuck.isEmpty else { return HttpReply("alive\n") }
        let numbers = stuck.map { "\($0)" }.joined(separator: ", ")
        return HttpReply(.serviceUnavailable, "event loops do not run: \(numbers)\n")
    }

    func readiness(_ reason: (any NodeReports) async -> String?) async -> HttpReply {
        let problem =
            switch stage {
            case .starting: "starting: the node reads its data"
            case .stopping: "stopping"
            case .running(let observed): await reason(observed)
            }
        guard let problem else { return HttpReply("ready\n") }
        return HttpReply(.serviceUnavailable, "not ready: \(problem)\n")
    }
}

// Decides when a call stops retrying because TLS fails. A wrong certificate on one node must not
// fail a call that another node can answer, but a wrong authority should be reported at once.

/// The nodes to which a call could not be sent since its last reply.
struct ConnectFailures {
    /// Begins the reason of a connection that a `TLSProblem` has ended.
    static let tlsPrefix = "TLS failed: "

    private var reasons: [NodeAddress: String] = [:]

    mutating func record(_ result: Result<some Any, AttemptFailure>, at address: NodeAddress) {
        guard case .failure(.notSent(let reason)) = result else { return reasons.removeAll() }
        reasons[address] = reason
    }

    /// Returns the cause if all `nodes` have failed, and at least half of them because of TLS.
    func tlsProblem(among nodes: @autoclosure () -> [NodeAddress]) -> String? {
        guard !reasons.isEmpty else { return nil }
        let nodes = nodes()
        guard nodes.allSatisfy({ reasons[$0] != nil }) else { return nil }
        let problems = nodes.compactMap { node in
            reasons[node].flatMap { $0.hasPrefix(Self.tlsPrefix) ? "\(node): \($0)" : nil }
        }
        return 2 * problems.count >= nodes.count ? problems.first : nil
    }
}

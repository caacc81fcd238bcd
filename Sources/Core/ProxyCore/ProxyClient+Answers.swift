// The replies that the proxy gives by itself.

import Commands
import HoldfastWire

extension ProxyClient {
    /// Answers the first request if no node must see it.
    func answerLocally(_ request: ProxyRequest) -> Bool {
        let transaction = setup.transaction
        switch request.kind {
        case .refused(let error, let closes):
            answer(RESPValue(error))
            if closes { close() }
        case .quit:
            answer(.ok)
            close()
        case .exec
        where !request.isInDoubt && (transaction.hasFailed || transaction.hasLostWatch):
            answer(transaction.hasFailed ? RESPValue(.failedTransaction) : .nullArray)
            // The node still has the transaction.
            releaseLink()
        default: return false
        }
        return true
    }

    /// Answers a client that has closed after its requests had waited. It may still read.
    func refuseAll() {
        if hasRequestsInFlight { leaveNode(nil, "") }
        if others?.hasRequestsInFlight == true { return close() }
        while !table.isEmpty || parseNext(), let request = table.first {
            refuse(request, "the connection is closing, and the request has waited")
        }
    }

    private func refuse(_ request: ProxyRequest, _ cause: String, detail: String = "") {
        let advice = detail.isEmpty ? "" : " (\(detail.prefix { $0 != ";" }))"
        let notDone = ErrorReply.notDone("UNAVAILABLE \(cause)", advice: advice)
        answer(RESPValue(request.isInDoubt ? .unknown(cause, detail: detail) : notDone))
    }

    func giveUp(_ request: ProxyRequest) {
        var problems = proxy.problems
        if let (node, reason, _) = failure, !problems.contains("node \(node) \(reason)") {
            problems.append("node \(node) \(reason)")
        }
        proxy.counts.failures += 1
        if request.isInDoubt { proxy.counts.unknownOutcomes += 1 }
        let detail = problems.joined(separator: ", ")
        refuse(request, "the proxy has found no node that serves the request", detail: detail)
        switch request.kind {
        // The requests behind it would run in another database, or outside their transaction.
        case .setup: close()
        case .exec: releaseLink()
        default: break
        }
    }

    /// Call this when a node refuses the client's login or database.
    func setupWasRefused(_ error: ErrorReply) {
        // The client logs in again, and sees the error itself, unless the old Redis answers that.
        guard others != nil, let request = table.first else { return close() }
        leaveNode(nil, "refuses a client's setup")
        refuse(request, "Holdfast refuses the connection's login or database", detail: error.text)
    }
}

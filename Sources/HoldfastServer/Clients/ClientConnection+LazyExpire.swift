// Runs an EXPIRE as a read and, only if needed, a write (`LazyExpire`). In the pipeline it counts
// as a read, so that the page views of a shared connection do not wait for each other. Only
// requests on the same key keep their distance from it.

import ClusterConfig
import Commands
import HoldfastWire
import Keyspace

extension ClientConnection {
    /// Returns how a request is ordered, and prepares it if it is a lazy EXPIRE.
    func rule(of request: Received) -> RequestPipeline<Received>.Rule {
        var rule = request.operation.rule
        let slackMax = reactor.limits.expireSlack
        // The node that has forwarded an EXPIRE has already added its slack.
        guard slackMax > 0, !isFromNode, case .keyed(let keyed) = request.operation,
            let call = keyed.action.call
        else { return rule }
        request.lazyExpire = LazyExpire(request.frame, slackMax: slackMax)
        if request.lazyExpire != nil { (rule.isWrite, rule.mayWrite) = (false, true) }
        if !rule.isWrite, call.keyPositions.underestimatedCount == 1 {
            rule.key = call.key?.name.hashValue
        }
        return rule
    }

    func start(_ expire: LazyExpire, _ target: ReplyTarget) {
        pipeline.running(target.sequence)?.continuation = { [unowned self] timeToLive in
            if let reply = expire.reply(after: timeToLive) { return reply }
            submit(expire.write, as: target)
            return nil
        }
        submit(expire.read, as: target)
    }

    /// Sends a command on the request's key in place of the request.
    private func submit(_ frame: RequestFrame, as target: ReplyTarget) {
        guard case .keyed(var step)? = try? reactor.reader.read(frame, in: scope) else {
            preconditionFailure("a valid command on a key that its request has named")
        }
        step.frame = frame
        pipeline.running(target.sequence)?.operation = .keyed(step)
        submit(target)
    }
}

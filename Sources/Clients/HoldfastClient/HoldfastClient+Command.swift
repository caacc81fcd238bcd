// Sends one command, retrying as CallProgress decides. The command is encoded once, so every
// attempt sends the same bytes.

import HoldfastLookup
package import HoldfastWire
import NIOCore

extension HoldfastClient {
    /// Sends a command and returns its reply, which is never an error reply.
    ///
    /// - Parameters:
    ///   - arguments: The command's name and its arguments.
    ///   - slot: The hash slot of its key; `nil` for a command that any node can answer.
    ///   - effect: Whether the command is safe to execute twice.
    ///   - deadline: Time limit for the whole call; `nil` for the configured default.
    package func command(
        _ arguments: [[UInt8]],
        slot: UInt16?,
        effect: CallEffect,
        deadline: Duration? = nil
    ) async throws(HoldfastError) -> RESPValue {
        let deadline = deadline ?? configuration.deadline
        guard deadline > .zero, deadline <= Limits.deadlineMax else {
            throw .invalid("a deadline must be above zero and at most a hundred years")
        }
        try beginCall()
        defer { endCall() }
        let end = NIODeadline.now() + TimeAmount(deadline)
        return try await observer.observe(arguments) { () async throws(HoldfastError) in
            let progress = CallProgress(effect: effect, deadline: end)
            if let inMemoryHandler {
                return try await sendInMemory(inMemoryHandler, arguments, progress)
            }
            var bytes = ByteBuffer()
            RequestEncoder.encode(arguments, into: &bytes)
            return try await sendWithRetries(bytes, slot, progress, end)
        }
    }

    /// Routes and sends the encoded command until it succeeds or fails permanently.
    private func sendWithRetries(
        _ bytes: ByteBuffer,
        _ slot: UInt16?,
        _ initialProgress: CallProgress,
        _ deadline: NIODeadline
    ) async throws(HoldfastError) -> RESPValue {
        var progress = initialProgress
        let start = NIODeadline.now()
        var target: NodeAddress?
        var avoided: NodeAddress?
        router.requestMapUnlessFresh()
        while true {
            let candidate = router.node(for: slot, target: target, avoided: avoided, now: .now())
            guard let node = candidate else { throw progress.shutDown() }
            let result = await sendToNode(node, bytes, deadline)
            let jitter = Int.random(in: 0..<1_024)
            let action: CallProgress.Action
            switch result {
            case .success(let reply):
                recordRedirection(from: reply, by: node.address)
                action = progress.handleReply(reply, by: node.address, now: .now(), jitter: jitter)
            case .failure(let failure):
                action = progress.handleFailure(
                    failure,
                    at: node.address,
                    now: .now(),
                    jitter: jitter,
                    isUnresolved: AddressBook.shared.isUnresolved(node.address.host)
                )
            }
            switch action {
            case .finish(let reply): return reply
            case .fail(var error):
                error.isLockedOut = node.admission.refusal != nil
                throw error
            case .retry(let retry):
                if var refusal = router.refusal(since: start) {
                    refusal.outcome = progress.outcome
                    throw refusal
                }
                router.requestMapRefresh()
                (target, avoided) = (retry.target, retry.avoided)
                guard await waitBeforeRetry(for: retry.pause) else { throw progress.cancelled() }
            }
        }
    }

    /// Sends the command to `inMemoryHandler` instead of a node, with the same retry rules.
    private func sendInMemory(
        _ inMemoryHandler: InMemoryHandler,
        _ arguments: [[UInt8]],
        _ initialProgress: CallProgress
    ) async throws(HoldfastError) -> RESPValue {
        var progress = initialProgress
        guard !Task.isCancelled else { throw progress.cancelled() }
        while true {
            let reply = inMemoryHandler(arguments)
            switch progress.handleReply(reply, by: configuration.seeds[0], now: .now(), jitter: 0) {
            case .finish(let reply): return reply
            case .fail(let error): throw error
            case .retry(let retry):
                guard await waitBeforeRetry(for: retry.pause) else { throw progress.cancelled() }
            }
        }
    }

    private func sendToNode(
        _ node: Node,
        _ bytes: ByteBuffer,
        _ deadline: NIODeadline
    ) async -> Result<RESPValue, AttemptFailure> {
        switch node.connection(now: .now()) {
        case .success(let connection): await connection.request(bytes, deadline: deadline)
        case .failure(let failure): .failure(failure)
        }
    }

    /// Updates the slot map if the reply is a MOVED error.
    private func recordRedirection(from reply: RESPValue, by address: NodeAddress) {
        guard case .error(let text) = reply,
            case .moved(let slot, let leader) = ServerError(text, answeredBy: address)
        else { return }
        router.learn(leader: leader, of: slot)
    }

    /// Waits, and returns `false` if the task was cancelled meanwhile.
    private func waitBeforeRetry(for pause: TimeAmount) async -> Bool {
        guard pause > .zero else { return !Task.isCancelled }
        return await Router.sleepUnlessCancelled(for: .nanoseconds(pause.nanoseconds))
    }
}

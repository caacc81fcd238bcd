// Waits for a change in the cluster. Nodes announce none to the tool, so it has to ask again.

/// Repeats `ask` until its result is settled, `limit` has passed, or the task is cancelled. Returns
/// the last result. The default limit bridges a transfer of leadership, which is no outage.
@discardableResult
package func poll<Result>(
    for limit: Duration = .seconds(1),
    every pause: Duration = .milliseconds(50),
    _ ask: () async -> Result,
    until isSettled: (Result) -> Bool
) async -> Result {
    let deadline = ContinuousClock.now + limit
    while true {
        // A question waits for a frozen node, and its result is then outdated.
        let isLast = ContinuousClock.now >= deadline
        let result = await ask()
        // Nothing announces the change. The sleep fails only if the task is cancelled.
        guard !isSettled(result), !isLast, (try? await Task.sleep(for: pause)) != nil else {
            return result
        }
    }
}

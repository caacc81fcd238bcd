// A group that passes from one healthy node to another has no leader for a moment. A command that
// looks only once would report an outage.

/// Repeats `look` for about a second, until its result is settled.
func afterHandOvers<View>(_ look: () async -> View, isSettled: (View) -> Bool) async -> View {
    let deadline = ContinuousClock.now + .seconds(1)
    while true {
        // A look waits for a frozen node, and is then outdated.
        let isLast = ContinuousClock.now >= deadline
        let view = await look()
        if isSettled(view) || isLast { return view }
        // Nodes announce no new leader to the tool. If cancelled, the deadline still ends the loop.
        try? await Task.sleep(for: .milliseconds(50))
    }
}

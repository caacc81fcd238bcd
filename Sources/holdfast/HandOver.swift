// A group that passes from one healthy node to another has no leader for a moment. A command that
// looks only once would report an outage.

/// Repeats `look` for up to a second, until its result is settled.
func afterHandOvers<View>(_ look: () async -> View, isSettled: (View) -> Bool) async -> View {
    let deadline = ContinuousClock.now + .seconds(1)
    while true {
        let view = await look()
        if isSettled(view) || ContinuousClock.now >= deadline { return view }
        try? await Task.sleep(for: .milliseconds(50))
    }
}

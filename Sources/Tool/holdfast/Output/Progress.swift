// Shows the progress of long commands on standard error: a bar on a terminal, otherwise a line
// every ten seconds. Shows nothing in the first two seconds. Other output removes the bar.

import Glibc
import Synchronization

private let bar = Mutex(
    (started: ContinuousClock.now, text: ProgressText(isTerminal: isatty(STDERR_FILENO) == 1))
)

func showProgress(_ label: String, _ done: Int, _ total: Int) {
    bar.withLock {
        let text = $0.text.show(label, done, of: total, after: .now - $0.started)
        if let text { writeToStandardError(text) }
    }
}

func clearProgress() { bar.withLock { writeToStandardError($0.text.clear() ?? "") } }

struct ProgressText {
    let isTerminal: Bool
    private var lastShown: Duration?
    private var isOnScreen = false

    private static let delay = Duration.seconds(2)
    private static let width = 40

    init(isTerminal: Bool) { self.isTerminal = isTerminal }

    /// Returns the text to write at the elapsed `time`; `nil` if it is too early for an update.
    mutating func show(
        _ label: String,
        _ done: Int,
        of total: Int,
        after time: Duration
    ) -> String? {
        let updateInterval = isTerminal ? Duration.milliseconds(200) : .seconds(10)
        guard time >= Self.delay, total > 0 else { return nil }
        if let lastShown, time - lastShown < updateInterval { return nil }
        lastShown = time
        let percent = min(100, done * 100 / total)
        guard isTerminal else { return "\(label): \(percent) % (\(done) of \(total))\n" }
        isOnScreen = true
        let filled = percent * Self.width / 100
        let bar = String(repeating: "#", count: filled)
        let rest = String(repeating: " ", count: Self.width - filled)
        return "\r[\(bar)\(rest)] \(percent) % \(label)\u{1b}[K"
    }

    /// Returns the text that removes the bar; `nil` if there is none.
    mutating func clear() -> String? {
        defer { isOnScreen = false }
        return isOnScreen ? "\r\u{1b}[K" : nil
    }
}

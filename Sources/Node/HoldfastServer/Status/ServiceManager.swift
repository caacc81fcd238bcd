// Reports the node's state to systemd, by datagrams to the socket that `NOTIFY_SOCKET` names
// (sd_notify(3)). Does nothing without that variable.
//
// "Ready" means that the node listens and has read its own data. It must never depend on a quorum:
// nodes that are started one after the other would wait for each other until systemd kills them.

import Bytes
import Glibc
package import Logging
import NIOConcurrencyHelpers
import NodeBasics
import RaftCore

package final class ServiceManager: Sendable {
    private struct State {
        var status = ""
        var extendedAt = Instant.zero
        /// Whether the last message was lost. Only the first of a series is logged.
        var hasFailed = false
    }

    /// A path, or an abstract name after `@`.
    private let address: String?
    /// The microseconds after which systemd kills a silent node; `nil` if it does not.
    let watchdogMicroseconds: UInt64?
    private let logger: Logger
    private let state = NIOLockedValueBox(State())

    /// Takes systemd's variables out of the environment, so that no keys command inherits them.
    /// Call this before other threads can read the environment.
    package static func takeFromEnvironment(_ logger: Logger) -> ServiceManager {
        let manager = ServiceManager({ getenv($0).map { String(cString: $0) } }, logger)
        for name in ["NOTIFY_SOCKET", "WATCHDOG_USEC", "WATCHDOG_PID"] { unsetenv(name) }
        return manager
    }

    init(_ variable: (String) -> String?, _ logger: Logger) {
        address = variable("NOTIFY_SOCKET").flatMap { $0.isEmpty ? nil : $0 }
        let isWatched = variable("WATCHDOG_PID").map { $0 == "\(getpid())" } ?? true
        let interval = variable("WATCHDOG_USEC").flatMap { UInt64($0) }
        watchdogMicroseconds = isWatched && interval != 0 ? interval : nil
        self.logger = logger
    }

    var isPresent: Bool { address != nil }

    /// Asks for more time to start. Call this whenever startup has advanced, or waits for a reason
    /// that `status` states; it is cheap to call often.
    func starting(_ status: String, at now: Instant = MonotonicClock.now()) {
        guard isPresent else { return }
        let isDue = state.withLockedValue { state in
            guard status != state.status || now.milliseconds(since: state.extendedAt) >= 1_000
            else { return false }
            state.extendedAt = now
            return true
        }
        if isDue { send([Self.more(Limits.startStepMilliseconds)], status: status) }
    }

    func ready(_ status: String) { send(["READY=1"], status: status) }

    /// Announces a reload, which `ready` ends.
    func reloading() {
        // systemd compares the time with that of its signal, on this clock.
        let microseconds = readMicroseconds(of: CLOCK_MONOTONIC)
        send(["RELOADING=1", "MONOTONIC_USEC=\(microseconds)"])
    }

    func stopping(within milliseconds: Int) {
        send(["STOPPING=1", Self.more(milliseconds)], status: "stopping")
    }

    func alive() { send(["WATCHDOG=1"]) }

    /// Sets the line that `systemctl status` shows, if it has changed.
    func show(_ status: String) {
        if status != state.withLockedValue(\.status) { send([], status: status) }
    }

    private static func more(_ milliseconds: Int) -> String {
        "EXTEND_TIMEOUT_USEC=\(milliseconds * 1_000)"
    }

    private func send(_ lines: [String], status: String? = nil) {
        guard let address else { return }
        // A line break in the status would start another assignment.
        let lines = lines + (status.map { ["STATUS=" + TerminalText.line($0)] } ?? [])
        let code = notifySystemd(lines, at: address)
        let isNewFailure = state.withLockedValue { state in
            defer { state.hasFailed = code != 0 }
            if let status { state.status = status }
            return code != 0 && !state.hasFailed
        }
        guard isNewFailure else { return }
        logger.warning(
            "cannot notify the service manager",
            metadata: ["socket": "\(address)", "reason": "\(String(cString: strerror(code)))"]
        )
    }
}

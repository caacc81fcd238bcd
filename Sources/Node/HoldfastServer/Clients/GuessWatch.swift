// Counts refused attempts (unknown session ids, wrong passwords, commands without permission) by
// client address, to detect guessing. Each node counts independently, one minute at a time, and
// reports the last complete minute.

import Bytes
import ClusterStatus
import Logging
import NIOConcurrencyHelpers
import RaftCore
import StateMachine

/// The counts of one minute. The caller supplies the time, from `MonotonicClock`.
struct GuessTally {
    struct Source: Hashable {
        var address: String
        var count: Int
    }

    private static let minuteNanoseconds: UInt64 = 60_000_000_000

    /// The sources of the last complete minute, highest count first.
    private(set) var lastMinute: [Source] = []
    /// The count since the node started.
    private(set) var total = 0
    private var counts: [String: Int] = [:]
    private var minuteEndsAt = Instant.zero

    /// Counts an attempt from `address`. Returns `true` when the count reaches the limit for a
    /// warning.
    mutating func record(_ address: String, at now: Instant) -> Bool {
        rollOver(at: now)
        total += 1
        // A client that keeps changing its address must not exhaust memory.
        guard counts[address] != nil || counts.count < Limits.guessSourcesMax else { return false }
        let count = counts[address, default: 0] + 1
        counts[address] = count
        return count == Limits.guessesToWarn
    }

    func count(of address: String) -> Int { counts[address] ?? 0 }

    /// Starts a new minute if the current one is over.
    mutating func rollOver(at now: Instant) {
        guard now >= minuteEndsAt else { return }
        // If a whole minute has passed since the counted one ended, the last minute had no
        // attempts.
        let isPreviousMinute = now < minuteEndsAt.advanced(by: Self.minuteNanoseconds)
        let sources =
            isPreviousMinute ? counts.map { Source(address: $0.key, count: $0.value) } : []
        // Highest count first; equal counts by address.
        lastMinute = Array(
            sources.sorted { ($1.count, $0.address) < ($0.count, $1.address) }
                .prefix(Limits.guessSourcesReported)
        )
        counts.removeAll(keepingCapacity: true)
        minuteEndsAt = now.advanced(by: Self.minuteNanoseconds)
    }
}

/// A thread-safe `GuessTally` that logs a warning when an address reaches the limit.
final class GuessWatch: Sendable {
    private let warning: Logger.Message
    private let tally = NIOLockedValueBox(GuessTally())
    private let logger: Logger
    /// Set for unknown session ids.
    private let reports: EventReports?

    init(warning: Logger.Message, reports: EventReports? = nil, logger: Logger) {
        self.warning = warning
        self.reports = reports
        self.logger = logger
    }

    /// Counts an attempt. `address` is empty if unknown. Repeated unknown session ids from one
    /// address are also reported as an event.
    func record(_ address: ArraySlice<UInt8>, at now: Instant) {
        let name = Self.name(of: address)
        let (shouldWarn, count) = tally.withLockedValue { tally in
            (tally.record(name, at: now), tally.count(of: name))
        }
        if let reports, count >= Limits.guessesToReport {
            // On reaching the threshold, also report the attempts that led up to it.
            let isFirst = count == Limits.guessesToReport
            reports.record(
                .idsGuessed,
                from: NetworkAddress(address) == nil ? [] : address,
                count: isFirst ? UInt64(count) : 1
            )
        }
        guard shouldWarn else { return }
        logger.warning(
            warning,
            metadata: [
                "address": "\(name)",
                "count": "\(Limits.guessesToWarn)",
            ]
        )
    }

    /// Returns the label for INFO. Untrusted text is used only if it is a valid address.
    static func name(of address: ArraySlice<UInt8>) -> String {
        if address.isEmpty { return "not-given" }
        guard NetworkAddress(address) != nil else { return "invalid" }
        return String(decoding: address, as: UTF8.self)
    }

    func report(at now: Instant) -> NodeReport.RefusedAttempts {
        tally.withLockedValue { tally in
            tally.rollOver(at: now)
            var report = NodeReport.RefusedAttempts()
            report.total = tally.total
            report.byAddress = tally.lastMinute.map { ($0.address, $0.count) }
            return report
        }
    }
}

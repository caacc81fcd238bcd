// Refuses a script at once while it keeps meeting its limits. Otherwise an application with one
// endless loop would spend 10 ms for each of its requests, and all other scripts would wait.

import RaftCore

struct ScriptBrake {
    /// By sum: the number of runs in a row that were stopped, and the time of the last.
    private var stops: [String: (count: Int, at: Instant)] = [:]

    /// A script that is slow only for one user's keys succeeds in between, and is not refused.
    private static let stopsMin = 3
    /// Then one run in this time is tried: 4 % of the time.
    private static let pauseMilliseconds: UInt64 = 250

    func refuses(_ sum: String, at now: Instant) -> Bool {
        guard let (count, last) = stops[sum] else { return false }
        return count >= Self.stopsMin && now.milliseconds(since: last) < Self.pauseMilliseconds
    }

    mutating func record(_ sum: String, isStopped: Bool, at now: Instant) {
        if stops.count >= Limits.cachedScriptsMax { stops = [:] }
        stops[sum] = isStopped ? ((stops[sum]?.count ?? 0) + 1, now) : nil
    }
}

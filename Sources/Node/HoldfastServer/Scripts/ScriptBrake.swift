// Refuses a script at once while it keeps meeting its limits. Otherwise an application with one
// endless loop would spend 20 ms for each of its requests, and all other scripts would wait.

import HoldfastWire
import RaftCore

struct ScriptBrake {
    /// Applications share scripts, but not the data on which one is slow.
    struct Key: Hashable {
        var sum: String
        var database: UInt8
    }

    /// The number of runs in a row that were stopped, and the time of the last.
    private var stops: [Key: (count: Int, at: Instant)] = [:]

    /// A script that is slow only for one user's keys succeeds in between, and is not refused.
    private static let stopsMin = 3
    /// Then one run in this time is tried: 8 % of the time.
    private static let pauseMilliseconds: UInt64 = 250

    static let refusal = ErrorReply.notDone(
        "ERR the script has just met a limit of time, memory or size several times in a row"
    )

    func refuses(_ key: Key, at now: Instant) -> Bool {
        guard let (count, last) = stops[key] else { return false }
        return count >= Self.stopsMin && now.milliseconds(since: last) < Self.pauseMilliseconds
    }

    mutating func record(_ key: Key, isStopped: Bool, at now: Instant) {
        if stops.count >= Limits.cachedScriptsMax { stops = [:] }
        stops[key] = isStopped ? ((stops[key]?.count ?? 0) + 1, now) : nil
    }
}

// Judges a group's logged times by true time. Every session, key, lock, mark and grace period ends
// when the logged time has advanced by its duration, so it compares all pairs of entries:
//
//     always                            at most double speed
//     outside an emergency              at least 7/8 of the real speed
//     while most clocks are right       never faster than the hosts' clocks run, unless it is more
//                                       than the tolerance behind
//     if also there is no emergency     it does not leave the right time
//     when all nodes had lost the time  it may step, but not beyond the right time
//
// An "emergency" is a time in which the nodes with right clocks are no majority. If the
// leader's clocks have stood still, the time that it has lost may be made up at once. So may
// what a slow leader loses while its successor hears nothing.
//
// An open fault: in seed 35255358783531, two of five clocks are 1.5 s ahead, and the time steps
// forward by a second, which ends timeouts early. Add it to failed-seeds.txt when that is mended.

import Replica

struct TimeChecker {
    private static let tolerance = Int(HostClocks.tolerance)
    /// For the delays of messages, in milliseconds.
    private static let slack = 120

    private let areMostRight: Bool
    /// The worst drift of a monotonic clock, and the thousandth by which the time is adjusted.
    private let permille: Int
    /// The true time of the last entry, and by how much its logged time was ahead.
    private(set) var last: (time: Int, offset: Int)?
    /// A higher offset would end something early, in thousandths of a millisecond.
    private var offsetMax = 0
    /// The offsets that are allowed until the next emergency.
    private var band = 0...0
    /// For how long clocks have stood still since the last entry.
    var stopped = 0
    private var lost = 0

    init(areMostRight: Bool, driftPermille: Int) {
        (self.areMostRight, permille) = (areMostRight, driftPermille + 1)
    }

    mutating func recordSilence(of duration: Int) { lost += duration * (permille - 1) / 1_000 }

    /// Returns the violation. `isStart` and `hadEmergency` refer to the time since the last entry.
    mutating func check(offset: Int, at time: Int, isStart: Bool, hadEmergency: Bool) -> String? {
        defer { (last, stopped) = ((time, offset), 0) }
        // A fast leader overrates its peers' reports, which are up to five seconds old.
        let allowed = 1_000 * max(offset, 5 * permille - Self.tolerance)
        let previous = band
        let own = min(offset, -Self.tolerance)...max(offset, 0)
        // Far ahead, the time runs too little slower to outweigh a fast host.
        let isFree = hadEmergency || isStart || previous.upperBound > 1_000 && permille > 60
        band = isFree ? own : own.clamped(to: previous)
        guard let last, !isStart else {
            offsetMax = allowed
            let drift = (time - (last?.time ?? 0)) * permille / 1_000
            guard areMostRight, offset > max(0, last?.offset ?? 0) + drift + Self.slack else {
                return nil
            }
            return "the time starts \(offset) ms ahead"
        }
        let (elapsed, gain) = (time - last.time, offset - last.offset)
        let error = elapsed * permille / 1_000 + Self.slack
        lost += min(stopped, max(0, -gain))
        if gain > elapsed + 2 * error + lost { return "the time jumps by \(gain) ms" }
        if !hadEmergency, -gain > elapsed / 8 + error { return "the time loses \(-gain) ms" }
        guard areMostRight else { return nil }
        offsetMax += elapsed * permille
        if allowed > offsetMax + 1_000 * (Self.slack + lost) {
            return "timeouts end \((allowed - offsetMax) / 1_000) ms early"
        }
        offsetMax = min(offsetMax, allowed)
        // A host drifts unnoticed between two reports, and counts its own clock a little.
        let margin = 5 * permille + 100 + Self.slack
        guard !isFree,
            offset > previous.upperBound + margin || offset < previous.lowerBound - margin
        else { return nil }
        return "the time is wrong by \(offset) ms"
    }
}

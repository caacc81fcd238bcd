// Times as operators write and read them.

import ArgumentParser

/// A number of seconds, or a number with `s`, `m`, `h` or `d`.
package struct Seconds: Sendable {
    let count: Int
    /// Whether the unit is an upper-case `M`. That counts as minutes, but often means months.
    let isAmbiguous: Bool

    var duration: Duration { .seconds(count) }
}

extension Seconds: ExpressibleByArgument {
    package init?(argument: String) {
        let units: [Character: Int] = ["s": 1, "m": 60, "h": 3_600, "d": 86_400]
        let unit = argument.lowercased().last.flatMap { units[$0] }
        guard let number = UInt32(argument.dropLast(unit == nil ? 0 : 1)) else { return nil }
        (count, isAmbiguous) = (Int(number) * (unit ?? 1), argument.last == "M")
    }
}

extension Duration {
    /// In the largest unit without a remainder, such as "90 days".
    package var words: String {
        let seconds = components.seconds
        if seconds > 2 * 86_400, case let rest = seconds % 86_400, rest > 0 {
            return "\(Self.seconds(seconds - rest).words) and \(Self.seconds(rest).words)"
        }
        let units: [(Int64, String)] = [(86_400, "day"), (3_600, "hour"), (60, "minute")]
        let unit = units.first { seconds >= $0.0 && seconds % $0.0 == 0 } ?? (1, "second")
        let count = seconds / unit.0
        return "\(count) \(unit.1)\(count == 1 ? "" : "s")"
    }
}

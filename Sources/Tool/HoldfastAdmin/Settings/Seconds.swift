// Times as operators write and read them.

package import ClusterConfig

/// A `TimeSpan` in whole seconds.
package struct Seconds: Sendable {
    let count: Int
    let isAmbiguous: Bool

    var duration: Duration { .seconds(count) }

    package init(_ text: String) throws(InvalidValue) {
        guard let span = TimeSpan(text), span.milliseconds.isMultiple(of: 1_000),
            let count = UInt32(exactly: span.milliseconds / 1_000)
        else {
            throw InvalidValue("must be whole seconds, written such as 90, 15m, 1h30m, 1.5d or 2w")
        }
        (self.count, isAmbiguous) = (Int(count), span.isAmbiguous)
    }

    /// Reads an option of a command that cannot warn of `6M` as `Setting.review` does.
    package static func count<Count: BinaryInteger>(_ text: String) throws -> Count {
        let seconds = try Seconds(text)
        guard !seconds.isAmbiguous else {
            throw InvalidValue("must have 'm' for minutes, or 'd' for the days of months")
        }
        return Count(seconds.count)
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

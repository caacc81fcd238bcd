// Reads sizes and durations as people write them, for the configuration, the settings file and the
// tool's options. Letter case and a blank before a unit make no difference.

/// A number with its unit, such as `1.5GiB`.
struct Quantity {
    private let digits: Int128
    private let divisor: Int128
    /// As it was written; may be empty.
    let unit: String

    /// Splits a text such as `1h 30m`; empty if it has anything else. A fraction needs a unit,
    /// because `1.000` may be a thousand.
    static func all(in text: String) -> [Quantity] {
        // With so few digits, no product overflows.
        let pattern = /([0-9]{1,18})(?:\.([0-9]{1,6})(?= ?[A-Za-z%]))?(?: ?([A-Za-z%]+) ?|$)/
        var (rest, all) = (text[...], [Quantity]())
        while let match = rest.prefixMatch(of: pattern) {
            let (_, whole, fraction, unit) = match.output
            guard let digits = Int128(whole + (fraction ?? "")) else { return [] }
            let divisor = (fraction ?? "").reduce(1 as Int128) { power, _ in power * 10 }
            all.append(Quantity(digits: digits, divisor: divisor, unit: String(unit ?? "")))
            rest = rest[match.range.upperBound...]
        }
        return rest.isEmpty ? all : []
    }

    /// Returns the number times `scale`, rounded down; `nil` if that is too large.
    func roundedDown(times scale: Int) -> Int? { Int(exactly: digits * Int128(scale) / divisor) }

    /// Returns the number times `scale`; `nil` if that is too large, or no whole number.
    func exact(times scale: Int) -> Int? {
        (digits * Int128(scale)).isMultiple(of: divisor) ? roundedDown(times: scale) : nil
    }
}

/// A duration such as `500ms`, `1.5h` or `1h30m`. A number alone counts seconds.
package struct TimeSpan: Sendable {
    package let milliseconds: Int
    package let hasUnit: Bool
    /// Whether the unit is an upper-case `M`. That counts as minutes, but often means months.
    package let isAmbiguous: Bool

    private static let units = [
        (1, ["ms"]), (1_000, ["s", "sec", "secs", "second", "seconds"]),
        (60_000, ["m", "min", "mins", "minute", "minutes"]),
        (3_600_000, ["h", "hr", "hrs", "hour", "hours"]), (86_400_000, ["d", "day", "days"]),
        (604_800_000, ["w", "week", "weeks"]),
    ]

    package init?(_ text: String) {
        let parts = Quantity.all(in: text)
        (hasUnit, isAmbiguous) = (parts.map(\.unit) != [""], parts.map(\.unit) == ["M"])
        var (sum, previousScale) = (0 as Int128, Int.max)
        for part in parts {
            let unit = hasUnit ? part.unit.lowercased() : "s"
            // The order exposes a month in `1m15d`.
            guard let scale = Self.units.first(where: { $0.1.contains(unit) })?.0,
                scale < previousScale, let count = part.exact(times: scale)
            else { return nil }
            (sum, previousScale) = (sum + Int128(count), scale)
        }
        guard !parts.isEmpty, let sum = Int(exactly: sum) else { return nil }
        milliseconds = sum
    }
}

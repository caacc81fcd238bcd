// Reads and writes sizes such as `64KiB`, for the configuration and the operator's tool.

package struct ByteSize: Sendable, CustomStringConvertible {
    package let bytes: Int

    private static let units = [("GiB", 1 << 30), ("MiB", 1 << 20), ("KiB", 1 << 10)]

    package init(bytes: Int) { self.bytes = bytes }

    /// Reads a whole number, with or without a unit.
    package init?(_ text: String) {
        let (unit, scale) = Self.units.first { text.hasSuffix($0.0) } ?? ("", 1)
        guard let count = Int(text.dropLast(unit.count)) else { return nil }
        let (bytes, isOverflow) = count.multipliedReportingOverflow(by: scale)
        guard !isOverflow else { return nil }
        self.bytes = bytes
    }

    /// As `init` reads it.
    package var exactText: String {
        let (unit, scale) = Self.units.first { bytes.isMultiple(of: $0.1) } ?? ("", 1)
        return "\(bytes / scale)\(unit)"
    }

    /// With one decimal place, rounded down.
    package var description: String {
        guard let (unit, scale) = Self.units.first(where: { bytes >= $0.1 }) else {
            return "\(bytes) B"
        }
        return "\(bytes / scale).\(bytes % scale * 10 / scale) \(unit)"
    }
}

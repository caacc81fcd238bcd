// Reads and writes sizes such as `64KiB`, for the configuration and the operator's tool.

package struct ByteSize: Sendable, CustomStringConvertible {
    package let bytes: Int

    private static let units = [("GiB", 1 << 30), ("MiB", 1 << 20), ("KiB", 1 << 10)]
    /// The largest first. The final `B` is left out.
    private static let scales = [
        ("Ti", 1 << 40), ("T", 1_000_000_000_000), ("Gi", 1 << 30), ("G", 1_000_000_000),
        ("Mi", 1 << 20), ("M", 1_000_000), ("Ki", 1 << 10), ("K", 1_000), ("", 1),
    ]

    package init(bytes: Int) { self.bytes = bytes }

    /// Reads a size in `range`, or 0 if `allowsZero`. As in Kubernetes, `M` and `MB` are powers of
    /// 1,000, and `Mi` and `MiB` of 1,024. A number alone counts bytes.
    package init(
        _ text: String,
        in range: ClosedRange<Int>,
        allowsZero: Bool = false
    ) throws(InvalidValue) {
        let parts = Quantity.all(in: text)
        let unit = parts.first?.unit.lowercased() ?? ""
        let scale = Self.scales.first {
            [$0.0.lowercased(), $0.0.lowercased() + "b"].contains(unit)
        }?.1
        guard parts.count == 1, let bytes = scale.flatMap(parts[0].roundedDown) else {
            throw InvalidValue("must be a size such as 64KiB, 128MB or 1.5GiB, not '\(text)'")
        }
        guard range.contains(bytes) || allowsZero && parts[0].exact(times: 1) == 0 else {
            let bounds = [range.lowerBound, range.upperBound].map { Self(bytes: $0).exactText }
            let lacksUnit = unit.isEmpty && 1..<range.lowerBound ~= bytes
            throw InvalidValue(
                "must be \(allowsZero ? "0, or " : "")from \(bounds[0]) to \(bounds[1]), and "
                    + "'\(text)' is \(bytes) bytes" + (lacksUnit ? ": add a unit, such as MiB" : "")
            )
        }
        self.bytes = bytes
    }

    /// As `init` reads it.
    package var exactText: String {
        let (unit, scale) = Self.scales.first { bytes.isMultiple(of: $0.1) } ?? ("", 1)
        return "\(bytes / scale)\(unit)B"
    }

    /// With one decimal place, rounded down.
    package var description: String {
        guard let (unit, scale) = Self.units.first(where: { bytes >= $0.1 }) else {
            return "\(bytes) B"
        }
        return "\(bytes / scale).\(bytes % scale * 10 / scale) \(unit)"
    }
}

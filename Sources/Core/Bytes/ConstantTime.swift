// Compares secrets in constant time.

extension [UInt8] {
    /// Compares in a time that depends only on the lengths.
    package func equalsInConstantTime(_ other: [UInt8]) -> Bool {
        count == other.count && zip(self, other).reduce(0) { $0 | ($1.0 ^ $1.1) } == 0
    }
}

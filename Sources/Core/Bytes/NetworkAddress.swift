// Parses IP addresses into 128 bits. IPv4 addresses are mapped to IPv6 (RFC 4291, 2.5.5.2), so
// `::ffff:192.0.2.1` and `192.0.2.1` are the same. Accepts the same syntax as inet_pton without
// calling it, because replicas must behave identically regardless of their C library.

/// An IPv4 or IPv6 address.
package struct NetworkAddress: Hashable, Sendable {
    let high: UInt64
    let low: UInt64

    /// Returns `nil` if the text is not an address.
    package init?(_ text: ArraySlice<UInt8>) {
        if let address = Self.ipv4(text) {
            high = 0
            low = 0xffff << 32 | UInt64(address)
            return
        }
        guard let groups = Self.ipv6Groups(text) else { return nil }
        high = groups[..<4].reduce(0) { $0 << 16 | UInt64($1) }
        low = groups[4...].reduce(0) { $0 << 16 | UInt64($1) }
    }

    package var isIPv4: Bool { high == 0 && low >> 32 == 0xffff }

    /// Returns whether the first `bits` (0...128) of both addresses are equal.
    package func sharesPrefix(with other: NetworkAddress, bits: Int) -> Bool {
        Self.leadingBits(high ^ other.high, bits) == 0
            && Self.leadingBits(low ^ other.low, bits - 64) == 0
    }

    /// Returns the top `bits` bits of `word`, with `bits` clamped to 0...64.
    private static func leadingBits(_ word: UInt64, _ bits: Int) -> UInt64 {
        bits <= 0 ? 0 : word >> UInt64(max(0, 64 - bits))
    }

    /// Parses four numbers without leading zeros.
    private static func ipv4(_ text: ArraySlice<UInt8>) -> UInt32? {
        let parts = text.split(separator: UInt8(ascii: "."), omittingEmptySubsequences: false)
        guard parts.count == 4 else { return nil }
        var address: UInt32 = 0
        for part in parts {
            guard 1...3 ~= part.count, part.count == 1 || part.first != UInt8(ascii: "0") else {
                return nil
            }
            var number: UInt32 = 0
            for digit in part {
                guard 0x30...0x39 ~= digit else { return nil }
                number = number * 10 + UInt32(digit - 0x30)
            }
            guard number <= 255 else { return nil }
            address = address << 8 | number
        }
        return address
    }

    /// Parses eight groups of 16 bits.
    private static func ipv6Groups(_ text: ArraySlice<UInt8>) -> [UInt16]? {
        let colon = UInt8(ascii: ":")
        var groups: [UInt16] = []
        /// Number of groups before `::`.
        var gap: Int?
        var rest = text
        if rest.starts(with: [colon, colon]) {
            gap = 0
            rest = rest.dropFirst(2)
        }
        while !rest.isEmpty {
            let end = rest.firstIndex(of: colon) ?? rest.endIndex
            if end == rest.endIndex, let address = ipv4(rest) {
                groups += [UInt16(address >> 16), UInt16(truncatingIfNeeded: address)]
                break
            }
            guard groups.count < 8, let group = group(rest[..<end]) else { return nil }
            groups.append(group)
            rest = rest[end...].dropFirst()
            guard end < text.endIndex else { break }
            if rest.first == colon {
                guard gap == nil else { return nil }
                gap = groups.count
                rest = rest.dropFirst()
            } else if rest.isEmpty {
                return nil
            }
        }
        guard let gap else { return groups.count == 8 ? groups : nil }
        // `::` replaces at least one group.
        guard groups.count < 8 else { return nil }
        groups.insert(contentsOf: Array(repeating: 0, count: 8 - groups.count), at: gap)
        return groups
    }

    /// Parses one to four hexadecimal digits.
    private static func group(_ text: ArraySlice<UInt8>) -> UInt16? {
        guard 1...4 ~= text.count else { return nil }
        var group: UInt16 = 0
        for byte in text {
            guard let digit = Hex.value(ofAnyCase: byte) else { return nil }
            group = group << 4 | UInt16(digit)
        }
        return group
    }
}

/// A range of addresses with a common prefix, such as `10.0.0.0/8`, or a single address.
package struct NetworkRange: Hashable, Sendable {
    private let address: NetworkAddress
    /// The length of the prefix within the 128 bits: 104 for `10.0.0.0/8`.
    private let bits: Int

    /// Returns `nil` if the text is not a range.
    package init?(_ text: String) {
        let parts = text.split(separator: "/", omittingEmptySubsequences: false)
        guard (1...2).contains(parts.count), let address = NetworkAddress(Array(parts[0].utf8)[...])
        else { return nil }
        self.address = address
        guard parts.count == 2 else {
            bits = 128
            return
        }
        // An IPv4 address is stored in the last 32 of the 128 bits, so its prefix must cover the 96
        // bits before them. `10.0.0.0/8` omits these bits from its length; the same range in IPv6
        // notation, `::ffff:10.0.0.0/104`, counts them.
        let bitsMin = address.isIPv4 ? 96 : 0
        let omittedBits = parts[0].contains(":") ? 0 : bitsMin
        guard let bits = Int(parts[1]), bitsMin - omittedBits...128 - omittedBits ~= bits else {
            return nil
        }
        self.bits = bits + omittedBits
    }

    /// Whether the range is larger than any private network.
    package var isWide: Bool { address.isIPv4 ? bits < 96 + 8 : bits < 7 }

    package func contains(_ other: NetworkAddress) -> Bool {
        address.sharesPrefix(with: other, bits: bits)
    }
}

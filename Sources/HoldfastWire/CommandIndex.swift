// Finds a command in a table by its name, ignoring case. A name is packed into one integer, so a
// lookup allocates nothing, and a binary search is faster than hashing it.

/// The positions of names in a list.
package struct CommandIndex: Sendable {
    private let entries: [(name: UInt128, position: Int)]

    package init(_ names: [String]) {
        entries = names.enumerated().compactMap { position, name in
            Array(name.utf8).withUnsafeBytes(Self.packed).map { ($0, position) }
        }.sorted { $0.0 < $1.0 }
    }

    package func position(of name: UnsafeRawBufferPointer) -> Int? {
        guard let name = Self.packed(name) else { return nil }
        var (low, high) = (0, entries.count)
        while low < high {
            let middle = (low &+ high) >> 1
            if entries[middle].name == name { return entries[middle].position }
            if entries[middle].name < name { low = middle + 1 } else { high = middle }
        }
        return nil
    }

    /// Returns the position of the name that is an argument of `frame`.
    package func position(in frame: RequestFrame, _ index: Int) -> Int? {
        frame.withBytes(index) { position(of: $0) }
    }

    /// Returns `nil` if no command can have this name.
    private static func packed(_ name: UnsafeRawBufferPointer) -> UInt128? {
        // Packing drops leading zero bytes, so "\0GET" would otherwise equal "GET".
        guard name.count <= 16, name.first != 0 else { return nil }
        return name.reduce(0) { $0 << 8 | UInt128($1 >= 0x61 && $1 <= 0x7a ? $1 & ~0x20 : $1) }
    }
}

// Finds a command in a table by its name, ignoring case. A name is packed into two integers, so a
// lookup allocates nothing. Clients add no names, so the hash needs no key.

/// The positions of names in a list.
package struct CommandIndex: Sendable {
    /// The bytes at even and at odd distances from the end, in upper case.
    private typealias Name = (UInt64, UInt64)

    /// An entry is in the first cell that was free, from that of its hash on. Most are free.
    private var cells: [(name: Name, position: Int)?]

    package init(_ names: [String]) {
        cells = Array(repeating: nil, count: 2 << (Int.bitWidth - names.count.leadingZeroBitCount))
        for (position, name) in names.enumerated() {
            guard let name = Array(name.utf8).withUnsafeBytes(Self.packed) else { continue }
            cells[cell(of: name)] = (name, position)
        }
    }

    package func position(of name: UnsafeRawBufferPointer) -> Int? {
        Self.packed(name).flatMap { cells[cell(of: $0)]?.position }
    }

    /// Returns the position of the name that is an argument of `frame`.
    package func position(in frame: RequestFrame, _ index: Int) -> Int? {
        frame.withBytes(index) { position(of: $0) }
    }

    @inline(__always)
    private func cell(of name: Name) -> Int {
        var cell =
            Int(((name.0 &* 31 &+ name.1) &* 0x9e37_79b9_7f4a_7c15) >> 48) & (cells.count - 1)
        while let other = cells[cell]?.name, other != name { cell = (cell + 1) & (cells.count - 1) }
        return cell
    }

    /// Returns `nil` if no command can have this name.
    @inline(__always)
    private static func packed(_ name: UnsafeRawBufferPointer) -> Name? {
        // Packing drops leading zero bytes, so "\0GET" would otherwise equal "GET".
        guard name.count <= 16, name.first != 0 else { return nil }
        return name.indices.reduce((0, 0)) { packed, index in
            let byte = name[index]
            return (packed.1 << 8 | UInt64(byte &- 0x61 < 26 ? byte &- 0x20 : byte), packed.0)
        }
    }
}

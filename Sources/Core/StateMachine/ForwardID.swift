// Identifies a write that a node or a proxy may send several times (`Receipts`).

package import Bytes

package struct ForwardID: Equatable, Sendable {
    package var sender: UInt64
    package var number: UInt64
    /// The lowest number that the sender may still send; at most `number`.
    package var oldest: UInt64
    /// Equal for the writes of one client to one slot, which must keep their order.
    package var lane: UInt64
    /// A lower number that must have its receipt first.
    package var predecessor: UInt64?
    /// That of the proxy's client; `nil` if the sender is a node.
    package var application: ApplicationID?

    package init(sender: UInt64, number: UInt64, oldest: UInt64, lane: UInt64) {
        (self.sender, self.number, self.oldest, self.lane) = (sender, number, oldest, lane)
    }

    package func encode(into writer: inout ByteWriter) {
        writer.write(sender)
        writer.writeVarint(number)
        writer.writeVarint(number - oldest)
        writer.writeVarint(lane)
    }

    package init(from reader: inout ByteReader) throws(DecodeError) {
        (sender, number) = (try reader.readUInt64(), try reader.readVarint())
        let distance = try reader.readVarint()
        guard distance <= number, number < .max else { throw .invalid("number out of range") }
        (oldest, lane) = (number - distance, try reader.readVarint())
    }

    // MARK: The fields of cluster level 6

    package var isExtended: Bool { predecessor != nil || application != nil }

    package func encodeExtension(into writer: inout ByteWriter) {
        writer.writeVarint(number - (predecessor ?? number))
        writer.writeCount(application.map { $0.index + 1 } ?? 0)
    }

    package mutating func readExtension(from reader: inout ByteReader) throws(DecodeError) {
        let distance = try reader.readVarint()
        guard distance <= number else { throw .invalid("number out of range") }
        predecessor = distance == 0 ? nil : number - distance
        application = ApplicationID(try reader.readCount(limit: ApplicationID.count) - 1)
        guard isExtended else { throw .invalid("an empty extension") }
    }
}

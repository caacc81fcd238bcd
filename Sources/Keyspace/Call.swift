// A Redis command with its arguments, as a request carries it and as the log stores it:
//
//     value limit varint | count varint | size varint | ends: count x u32 | arguments
//
// `size` covers the ends and the arguments, and each end is an offset into them. So a call is one
// slice of its log entry, and any argument is found without reading the others.

package import Bytes
package import HoldfastWire

/// The arguments of a command; the first is its name. Their number fits the command's arity, and no
/// key of a call in the log exceeds `KeyspaceLimits.keyBytes`.
package struct Call: RandomAccessCollection, Equatable, Sendable {
    package let command: RedisCommand
    /// The `limits.value-bytes` of the node that received the request. It travels with the call,
    /// because replicas with different settings must still reach the same result.
    package let valueBytesMax: Int
    package let endIndex: Int
    private let storage: ArraySlice<UInt8>

    package var startIndex: Int { 0 }

    package subscript(index: Int) -> ArraySlice<UInt8> {
        let start = index == 0 ? 4 * count : end(of: index - 1)
        return storage[storage.startIndex + start..<storage.startIndex + end(of: index)]
    }

    private func end(of index: Int) -> Int {
        precondition(index < count)
        return storage.withUnsafeBytes {
            Int(UInt32(littleEndian: $0.loadUnaligned(fromByteOffset: 4 * index, as: UInt32.self)))
        }
    }

    package static func == (left: Call, right: Call) -> Bool {
        (left.count, left.valueBytesMax, left.storage) == (
            right.count, right.valueBytesMax, right.storage
        )
    }

    /// Copies the arguments of a request for `command`.
    package init(_ command: RedisCommand, _ frame: RequestFrame, valueBytesMax: Int) {
        precondition(command.syntax.allows(frame.count))
        let size = (0..<frame.count).reduce(4 * frame.count) { $0 + frame.byteCount($1) }
        let bytes = [UInt8](unsafeUninitializedCapacity: size) { buffer, end in
            let all = UnsafeMutableRawBufferPointer(buffer)
            end = 4 * frame.count
            for index in 0..<frame.count {
                let free = UnsafeMutableRawBufferPointer(rebasing: all[end...])
                frame.withBytes(index) { free.copyMemory(from: $0) }
                end += frame.byteCount(index)
                all.storeBytes(
                    of: UInt32(end).littleEndian,
                    toByteOffset: 4 * index,
                    as: UInt32.self
                )
            }
        }
        (self.command, self.valueBytesMax) = (command, valueBytesMax)
        (endIndex, storage) = (frame.count, bytes[...])
    }

    /// Creates a call from arguments; `nil` if they fit no command.
    package init?(_ arguments: [ArraySlice<UInt8>], valueBytesMax: Int = KeyspaceLimits.valueBytes)
    {
        guard let command = RedisCommand.index[arguments.first.flatMap { CommandName($0) }],
            command.syntax.allows(arguments.count)
        else { return nil }
        let frame = RequestFrame(arguments: arguments.map(Array.init))
        self.init(command, frame, valueBytesMax: valueBytesMax)
    }

    // MARK: Arguments

    /// The positions of the keys.
    package var keyPositions: StrideTo<Int> { command.syntax.keyPositions(of: count) }

    /// Returns whether an argument equals `keyword`, which is in upper case, ignoring case.
    func equals(_ index: Int, _ keyword: StaticString) -> Bool {
        self[index].withUnsafeBytes { $0.equals(keyword) }
    }

    func integer(_ index: Int) throws(ErrorReply) -> Int64 {
        guard let number = DecimalText.parse(self[index]) else { throw .notInteger }
        return number
    }

    /// Returns an argument that is to be stored.
    func value(_ index: Int) throws(ErrorReply) -> ArraySlice<UInt8> {
        let value = self[index]
        try check(valueBytes: value.count)
        return value
    }

    func check(valueBytes: Int) throws(ErrorReply) {
        guard valueBytes > valueBytesMax else { return }
        throw ErrorReply("ERR value is longer than \(valueBytesMax) bytes (limits.value-bytes)")
    }

    // MARK: In the log

    package func encode(into writer: inout ByteWriter) {
        writer.writeCount(valueBytesMax)
        writer.writeCount(count)
        writer.writeLengthPrefixed(storage)
    }

    /// Reads a call of a write command, and checks all that its function relies on.
    package init(from reader: inout ByteReader) throws(DecodeError) {
        valueBytesMax = try reader.readCount(limit: KeyspaceLimits.valueBytes)
        endIndex = try reader.readCount(limit: KeyspaceLimits.keysPerCall + 1)
        storage = try reader.readLengthPrefixed(limit: KeyspaceLimits.callBytes)
        var ends = ByteReader(storage)
        var (nameEnd, previous) = (0, 4 * endIndex)
        for index in 0..<endIndex {
            let end = Int(try ends.readUInt32())
            guard end >= previous else { throw .invalid("arguments overlap") }
            if index == 0 { nameEnd = end }
            previous = end
        }
        guard previous == storage.count else { throw .invalid("size of the arguments") }
        let name = CommandName(storage.prefix(nameEnd).dropFirst(4 * endIndex))
        guard let command = RedisCommand.index[name], command.isWrite,
            command.syntax.allows(endIndex)
        else { throw .invalid("not a write command") }
        self.command = command
        for position in keyPositions where self[position].count > KeyspaceLimits.keyBytes {
            throw .tooLarge(self[position].count)
        }
    }
}

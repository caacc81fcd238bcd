// A Redis command with its arguments, as a request carries it and as the log stores it:
//
//     database u8 | value limit varint | count varint | size varint | ends: count x u32 | arguments
//     | seed u32, if the command is `random`
//     | the seen mark's time, if the top bit of the first byte is set
//
// `size` covers the ends and the arguments, and each end is an offset into them. So a call is one
// slice of its log entry, and any argument is found without reading the others.

package import Bytes
package import HoldfastWire

/// The arguments of a command; the first is its name. Their number fits the command's syntax, and
/// their lengths fit a record. An argument is a slice whose indices do not start at 0.
package struct Call: RandomAccessCollection, Equatable, Sendable {
    /// Rows live as long as the process. All threads would contend for their reference counts.
    package unowned(unsafe) let command: RedisCommand
    /// The leader's `limits.value-bytes`. It travels with the call, because replicas with
    /// different settings must still reach the same result.
    package private(set) var valueBytesMax: Int
    package let endIndex: Int
    private var storage: ArraySlice<UInt8>
    /// Decides the choice of a `random` command, equally on all replicas.
    package var seed: UInt32 = 0
    package var database: UInt8 = 0
    /// The time of the mark that the client saw when it last read the key of this save.
    package var seenMark: MachineTime?

    package var startIndex: Int { 0 }

    package subscript(index: Int) -> ArraySlice<UInt8> {
        precondition(index >= 0 && index < endIndex)
        let (start, end) = storage.withUnsafeBytes {
            (
                index == 0 ? 4 * endIndex : Self.end(of: index - 1, in: $0),
                Self.end(of: index, in: $0)
            )
        }
        return storage[storage.startIndex + start..<storage.startIndex + end]
    }

    private static func end(of index: Int, in bytes: UnsafeRawBufferPointer) -> Int {
        Int(UInt32(littleEndian: bytes.loadUnaligned(fromByteOffset: 4 * index, as: UInt32.self)))
    }

    package static func == (left: Call, right: Call) -> Bool {
        (left.count, left.valueBytesMax, left.storage, left.database, left.seed) == (
            right.count, right.valueBytesMax, right.storage, right.database, right.seed
        ) && left.seenMark == right.seenMark
    }

    /// Copies the arguments of a request for `command`.
    package init(_ command: RedisCommand, _ frame: RequestFrame, valueBytesMax: Int) {
        precondition(command.syntax.shape.allows(frame.count))
        let size = (0..<frame.count).reduce(4 * frame.count) { $0 + frame.byteCount($1) }
        // The other initializers of `Array` look its type up at run time, at three times the cost.
        var bytes = [UInt8](repeatElement(0, count: size))
        bytes.withUnsafeMutableBytes { all in
            var end = 4 * frame.count
            for index in 0..<frame.count {
                let free = UnsafeMutableRawBufferPointer(rebasing: all[end...])
                frame.copy(index, to: free)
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
        guard let command = arguments.first?.withUnsafeBytes(RedisCommand.named),
            command.syntax.shape.allows(arguments.count)
        else { return nil }
        let frame = RequestFrame(arguments: arguments.map(Array.init))
        self.init(command, frame, valueBytesMax: valueBytesMax)
    }

    /// Returns the call with one argument replaced by the concatenation of `parts`.
    package func replacing(_ position: Int, with parts: [ArraySlice<UInt8>]) -> Call {
        let old = self[position]
        let growth = parts.reduce(-old.count) { $0 + $1.count }
        var writer = ByteWriter(capacity: storage.count + growth)
        for index in indices {
            let end = self[index].endIndex - storage.startIndex
            writer.write(UInt32(index < position ? end : end + growth))
        }
        writer.write(storage[storage.startIndex + 4 * count..<old.startIndex])
        for part in parts { writer.write(part) }
        writer.write(storage[old.endIndex...])
        var call = self
        call.storage = writer.bytes[...]
        return call
    }

    // MARK: Arguments

    package var keyPositions: StrideTo<Int> { command.syntax.shape.keyPositions(of: count) }

    package var keys: [DatabaseKey] { keyPositions.map(key) }

    /// The first key; `nil` if the command has none.
    package var key: DatabaseKey? {
        command.syntax.shape.keys.first > 0 ? key(command.syntax.shape.keys.first) : nil
    }

    func key(_ index: Int) -> DatabaseKey { DatabaseKey(self[index], in: database) }

    package var byteCount: Int { storage.count }

    /// Whether a read has the same reply on every node.
    package var suitsFollower: Bool { command.flags.isDisjoint(with: [.wholeDatabase, .scans]) }

    /// The work of reading the arguments.
    var steps: Int { Steps.request(arguments: count, bytes: byteCount) }

    /// Returns whether an argument equals `keyword`, which is in upper case, ignoring case.
    func equals(_ index: Int, _ keyword: StaticString) -> Bool {
        self[index].withUnsafeBytes { $0.equals(keyword) }
    }

    func integer(_ index: Int) throws(ErrorReply) -> Int64 {
        guard let number = DecimalText.parse(self[index]) else { throw .notInteger }
        return number
    }

    /// Throws if a value of this length may not be stored.
    package func check(valueBytes: Int) throws(ErrorReply) {
        guard valueBytes > valueBytesMax else { return }
        throw ErrorReply("ERR value is longer than \(valueBytesMax) bytes (limits.value-bytes)")
    }

    /// Applies the leader's `limits.value-bytes` to a write that another node has forwarded.
    package mutating func limitValues(to bytes: Int) throws(ErrorReply) {
        guard command.isWrite, database < Database.selectable, bytes < valueBytesMax else { return }
        valueBytesMax = bytes
        if byteCount > bytes { try checkValues() }
    }

    /// Throws if an argument that is no key is too long.
    package func checkValues() throws(ErrorReply) {
        let keys = Set(keyPositions)
        for index in indices where !keys.contains(index) {
            try check(valueBytes: self[index].count)
        }
    }

    // MARK: In the log

    /// Whether the previous release cannot read it.
    package var isNew: Bool { seenMark != nil || command.flags.contains(.isNew) }

    package func encode(into writer: inout ByteWriter) {
        writer.write(database | (seenMark == nil ? 0 : 0x80))
        writer.writeCount(valueBytesMax)
        writer.writeCount(count)
        writer.writeLengthPrefixed(storage)
        if command.flags.contains(.random) { writer.write(seed) }
        if let seenMark { writer.writeVarint(seenMark.millisecondsSince1970) }
    }

    /// Reads a call, and checks all that its function relies on.
    package init(from reader: inout ByteReader, allowsReads: Bool = false) throws(DecodeError) {
        let first = try reader.readUInt8()
        database = first & 0x7f
        valueBytesMax = try reader.readCount(limit: KeyspaceLimits.valueBytes)
        endIndex = try reader.readCount(limit: KeyspaceLimits.keysPerCall + 1)
        storage = try reader.readLengthPrefixed(limit: KeyspaceLimits.callBytes)
        let (count, lengthMax) = (endIndex, Swift.max(valueBytesMax, KeyspaceLimits.keyBytes))
        let found: RedisCommand? = storage.withUnsafeBytes { bytes in
            guard count > 0, 4 * count <= bytes.count else { return nil }
            var start = 4 * count
            for index in 0..<count {
                let end = Self.end(of: index, in: bytes)
                guard end >= start, end - start <= lengthMax else { return nil }
                start = end
            }
            guard start == bytes.count else { return nil }
            return RedisCommand.named(
                .init(rebasing: bytes[4 * count..<Self.end(of: 0, in: bytes)])
            )
        }
        guard let found, found.isWrite || allowsReads, found.syntax.shape.allows(count),
            database < Database.selectable || database == Database.scripts
        else {
            throw .invalid("not a write command")
        }
        command = found
        if found.flags.contains(.random) { seed = try reader.readUInt32() }
        if first != database { seenMark = try reader.readTime() }
        guard storage.count > KeyspaceLimits.keyBytes else { return }
        for position in keyPositions where self[position].count > KeyspaceLimits.keyBytes {
            throw .tooLarge(self[position].count)
        }
    }
}

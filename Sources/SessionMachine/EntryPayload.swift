// The payload of a Raft entry: the format version, the leader's time stamp, and the commands
// batched in one iteration of the leader's event loop.
//
//     version u8 = 2 | time varint (ms) | count varint | command ... command
//
// Encoded once for log, disk and wire. Decoding is a cursor over the entry's own bytes: commands
// are read one by one, without building an array.

package import Bytes

/// Encodes entries, and decodes them one command at a time.
package struct EntryPayload: Sendable {
    /// The leader's clock when it proposed the entry. The state machine's clock may already be
    /// later.
    package let time: MachineTime
    /// How many commands the entry has, 0...`Limits.commandsPerEntry`.
    package let count: Int
    private var commandReader: ByteReader
    private var decodedCount = 0

    static let formatVersion: UInt8 = 2

    /// Decodes the entry's header. The commands stay encoded until `next()`.
    package init(decoding bytes: ArraySlice<UInt8>) throws(DecodeError) {
        var reader = ByteReader(bytes)
        let version = try reader.readUInt8()
        guard version == EntryPayload.formatVersion else { throw .unknownTag(version) }
        time = try reader.readTime()
        count = try reader.readCount(limit: Limits.commandsPerEntry)
        guard count <= reader.remaining else { throw .truncated }
        commandReader = reader
    }

    /// Returns the next command, or `nil` after the last one. Throws if bytes follow the last one.
    package mutating func next() throws(DecodeError) -> Command? {
        guard decodedCount < count else {
            try commandReader.expectEnd()
            return nil
        }
        decodedCount += 1
        return try Command(from: &commandReader)
    }

    /// Encodes an entry of at most `Limits.commandsPerEntry` commands; more are a programming
    /// error.
    package static func encode(time: MachineTime, _ commands: some Collection<Command>) -> [UInt8] {
        precondition(commands.count <= Limits.commandsPerEntry)
        var writer = ByteWriter(capacity: 16 + commands.count * 64)
        writer.write(formatVersion)
        writer.writeVarint(time.millisecondsSince1970)
        writer.writeCount(commands.count)
        for command in commands { command.encode(into: &writer) }
        return writer.bytes
    }

    /// Encodes an entry from the concatenated bytes of `count` encoded commands.
    package static func encode(
        time: MachineTime,
        count: Int,
        encodedCommands: ArraySlice<UInt8>
    ) -> [UInt8] {
        precondition(count >= 0)
        precondition(count <= Limits.commandsPerEntry)
        var writer = ByteWriter(capacity: 16 + encodedCommands.count)
        writer.write(formatVersion)
        writer.writeVarint(time.millisecondsSince1970)
        writer.writeCount(count)
        writer.write(encodedCommands)
        return writer.bytes
    }
}

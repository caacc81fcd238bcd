// The payload of a Raft entry: the format version, the leader's time stamp, and the commands
// batched in one iteration of the leader's event loop.
//
//     version u8 = 2 | time varint (ms) | count varint | command ... command
//     version u8 = 3 | time varint (ms) | date offset i64 (ms) | count varint | command ... command
//
// The leader encodes the payload once; the same bytes are then stored in the Raft log and sent to
// the followers. The decoder reads one command at a time, so that a replica can stop at a cluster
// level that it does not support, before it meets a command of that level.

package import Bytes
package import Keyspace

/// An entry, as far as it can be decoded.
package struct DecodedEntry: Sendable {
    package var time = MachineTime.zero
    package var dateOffset = DateOffset.zero
    package var commands: [Command] = []
    /// Why the bytes after `commands` cannot be read.
    package var error: DecodeError?
}

/// Encodes entries, and decodes them one command at a time.
package struct EntryPayload: Sendable {
    /// The leader's clock when it proposed the entry. It can be earlier than the time of a previous
    /// entry, for example if a new leader's clock is behind the old leader's. The state machine
    /// then keeps its later time.
    package let time: MachineTime
    /// Each entry has it, so that a new leader finds the latest one at the end of its log.
    package let dateOffset: DateOffset
    /// How many commands the entry has, 0...`Limits.commandsPerEntry`.
    package let count: Int
    private var commandReader: ByteReader
    private var decodedCount = 0

    static let formatVersion: UInt8 = 2
    static let versionWithOffset: UInt8 = 3

    /// Decodes the entry's header. The commands stay encoded until `next()`.
    package init(decoding bytes: ArraySlice<UInt8>) throws(DecodeError) {
        var reader = ByteReader(bytes)
        let version = try reader.readUInt8()
        guard version == Self.formatVersion || version == Self.versionWithOffset else {
            throw .unknownTag(version)
        }
        time = try reader.readTime()
        dateOffset = version == Self.formatVersion ? .zero : try DateOffset(from: &reader)
        count = try reader.readCount(limit: Limits.commandsPerEntry)
        // Each command takes at least one byte, its tag.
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

    /// Decodes an entry for a release that supports `highestLevel`.
    package static func decode(_ bytes: ArraySlice<UInt8>, highestLevel: ClusterLevel = .latest)
        -> DecodedEntry
    {
        var entry = DecodedEntry()
        do throws(DecodeError) {
            var payload = try EntryPayload(decoding: bytes)
            (entry.time, entry.dateOffset) = (payload.time, payload.dateOffset)
            entry.commands.reserveCapacity(payload.count)
            while let command = try payload.next() {
                // Later commands may belong to that level, and would look like invalid bytes.
                if case .raiseLevel(let level) = command.withoutAuditWrapper, level > highestLevel {
                    throw .newerLevel(level)
                }
                entry.commands.append(command)
            }
        } catch {
            entry.error = error
        }
        return entry
    }

    /// Encodes an entry of at most `Limits.commandsPerEntry` commands; more are a programming
    /// error.
    package static func encode(
        time: MachineTime,
        dateOffset: DateOffset = .zero,
        _ commands: some Collection<Command>
    ) -> [UInt8] {
        var writer = ByteWriter(capacity: commands.count * 64)
        for command in commands { command.encode(into: &writer) }
        return encode(
            time: time,
            dateOffset: dateOffset,
            count: commands.count,
            encodedCommands: writer.bytes[...]
        )
    }

    /// Encodes an entry from the concatenated bytes of `count` encoded commands.
    package static func encode(
        time: MachineTime,
        dateOffset: DateOffset = .zero,
        count: Int,
        encodedCommands: ArraySlice<UInt8>
    ) -> [UInt8] {
        precondition(count >= 0)
        precondition(count <= Limits.commandsPerEntry)
        var writer = ByteWriter(capacity: 24 + encodedCommands.count)
        writer.write(dateOffset == .zero ? formatVersion : versionWithOffset)
        writer.writeVarint(time.millisecondsSince1970)
        if dateOffset != .zero { writer.write(dateOffset.word) }
        writer.writeCount(count)
        writer.write(encodedCommands)
        return writer.bytes
    }
}

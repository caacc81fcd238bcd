// Ties a key to one of its owners (SESSION ATTACH). Each attachment is a record in the key's group:
//
//     kind u8 | database u8 | the key's handle, 2 x u64 | time
//     | name | subject | ip | agent | device, each with its length
//
// The record has a deadline only while its key has not appeared yet. It names no application,
// because its database can move to another.

package import Bytes

package struct Attachment: Equatable, Sendable {
    package internal(set) var key: DatabaseKey
    package internal(set) var handle: SessionHandle
    package let time: MachineTime
    package let subject: ArraySlice<UInt8>
    package let ip, agent, device: ArraySlice<UInt8>

    /// The most keys of a subject in one database and group: ending them must take milliseconds.
    package static let perSubjectMax = 4_096
    /// The most owners of a key. Its end has an event for each.
    static let perKeyMax = 16
    /// The longest subject and user agent, and the longest address and device.
    static let (textBytesMax, labelBytesMax) = (1_024, 256)

    var payload: [UInt8] {
        let texts = [key.name, subject, ip, agent, device]
        var writer = ByteWriter(capacity: texts.reduce(36) { $0 + $1.count })
        writer.write([RecordKind.attachment.rawValue, key.database])
        writer.write(handle.high)
        writer.write(handle.low)
        writer.writeVarint(time.millisecondsSince1970)
        for text in texts { writer.writeLengthPrefixed(text) }
        return writer.bytes
    }
}

extension Attachment {
    init(_ payload: [UInt8]) throws(DecodeError) {
        var reader = ByteReader(payload.dropFirst())
        let database = UInt8(try reader.readCount(limit: Database.selectable - 1))
        handle = try SessionHandle(high: reader.readUInt64(), low: reader.readUInt64())
        time = try reader.readTime()
        let name = try reader.readLengthPrefixed(limit: KeyspaceLimits.keyBytes)
        key = DatabaseKey(name, in: database)
        subject = try reader.readLengthPrefixed(limit: Self.textBytesMax)
        ip = try reader.readLengthPrefixed(limit: Self.labelBytesMax)
        agent = try reader.readLengthPrefixed(limit: Self.textBytesMax)
        device = try reader.readLengthPrefixed(limit: Self.labelBytesMax)
        try reader.expectEnd()
    }
}

/// Finds the attachments of a group. It follows from the records.
struct AttachmentIndex: Sendable {
    var byHandle = HashIndex()
    var bySubject = HashIndex()
    /// By database.
    var memoryBytes = [Int](repeating: 0, count: Database.selectable)
}

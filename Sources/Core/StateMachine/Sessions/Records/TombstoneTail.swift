// The optional parts at the end of a tombstone, from cluster level 3 on. If there is any, a byte
// with a bit for each comes first.
//
//     bit  part            content and size
//       0  deadline        time 8
//       1  refresh tokens  family 16 | previous id 16
//       2  methods         length-prefixed
//       3  guest           handle 16 | fields
//       4  retention       varint, in milliseconds; from level 5 on

import Bytes
import Keyspace

struct TombstoneTail {
    /// When the tombstone expires, if its timer fires earlier to erase a part (`Erasure.swift`).
    var deadline: MachineTime?
    /// What identifies the holder of a session with refresh tokens, besides the last id.
    var tokens: (family: ShortDigest, previousID: ShortDigest)?
    /// The authentication methods of a rotated id, if the rotation has replaced them.
    var methods: ArraySlice<UInt8>?
    /// The fields of a guest's session, kept for a retry of the login that has ended it.
    var guest: (login: SessionHandle, fields: [SessionField])?
    /// The policy's `tombstoneRetention`, within which the tombstone is not trimmed.
    var retention: Milliseconds?

    init() {}

    func encode(into writer: inout ByteWriter) {
        let parts = [
            deadline != nil, tokens != nil, methods != nil, guest != nil, retention != nil,
        ]
        let flags = parts.reversed().reduce(0 as UInt8) { $0 << 1 | ($1 ? 1 : 0) }
        guard flags != 0 else { return }
        writer.write(flags)
        if let deadline { writer.write(deadline.millisecondsSince1970) }
        if let tokens {
            writer.write(tokens.family)
            writer.write(tokens.previousID)
        }
        if let methods { writer.writeLengthPrefixed(methods) }
        if let guest {
            writer.write(guest.login)
            writer.write(guest.fields)
        }
        if let retention { writer.writeVarint(retention.count) }
    }

    init(from reader: inout ByteReader) throws(DecodeError) {
        guard !reader.isAtEnd else { return }
        let flags = try reader.readUInt8()
        guard 1..<32 ~= flags else { throw .unknownTag(flags) }
        if flags & 1 != 0 { deadline = try MachineTime(checking: try reader.readUInt64()) }
        if flags & 2 != 0 { tokens = (try reader.readShortDigest(), try reader.readShortDigest()) }
        if flags & 4 != 0 { methods = try reader.readLengthPrefixed(limit: Limits.labelBytes) }
        if flags & 8 != 0 { guest = (try reader.readHandle(), try reader.readFields()) }
        if flags & 16 != 0 { retention = Milliseconds(try reader.readVarint()) }
    }
}

extension TombstoneView {
    /// The parts after the reason and the actor. The link is `nil` unless the id was rotated.
    var ending: (link: SuccessorLink?, tail: TombstoneTail) {
        var reader = ByteReader(payload[endingStart...])
        var link = end == .rotated ? try? SessionLayout.readLink(&reader) : nil
        let tail = (try? TombstoneTail(from: &reader)) ?? TombstoneTail()
        link?.login.methods = tail.methods
        return (link, tail)
    }

    var link: SuccessorLink? { end == .rotated ? ending.link : nil }

    var tail: TombstoneTail { ending.tail }

    func payload(with link: SuccessorLink?, _ tail: TombstoneTail) -> [UInt8] {
        var writer = ByteWriter(capacity: endingStart + 80)
        writer.write(payload[..<endingStart])
        if let link { SessionLayout.write(link, to: &writer) }
        tail.encode(into: &writer)
        return writer.bytes
    }

    var endingStart: Int {
        var reader = ByteReader(payload[SessionLayout.note...])
        try? reader.skipLengthPrefixed(2)  // reason, actor
        return payload.count - reader.remaining
    }
}

// Encodes the replies that a session caches for retries, stored near the end of its record.
//
//     number of requests | id u64 | kind u8 | answer | ...
//
//     1 SET    version varint
//     2 UNSET  number of removed fields, varint
//     3 TAKE   no data: the field did not exist
//     4 TAKE   length-prefixed value

import Bytes

private enum AnswerKind: UInt8 {
    case version = 1
    case removed = 2
    case takenNothing = 3
    case taken = 4
}

extension SessionLayout {
    static func write(_ request: RememberedRequest, to writer: inout ByteWriter) {
        writer.write(request.id.rawValue)
        switch request.answer {
        case .version(let version):
            writer.write(AnswerKind.version.rawValue)
            writer.writeVarint(version)
        case .removed(let count):
            writer.write(AnswerKind.removed.rawValue)
            writer.writeCount(count)
        case .taken(nil):
            writer.write(AnswerKind.takenNothing.rawValue)
        case .taken(let value?):
            writer.write(AnswerKind.taken.rawValue)
            writer.writeLengthPrefixed(value)
        }
    }

    static func readRequests(
        _ reader: inout ByteReader
    ) throws(DecodeError) -> [RememberedRequest] {
        let count = try reader.readCount(limit: Limits.requestsRemembered)
        var requests: [RememberedRequest] = []
        for _ in 0..<count {
            guard let id = RequestID(rawValue: try reader.readUInt64()) else {
                throw .invalid("a request without an id")
            }
            requests.append(RememberedRequest(id: id, answer: try readAnswer(&reader)))
        }
        return requests
    }

    private static func readAnswer(
        _ reader: inout ByteReader
    ) throws(DecodeError) -> RememberedRequest.Answer {
        switch try reader.readEnum(AnswerKind.self) {
        case .version: .version(try reader.readVarint())
        case .removed: .removed(try reader.readCount(limit: Limits.fields))
        case .takenNothing: .taken(nil)
        case .taken: .taken(try reader.readLengthPrefixed(limit: Limits.sessionBytes))
        }
    }
}

/// The id of one request that changes a session, chosen by the client. Never zero.
package struct RequestID: Hashable, Sendable {
    package let rawValue: UInt64

    /// Returns `nil` for zero, which encodes "no id".
    package init?(rawValue: UInt64) {
        guard rawValue != 0 else { return nil }
        self.rawValue = rawValue
    }
}

/// A request that was applied, with its answer.
struct RememberedRequest: Equatable, Sendable {
    enum Answer: Equatable, Sendable {
        /// SET: the new version.
        case version(UInt64)
        /// UNSET: how many fields it removed.
        case removed(Int)
        /// TAKE: the value; `nil` if the field did not exist.
        case taken(ArraySlice<UInt8>?)
    }

    var id: RequestID
    var answer: Answer

    var valueBytes: Int {
        if case .taken(let value?) = answer { value.count } else { 0 }
    }
}

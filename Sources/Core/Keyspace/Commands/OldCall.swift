// The writes on keys as cluster levels 1 and 2 store them: one tag for each kind, with parsed
// options. They are only replayed, and encoded again if their entry is rewritten.

package import Bytes
package import HoldfastWire

/// A write in the format of cluster levels 1 and 2.
package enum OldCall: Equatable, Sendable {
    case set(SetValue)
    case getAndExpire(ArraySlice<UInt8>, ExpiryChange)
    case getAndDelete(ArraySlice<UInt8>)
    case delete([ArraySlice<UInt8>])
    case expire(SetExpiry)
    case persist(ArraySlice<UInt8>)

    package func run(in keyspace: inout Keyspace) -> RESPValue {
        do throws(ErrorReply) {
            switch self {
            case .set(let set): return try set.run(in: &keyspace, 0)
            case .getAndExpire(let key, let change):
                return try Strings.getex(&keyspace, DatabaseKey(key), change)
            case .getAndDelete(let key):
                return try Strings.getex(&keyspace, DatabaseKey(key), .to(.at(.zero)))
            case .delete(let keys): return Keys.del(&keyspace, keys: keys.map { DatabaseKey($0) })
            case .expire(let expire): return expire.run(in: &keyspace, 0)
            case .persist(let key): return Keys.persist(&keyspace, key: DatabaseKey(key))
            }
        } catch {
            return RESPValue(error)
        }
    }

    /// Writes the tag and the fields.
    package func encode(into writer: inout ByteWriter) {
        switch self {
        case .set(let set):
            writer.write([32, set.condition.rawValue, set.returnsOld ? 1 : 0] as [UInt8])
            writer.write(set.expiry)
            writer.writeLengthPrefixed(set.key)
            writer.writeLengthPrefixed(set.value)
        case .getAndExpire(let key, let change):
            writer.write(tag: 33, key)
            writer.write(change)
        case .getAndDelete(let key): writer.write(tag: 34, key)
        case .delete(let keys):
            writer.write(35 as UInt8)
            writer.writeCount(keys.count)
            for key in keys { writer.writeLengthPrefixed(key) }
        case .expire(let expire):
            writer.write(tag: 36, expire.key)
            writer.write(expire.condition.rawValue)
            writer.write(.to(expire.time))
        case .persist(let key): writer.write(tag: 37, key)
        }
    }

    /// Reads the fields that follow `tag`.
    package init(tag: UInt8, from reader: inout ByteReader) throws(DecodeError) {
        switch tag {
        case 32:
            let (condition, returnsOld) = (
                try reader.readEnum(SetValue.Condition.self), try reader.readFlag()
            )
            let (expiry, key) = (try reader.readExpiry(), try reader.readKey())
            let value = try reader.readLengthPrefixed(limit: KeyspaceLimits.valueBytes)
            self = .set(
                SetValue(
                    key: key,
                    value: value,
                    expiry: expiry,
                    condition: condition,
                    returnsOld: returnsOld
                )
            )
        case 33: self = .getAndExpire(try reader.readKey(), try reader.readExpiry())
        case 34: self = .getAndDelete(try reader.readKey())
        case 35:
            let count = try reader.readCount(limit: KeyspaceLimits.keysPerCall)
            var keys: [ArraySlice<UInt8>] = []
            for _ in 0..<count { keys.append(try reader.readKey()) }
            self = .delete(keys)
        case 36:
            let (key, condition) = (
                try reader.readKey(), try reader.readEnum(SetExpiry.Condition.self)
            )
            guard case .to(let time) = try reader.readExpiry() else {
                throw .invalid("EXPIRE without a time")
            }
            self = .expire(SetExpiry(key: key, time: time, condition: condition))
        case 37: self = .persist(try reader.readKey())
        default: throw .unknownTag(tag)
        }
    }
}

extension ByteWriter {
    fileprivate mutating func write(tag: UInt8, _ key: ArraySlice<UInt8>) {
        write(tag)
        writeLengthPrefixed(key)
    }

    fileprivate mutating func write(_ change: ExpiryChange) {
        let (kind, number): (UInt8, UInt64?) =
            switch change {
            case .clear: (0, nil)
            case .keep: (1, nil)
            case .to(.at(let deadline)), .to(.onDate(let deadline)):
                (2, deadline.millisecondsSince1970)
            case .to(.after(let duration)): (3, duration.count)
            }
        write(kind)
        if let number { writeVarint(number) }
    }
}

extension ByteReader {
    fileprivate mutating func readKey() throws(DecodeError) -> ArraySlice<UInt8> {
        try readLengthPrefixed(limit: KeyspaceLimits.keyBytes)
    }

    fileprivate mutating func readExpiry() throws(DecodeError) -> ExpiryChange {
        switch try readUInt8() {
        case 0: .clear
        case 1: .keep
        case 2: .to(.at(try readTime()))
        case 3: .to(.after(Milliseconds(try readVarint())))
        case let other: throw .unknownTag(other)
        }
    }
}

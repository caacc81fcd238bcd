// Decodes cluster ids, group ids and Raft's counters from a peer. Terms, log indexes, snapshot
// offsets and ReadIndex round numbers above 2^62 are rejected, so that adding a count or a length
// to them cannot overflow. Other numbers, such as node ids, term deltas and times, are not checked
// here.

import Bytes
import RaftCore

/// Limits for numbers from peers, so that arithmetic on them stays within 64 bits. A counter that
/// grows by a billion per second would need 146 years to reach them.
enum NumberLimits {
    static let indexMax = UInt64(1) << 62
    static let termMax = UInt64(1) << 62
    static let roundMax = UInt64(1) << 62
    static let offsetMax = UInt64(1) << 62
}

extension ByteReader {
    mutating func readClusterID() throws(DecodeError) -> ClusterID {
        let high = try readUInt64()
        return ClusterID(high: high, low: try readUInt64())
    }

    /// Reads a group id: a varint of at most 16 bits.
    mutating func readGroupID() throws(DecodeError) -> GroupID {
        GroupID(UInt16(try readCount(limit: Int(UInt16.max))))
    }

    mutating func readTerm() throws(DecodeError) -> Term {
        let value = try readVarint()
        guard value <= NumberLimits.termMax else { throw .invalid("term out of range") }
        return Term(value)
    }

    mutating func readLogIndex() throws(DecodeError) -> LogIndex {
        let value = try readVarint()
        guard value <= NumberLimits.indexMax else { throw .invalid("log index out of range") }
        return LogIndex(value)
    }

    mutating func readPosition() throws(DecodeError) -> LogPosition {
        let term = try readTerm()
        return LogPosition(term: term, index: try readLogIndex())
    }

    mutating func readSnapshotOffset() throws(DecodeError) -> UInt64 {
        let value = try readVarint()
        guard value <= NumberLimits.offsetMax else { throw .invalid("offset out of range") }
        return value
    }

    mutating func readRound() throws(DecodeError) -> ReadRound {
        let value = try readVarint()
        guard value <= NumberLimits.roundMax else { throw .invalid("round out of range") }
        return ReadRound(rawValue: value)
    }
}

// Decodes cluster ids, group ids and Raft's counters from a peer. Terms, log indexes, snapshot
// offsets and ReadIndex round numbers above 2^62 are rejected, so that adding a count or a length
// to them cannot overflow. Other numbers, such as node ids, term deltas and times, are not checked
// here.

import Bytes
import RaftCore

/// Limits for numbers from peers, so that arithmetic on them stays within 64 bits. A counter that
/// grows by a billion per second would need 146 years to reach them.
enum NumberLimits {
    static let counterMax = UInt64(1) << 62
}

extension ByteReader {
    mutating func readClusterID() throws(DecodeError) -> ClusterID {
        try ClusterID(high: readUInt64(), low: readUInt64())
    }

    /// Reads a group id: a varint of at most 16 bits.
    mutating func readGroupID() throws(DecodeError) -> GroupID {
        GroupID(UInt16(try readCount(limit: Int(UInt16.max))))
    }

    private mutating func readCounter(_ name: StaticString) throws(DecodeError) -> UInt64 {
        let value = try readVarint()
        guard value <= NumberLimits.counterMax else { throw .invalid("\(name) out of range") }
        return value
    }

    mutating func readTerm() throws(DecodeError) -> Term { Term(try readCounter("term")) }

    mutating func readLogIndex() throws(DecodeError) -> LogIndex {
        LogIndex(try readCounter("log index"))
    }

    mutating func readPosition() throws(DecodeError) -> LogPosition {
        try LogPosition(term: readTerm(), index: readLogIndex())
    }

    mutating func readSnapshotOffset() throws(DecodeError) -> UInt64 { try readCounter("offset") }

    mutating func readRound() throws(DecodeError) -> ReadRound {
        ReadRound(rawValue: try readCounter("round"))
    }
}

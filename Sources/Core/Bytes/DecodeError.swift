// The error for bytes from a socket or a disk that cannot be decoded. Decoding never traps: the
// decoders built on `ByteReader` throw this type, and the owner of the socket or file decides what
// to do (close the connection, refuse to vote, stop the node).

/// The reason why untrusted bytes are invalid.
package enum DecodeError: Error, Hashable, Sendable {
    /// The input ended before the value did.
    case truncated
    /// A varint has more than ten bytes, or its value does not fit into 64 bits.
    case varintOverflow
    /// A length or count exceeds the reader's limit.
    case tooLarge(Int)
    /// This build does not know a tag, version or enumeration value.
    case unknownTag(UInt8)
    /// The data has a level above `ClusterLevel.latest`.
    case newerLevel(ClusterLevel)
    /// Bytes remain after the complete value.
    case trailingBytes(Int)
    /// A checksum does not match its bytes.
    case checksumMismatch
    /// A well-formed value is not valid here.
    case invalid(String)
}

// What the event of a theft adds, so that it needs no other event to be understood. Two parties
// have had the session's secret, and the store cannot tell which is its owner. The event's own
// address is that of the party with the older secret.

import Bytes
import Keyspace

package struct Incident: Equatable, Sendable {
    /// The address of the party with the newer secret; empty if it is not known.
    package var otherIP: ArraySlice<UInt8>
    /// The name of the session's device.
    package var device: ArraySlice<UInt8>
    /// Whether the theft has ended the session.
    package var hasEnded: Bool

    /// Takes the place of the flag for a successor.
    static let tag: UInt8 = 2
}

extension Incident {
    func encode(into writer: inout some FieldWriter) {
        writer.writeLengthPrefixed(otherIP)
        writer.writeLengthPrefixed(device)
        writer.write(hasEnded)
    }

    init(from reader: inout ByteReader) throws(DecodeError) {
        otherIP = try reader.readLengthPrefixed(limit: Limits.labelBytes)
        device = try reader.readLengthPrefixed(limit: Limits.labelBytes)
        hasEnded = try reader.readFlag()
    }
}

extension StateMachine {
    func incident(in session: SessionView, other: ArraySlice<UInt8>, ends: Bool) -> Incident? {
        level.has(.incidents)
            ? Incident(otherIP: other, device: session.device, hasEnded: ends) : nil
    }
}

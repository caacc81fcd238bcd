// An attestation lists the state digests that a group's replicas reported to the leader after
// applying the same entry. The leader appends the list to the log, so that every replica, even a
// lagging one, can compare its own digest with the others. The state machine ignores the list.

import Bytes
package import Keyspace

/// State digests that several replicas reported after the same log entry.
package struct Attestation: Equatable, Sendable {
    /// The log index of that entry.
    package var index: UInt64
    /// Sorted by node id, without duplicates; at most `votesMax`.
    package var votes: [Vote]

    package static let votesMax = Limits.votesPerAttestation

    /// The digest reported by one replica. It is a vote on the correct state, unrelated to Raft
    /// elections.
    package struct Vote: Equatable, Sendable {
        /// The replica's node id.
        package var node: UInt64
        package var digest: StateDigest

        package init(node: UInt64, digest: StateDigest) {
            self.node = node
            self.digest = digest
        }
    }

    /// Creates an attestation. `votes` must be sorted by node id.
    package init(index: UInt64, votes: [Vote]) {
        precondition(votes.count <= Limits.votesPerAttestation)
        precondition(zip(votes, votes.dropFirst()).allSatisfy { $0.node < $1.node })
        self.index = index
        self.votes = votes
    }

    /// Minimum size of an encoded vote: a one-byte varint and the digest.
    private static let voteBytesMin = 9

    func encode(into writer: inout ByteWriter) {
        writer.writeVarint(index)
        writer.writeCount(votes.count)
        for vote in votes {
            writer.writeVarint(vote.node)
            writer.write(vote.digest.rawValue)
        }
    }

    init(from reader: inout ByteReader) throws(DecodeError) {
        let index = try reader.readVarint()
        let votes = try reader.readList(limit: Self.votesMax, bytesMin: Self.voteBytesMin) {
            reader throws(DecodeError) in
            try Vote(node: reader.readVarint(), digest: StateDigest(rawValue: reader.readUInt64()))
        }
        // A node listed twice would have two votes.
        guard zip(votes, votes.dropFirst()).allSatisfy({ $0.node < $1.node }) else {
            throw .invalid("votes out of order")
        }
        self.init(index: index, votes: votes)
    }
}

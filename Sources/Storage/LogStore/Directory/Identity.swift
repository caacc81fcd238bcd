// The node to which a directory belongs. The file `identity` is text, so that operators can read
// it:
//
//     holdfast log
//     format 7
//     cluster 00000000000000010000000000000002
//     node 3
//     groups 12
//     incarnation 8f3c21d07a9b4e56
//     crc32c 5f0a91c2        (of the lines above)
//
// It is written when the directory is created, and read before any other file. Only the format
// changes later. It is 7 at the first cluster level (the feature version of the cluster) and
// increases with each level, so that an older release refuses a newer directory without modifying
// it.

import Bytes
import NodeBasics
package import RaftCore

package struct NodeIdentity: Hashable, Sendable {
    package var cluster: ClusterID
    package var node: NodeID

    package init(cluster: ClusterID, node: NodeID) {
        self.cluster = cluster
        self.node = node
    }
}

/// The content of the identity file.
struct Identity: Hashable {
    private static let firstFormat = format(at: .first)

    /// Returns the format of a directory with data up to this cluster level.
    static func format(at level: ClusterLevel) -> UInt32 { 6 + UInt32(level.rawValue) }

    /// The highest cluster level that the directory's data has reached.
    var level: ClusterLevel { ClusterLevel(rawValue: UInt8(clamping: format - 6)) }

    var format: UInt32
    var node: NodeIdentity
    var groupCount: Int
    /// Distinguishes the directory from all others that this node ever had: a random number, not 0.
    var incarnation: UInt64

    /// The file's bytes.
    var encoded: [UInt8] { encoded(format) }

    /// The file's bytes when the directory was created. The journal's hash chain starts from them,
    /// so they must not change when the format is raised.
    var encodedAtCreation: [UInt8] { encoded(Self.firstFormat) }

    private func encoded(_ format: UInt32) -> [UInt8] {
        let lines = """
            holdfast log
            format \(format)
            cluster \(node.cluster.text)
            node \(node.node.rawValue)
            groups \(groupCount)
            incarnation \(incarnation.hexadecimal)

            """
        let checksum = CRC32C.checksum(Array(lines.utf8))
        return Array((lines + "crc32c \(checksum.hexadecimal)\n").utf8)
    }

    /// Decodes the file leniently, and then requires that the result encodes to the same bytes.
    init(decoding bytes: [UInt8]) throws(DecodeError) {
        var values: [String: Substring] = [:]
        // Invalid UTF-8 is repaired here, and then fails the comparison below.
        for line in String(decoding: bytes, as: UTF8.self).split(separator: "\n") {
            let words = line.split(separator: " ")
            guard words.count == 2 else { throw .invalid("line of an identity file") }
            values[String(words[0])] = words[1]
        }
        guard let format = values["format"].flatMap({ UInt32($0) }),
            let cluster = values["cluster"].flatMap({ ClusterID(text: String($0)) }),
            let node = values["node"].flatMap({ UInt64($0) }),
            let groupCount = values["groups"].flatMap({ Int($0) }),
            let incarnation = values["incarnation"].flatMap({ UInt64($0, radix: 16) }),
            incarnation > 0, (1...Limits.groupsMax).contains(groupCount)
        else { throw .invalid("identity file") }
        self.format = format
        self.node = NodeIdentity(cluster: cluster, node: NodeID(node))
        self.groupCount = groupCount
        self.incarnation = incarnation
        guard encoded == bytes else { throw .checksumMismatch }
    }

    init(node: NodeIdentity, groupCount: Int) {
        format = Self.firstFormat
        self.node = node
        self.groupCount = groupCount
        incarnation = UInt64.random(in: 1...UInt64.max)
    }

    /// Throws if this release does not support the directory's format.
    func requireSupportedFormat(_ directory: String) throws(LogStoreError) {
        guard (Self.firstFormat...Self.format(at: .latest)).contains(format) else {
            throw .unknownFormat(directory: directory, found: format)
        }
    }

    /// Throws unless the directory with this identity belongs to `expected`.
    func check(
        against expected: Identity,
        directory: String
    ) throws(LogStoreError) {
        try requireSupportedFormat(directory)
        guard node.cluster == expected.node.cluster else {
            throw .unsuitable(
                "\(directory) belongs to cluster \(node.cluster.text), not to this one, "
                    + "\(expected.node.cluster.text). Give this node its own data directory."
            )
        }
        guard node.node == expected.node.node else {
            throw .unsuitable(
                "\(directory) belongs to node \(node.node.rawValue), not to this one, "
                    + "\(expected.node.node.rawValue). Give each node its own data directory."
            )
        }
        guard groupCount == expected.groupCount else {
            throw .unsuitable(
                "\(directory) contains \(groupCount) shard groups, but the configuration says "
                    + "\(expected.groupCount). Set 'groups' back to \(groupCount): it cannot be "
                    + "changed for existing data."
            )
        }
    }
}

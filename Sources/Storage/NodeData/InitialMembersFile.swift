// Stores the initial members of the node's groups in the file `founders` (no members on a node that
// joined later). The log does not contain them, so a node needs this file if it loses a group's
// snapshots and replays the log from the beginning.
//
//     on every node   `Membership.encoded` | CRC-32C:4
//     placed          0:1 | for each group: length, `Membership.encoded` | CRC-32C:4
//
// The file is written once, at the first startup or when a backup is restored. Callers must not
// recreate it once a group has or had a snapshot: the configuration file may no longer list the
// initial members.

import Bytes
import Glibc
import LogStore
package import NodeBasics
package import RaftCore

package struct InitialMembersFile {
    private let path: String

    package init(directory: String) { path = directory + "/founders" }

    /// Whether the file exists, which shows that the directory was used before.
    package var exists: Bool { access(path, F_OK) == 0 }

    /// Returns the members of each group, or of all; `nil` if there is no file.
    package func read() throws(FatalReason) -> [Membership]? {
        let bytes = try DurableFile.readAtStart(path, bytesMax: Self.bytesMax)
        guard let bytes else { return nil }
        guard let membership = Self.decode(bytes) else {
            throw startError(fileIs: "unreadable")
        }
        return membership
    }

    /// Creates the error for a node that cannot start without the file.
    package func startError(fileIs problem: String) -> FatalReason {
        .damage(
            "\(path) is \(problem), and a group needs it. Replace this node with one that has "
                + "a new id ('holdfast members replace')."
        )
    }

    /// Writes the file durably.
    package func write(_ memberships: [Membership]) throws(FatalReason) {
        var writer = ByteWriter(capacity: 256)
        writer.write(Self.encode(memberships))
        writer.write(CRC32C.checksum(writer.bytes))
        do {
            try DurableFile.replace(path, with: writer.bytes)
        } catch {
            throw .smallFile(error)
        }
    }

    /// Enough for 1,024 groups of five members.
    private static let bytesMax = 4 * 1024 * 1024

    /// Returns the content of the file, without its checksum.
    package static func encode(_ memberships: [Membership]) -> [UInt8] {
        guard memberships.contains(where: \.isPlaced) else { return memberships.flatMap(\.encoded) }
        var writer = ByteWriter(capacity: 4_096)
        writer.write(UInt8(0))
        for membership in memberships { writer.writeLengthPrefixed(membership.encoded[...]) }
        return writer.bytes
    }

    private static func decode(_ bytes: [UInt8]) -> [Membership]? {
        do throws(DecodeError) {
            var reader = try ByteReader(checked: bytes[...])
            guard bytes.first == 0 else {
                return Membership(encoded: reader.readRest()).map { [$0] }
            }
            _ = try reader.readUInt8()
            var memberships: [Membership] = []
            while reader.remaining > 0 {
                let encoded = try reader.readLengthPrefixed(limit: bytesMax)
                guard let membership = Membership(encoded: encoded) else { return nil }
                memberships.append(membership)
            }
            return memberships
        } catch {
            return nil
        }
    }
}

// Stores the initial members of the node's groups in the file `founders` (no members on a node that
// joined later). The log does not contain them, so a node needs this file if it loses a group's
// snapshots and replays the log from the beginning.
//
// Format: `Membership.encoded` | CRC-32C:4
//
// The file is written once, at the first startup or when a backup is restored. Callers must not
// recreate it once a group has or had a snapshot: the configuration file may no longer list the
// initial members.

import Bytes
import Glibc
import LogStore
package import NodeBasics
package import RaftCore

/// The file `founders`.
package struct InitialMembersFile {
    private let path: String

    package init(directory: String) { path = directory + "/founders" }

    /// Whether the file exists, which shows that the directory was used before.
    package var exists: Bool { access(path, F_OK) == 0 }

    /// Reads the file; `nil` if there is none.
    package func read() throws(StartError) -> Membership? {
        let bytes: [UInt8]?
        do {
            bytes = try DurableFile.read(path, bytesMax: Self.bytesMax)
        } catch {
            throw .reason(.smallFile(error))
        }
        guard let bytes else { return nil }
        guard let membership = Self.decode(bytes) else {
            throw startError(fileIs: "unreadable")
        }
        return membership
    }

    /// Creates the error for a node that cannot start without the file.
    package func startError(fileIs problem: String) -> StartError {
        .reason(
            .damage(
                "\(path) is \(problem), and a group needs it. Replace this node with one that has "
                    + "a new id ('holdfast members replace')."
            )
        )
    }

    /// Writes the file durably.
    package func write(_ membership: Membership) throws(StartError) {
        var writer = ByteWriter(capacity: 256)
        writer.write(membership.encoded)
        writer.write(CRC32C.checksum(writer.bytes))
        do {
            try DurableFile.replace(path, with: writer.bytes)
        } catch {
            throw .reason(.smallFile(error))
        }
    }

    private static let bytesMax = 16 * 1024

    private static func decode(_ bytes: [UInt8]) -> Membership? {
        do throws(DecodeError) {
            var reader = try ByteReader(checked: bytes[...])
            return Membership(encoded: reader.readRest())
        } catch {
            return nil
        }
    }
}

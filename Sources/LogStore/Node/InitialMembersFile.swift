// The file `founders`: the initial members of a node's groups, as configured at its first startup.
// No log entry contains them, only the first snapshots do. Without this file, a node that lost a
// group's snapshots and replays the log from the beginning would not know the members.
//
//     Membership.encoded, and its CRC-32C in 4 bytes
//
// It is written once. If a group has a snapshot or is repairing, a missing file must not be
// recreated: the configuration may no longer list the initial members.

import Bytes
import Glibc
package import RaftCore

package struct InitialMembersFile {
    private let path: String

    package init(directory: String) { path = directory + "/founders" }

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
        guard let membership = Self.decode(bytes) else { throw unusable("unreadable") }
        return membership
    }

    /// Creates the error for a node that cannot start without the file.
    package func unusable(_ problem: String) -> StartError {
        .reason(
            .damage(
                "\(path) is \(problem), and a group needs it. Replace this node with one that has "
                    + "a new id ('holdfast members replace')."
            )
        )
    }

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

/// The file `founding`: while it exists, the node of a new cluster waits for the others. It
/// contains one byte, 1. The first release leaves it empty.
package struct BootstrapMark: Sendable {
    private let path: String

    package init(directory: String) { path = directory + "/founding" }

    package var exists: Bool { access(path, F_OK) == 0 }

    /// Whether the file exists, and was made by a release later than the first.
    package var isOfLaterRelease: Bool {
        get throws(LogStoreError) { try DurableFile.read(path, bytesMax: 1)?.isEmpty == false }
    }

    package func make() throws(LogStoreError) { try DurableFile.replace(path, with: [1]) }

    /// Removes the file durably.
    package func remove() throws(LogStoreError) { try DurableFile.remove(path) }
}

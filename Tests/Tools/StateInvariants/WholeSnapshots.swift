// Encodes and decodes a snapshot in one array. A node streams its sections instead.

package import Bytes
package import StateMachine

extension StateMachine {
    package init(snapshot bytes: [UInt8]) throws(DecodeError) {
        var decoder = SnapshotDecoder()
        try decoder.append(bytes[...])
        self = try decoder.finish()
    }

    package func encodedSnapshot() -> [UInt8] {
        var encoder = SnapshotEncoder(self)
        var bytes: [UInt8] = []
        while let section = encoder.next() { bytes.append(contentsOf: section) }
        return bytes
    }
}

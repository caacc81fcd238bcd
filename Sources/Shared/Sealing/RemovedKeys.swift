// Keeps the keys that were removed from a keys file, because older backups still need them.
//
// Each key gets a keys file of its own, with its id in the name. So the files of several years or
// machines can be collected in one place, and none overwrites another key.

import TextFiles

/// The files `FILE.removed-KEY` beside a keys file.
package struct RemovedKeys {
    private let prefix: String

    package init(of file: String) { prefix = file + ".removed-" }

    package func path(of key: KeyID) -> String { "\(prefix)\(key)" }

    /// Stores the ring, which has only the removed key, and reads it back.
    package func keep(_ ring: KeyRing) throws(KeySourceError) {
        let path = path(of: ring.active)
        try KeyFile.write(ring, to: path)
        guard try KeyFile.read(path) == ring else {
            throw .io(call: "read", path: path, reason: "it lacks the key that was written")
        }
    }

    /// Returns the keys that can be read, oldest first. The others may not be needed; a caller
    /// that misses a key reports that.
    package func readable() -> [KeyRing] {
        let names = fileNames(in: splitPath(prefix).directory)
        let keys = Set(names.compactMap { KeyID(String($0.suffix(16))) })
        return keys.compactMap { try? KeyFile.read(path(of: $0)) }
            .sorted { $0.entries[0].created.unixSeconds < $1.entries[0].created.unixSeconds }
    }
}

// Finds snapshots that are not sealed (encrypted) with the current key, and rewrites them with it.

package import Sealing

extension SnapshotFiles {
    /// A snapshot that could not be resealed. It is unchanged.
    package typealias Failure = (file: String, error: LogStoreError)

    /// Returns the keys with which snapshots are sealed. The set contains `nil` if some are
    /// unencrypted.
    package func keysInUse() throws(LogStoreError) -> Set<KeyID?> {
        var keys: Set<KeyID?> = []
        for name in try names() {
            do throws(LogStoreError) {
                // A file that was removed meanwhile needs no key any more.
                guard let reader = try reader(of: name.group, at: name.position) else { continue }
                keys.insert(reader.key)
            } catch {
                // Skip a corrupt file, which no key can open. But a read error may be temporary, so
                // the key of that file may still be needed: throw.
                if case .damage(.unreadable) = error { throw error }
                guard case .damage = error else { throw error }
            }
        }
        return keys
    }

    /// Starts resealing the next snapshot whose key is not the current one and satisfies
    /// `shouldReseal`. Ignores files in `skipped`. `resealing` is `nil` if no such snapshot
    /// remains; `failures` lists the files that could not be opened.
    package func nextToReseal(
        skipping skipped: Set<String> = [],
        where shouldReseal: (KeyID?) -> Bool = { _ in true }
    ) throws(LogStoreError) -> (resealing: SnapshotResealing?, failures: [Failure]) {
        var failures: [Failure] = []
        for name in try names() where !skipped.contains(path(name)) {
            do throws(LogStoreError) {
                guard let reader = try reader(of: name.group, at: name.position),
                    reader.key != keys.current, shouldReseal(reader.key)
                else { continue }
                return (try SnapshotResealing(of: reader, path(name), self), failures)
            } catch {
                failures.append((path(name), error))
            }
        }
        return (nil, failures)
    }
}

/// Rewrites one snapshot with the current key, keeping its sections and name. A reader that has the
/// old file open can read it to the end. Used by one thread at a time.
package final class SnapshotResealing {
    package let file: String
    private let source: ReadableFile
    private var scanner: SnapshotScanner
    private let writer: SnapshotWriter

    init(
        of reader: SnapshotReader,
        _ file: String,
        _ files: SnapshotFiles
    ) throws(LogStoreError) {
        self.file = file
        source = reader.file
        scanner = try reader.scanner()
        writer = try files.writer(of: reader.group, at: reader.mark)
    }

    /// The key with which the snapshot will be sealed. `nil`: unencrypted.
    package var key: KeyID? { writer.key }

    /// Writes the next section. After the last one, replaces the old file durably and returns
    /// `true`.
    package func step() throws(LogStoreError) -> Bool {
        let section: ArraySlice<UInt8>?
        do { section = try scanner.next() } catch { throw error.damage(of: source) }
        if let section {
            try writer.append(section)
            return false
        }
        try writer.finish()
        return true
    }
}

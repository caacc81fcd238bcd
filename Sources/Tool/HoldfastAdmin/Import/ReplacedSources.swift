// Remembers the sources that `--new-source` has replaced, so that a later run refuses an old master
// whichever copies remain.
//
// Each is stored as the receipt of a key that is copied with a deadline in the past. So no client
// sees a key, and the record lasts exactly as long as the import.

import ClusterStatus
import HoldfastWire

struct ReplacedSources {
    let target: ImportTarget

    /// Returns those of the sources that were replaced.
    func find(among sources: [Origin.Source]) async throws(ProbeError) -> Set<Origin.Source> {
        let histories = try await target.histories(of: sources.map(key))
        return Set(zip(sources, histories).filter { $1.note != nil }.map(\.0))
    }

    func replace(_ old: Set<Origin.Source>, by new: Origin.Source) async throws(ProbeError) {
        for source in old { try await store(Array("replaced".utf8), for: source) }
        try await store([], for: new)
    }

    private func store(_ note: [UInt8], for source: Origin.Source) async throws(ProbeError) {
        let command = words(
            "IMPORT.COPY",
            [key(source)] + words("string 0 0 1 absent", [note, []])
        )
        guard try await target.run([[command]]) == [.integer(1)] else {
            throw ProbeError(
                "cannot record the new source: a client has written a key that "
                    + "begins with '\(Self.prefix)'; nothing was copied"
            )
        }
    }

    private static let prefix = "holdfast-import-source:"

    private func key(_ source: Origin.Source) -> [UInt8] {
        Array("\(Self.prefix)\(source.servers):\(source.database)".utf8)
    }
}

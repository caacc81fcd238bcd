// The limit of a transaction at cluster level 3. Entries of that level are applied with it, and
// later ones with `Price.budget`. This file is frozen: new commands do not come here.

extension Keyspace {
    /// Whether level 3 runs these calls: they touch at most 96 MiB of existing strings, and at most
    /// eight copy whole collections.
    func fitsThirdLevel(_ calls: [Call]) -> Bool {
        var sizes: [DatabaseKey: Int] = [:]
        var (work, bulkWrites) = (0, 0)
        for call in calls where call.command.isWrite {
            let name = call.command.name
            let isBulk =
                ["copy", "sunionstore", "sinterstore", "sdiffstore"].contains(name)
                || name == "spop" && call.count > 2
            let copies = isBulk || ["append", "setrange", "rename", "renamenx"].contains(name)
            let keys = call.keys
            let old = keys.map { sizes[$0] ?? value(of: find($0))?.count ?? 0 }
            work += old.reduce(0, +)
            bulkWrites += isBulk ? 1 : 0
            let growth =
                name == "setrange"
                ? Int(min(max(0, (try? call.integer(2)) ?? 0), Int64(call.valueBytesMax))) : 0
            let largest = max(old.max() ?? 0, growth)
            for (key, size) in zip(keys, old) {
                let own = call.byteCount / keys.count
                sizes[key] = copies ? largest + own : max(size, min(own, call.valueBytesMax))
            }
        }
        return work <= 96 * 1024 * 1024 && bulkWrites <= 8
    }
}

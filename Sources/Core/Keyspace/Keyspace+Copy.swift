// Copies keys between groups, when a backup is restored into more groups.

extension Keyspace {
    /// Copies the live keys of a database that `isWanted` accepts, in an order that depends only on
    /// the source. An import into the database counts as ended. The rules must be here already.
    package mutating func copy(
        database: UInt8,
        from source: Keyspace,
        where isWanted: (ArraySlice<UInt8>) -> Bool
    ) {
        if source.databases[Int(database)].importVersion != 0 {
            databases[Int(database)].importVersion = ValueLayout.firstVersion
        }
        guard source.databases[Int(database)].index.count + source.attachmentCount > 0 else {
            return
        }
        var owners: [RecordID] = []
        for record in 0..<RecordID(source.records.slots) where !source.records.isFree(record) {
            let (kind, deadline) = (source.records.kind(record), source.records.deadline(record))
            if kind == .attachment { owners.append(record) }
            guard kind.isKey, !source.isFlushed(record),
                deadline ?? .latest > max(time, source.time)
            else { continue }
            let key = source.key(of: record)
            guard key.database == database, isWanted(key.name) else { continue }
            let value = kind.hasValue ? source.value(of: record) ?? [] : []
            let payload = payload(kind.isString ? .string : kind, key, value)
            let owner = insert(payload, entry(key), deadline: deadline)
            // A copy is no login.
            journal = KeyJournal()
            guard kind.isCollection else { continue }
            for member in source.members(of: record) {
                put(source.name(of: member), source.value(of: member) ?? [], in: owner)
            }
        }
        for record in owners {
            let (owner, deadline) = (source.attachment(record), source.records.deadline(record))
            guard owner.key.database == database, isWanted(owner.key.name) else { continue }
            if deadline != nil || find(owner.key) != nil { insert(owner, until: deadline) }
        }
    }
}

// Prefetches the records that a batch of requests will use; see `RecordTable.prefetch`.

package import Bytes
package import Keyspace

extension StateMachine {
    /// The smallest batch that is worth prefetching: each key has to be hashed twice.
    package static let prefetchCountMin = 3

    package func prefetch(values keys: [DatabaseKey]) {
        // Nearly always a batch has only one database.
        guard let database = keys.first?.database else { return }
        prefetch(keys.map { keyspace.hash($0.name) }, in: database)
    }

    package func prefetch(_ hashes: [UInt32], in database: UInt8) {
        records.prefetch(hashes, in: keyspace.databases[Int(database)].index)
    }

    package func prefetch(sessions handles: [SessionHandle]) {
        records.prefetch(handles.map { hash($0) }, in: sessions)
    }

    /// Prefetches the records of the most frequent kinds of commands.
    package func prefetch(for commands: [Command]) {
        var keys: [DatabaseKey] = []
        var handles: [SessionHandle] = []
        for command in commands {
            switch command.unwrapped {
            case .call(let call): if let key = call.key { keys.append(key) }
            case .oldCall(.set(let set)): keys.append(DatabaseKey(set.key))
            case .touch(let touched): handles += touched
            case .used(let uses): handles += uses.handles
            case .refresh(let refresh): handles.append(refresh.handle)
            default: break
            }
        }
        prefetch(values: keys)
        prefetch(sessions: handles)
    }
}

// The calls that nodes make for WATCH and SCRIPT LOAD. Clients cannot send them by name.

import Bytes
import HoldfastWire

enum InternalCommands {
    static let commands: [RedisCommand] = [
        .init(
            "WATCH key...",
            "Returns the version and the deadline of each key.",
            price: .lookupEach,
            read: watch
        ),
        .init(
            "SCRIPT key text",
            "Stores a script under its SHA-1 sum.",
            [.grows],
            price: .store(),
            write: load
        ),
    ]

    static func watch(_ keyspace: Keyspace, _ call: Call, _: MachineTime) throws(ErrorReply)
        -> RESPValue
    {
        guard keyspace.isVersioned else { throw .oldLevel(needing: .redisCommands) }
        return .array(call.keys.map { keyspace.guard(of: $0).reply })
    }

    static func load(_ keyspace: inout Keyspace, _ call: Call) throws(ErrorReply) -> RESPValue {
        let entry = keyspace.entry(call.key(1))
        guard entry.record == nil else { return .bulk(call[1]) }
        guard keyspace.databases[Int(call.database)].index.count < KeyspaceLimits.loadedScripts
        else {
            throw ErrorReply(
                "ERR \(KeyspaceLimits.loadedScripts) scripts are loaded; pass what varies as "
                    + "arguments, and send SCRIPT FLUSH"
            )
        }
        keyspace.store(call[2], in: entry, .clear)
        return .bulk(call[1])
    }
}

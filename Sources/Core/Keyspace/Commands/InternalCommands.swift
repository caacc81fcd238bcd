// The calls that nodes make for WATCH, SCRIPT LOAD and session keys. Clients cannot send them by
// name.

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
        .init(
            "SCRIPT.OF key text owner",
            "Does the same, and counts the script for the application with this one-byte number.",
            [.grows, .namesOwner],
            price: .store() + Tariff { _, _ in Price(steps: 2 * Steps.record) },
            write: load
        ),
        .init(
            "KEY.ATTACH key subject ip agent device",
            "Gives a key an owner.",
            [.grows, .renews, .isNew, .evicts],
            price: Tariff { _, call in
                // The record and its event. Finding the oldest key reads all of the subject.
                Price(
                    added: 2 * call.byteCount + 256,
                    steps: Attachment.perSubjectMax * Steps.record
                )
            },
            write: Keyspace.attach
        ),
        .init(
            "KEY.HANDLE key",
            "Returns the handle of a key that is a session.",
            [.isNew],
            price: .lookupEach,
            read: { keyspace, call in
                keyspace.find(call.key(1)).flatMap(keyspace.liveKey)?.handles.first
                    .map(RESPValue.handle) ?? .null
            }
        ),
        .init(
            "KEY.MARK key",
            "Returns the `seenMark` for a reader of the key, or 0.",
            [.isNew],
            price: .lookup,
            read: { keyspace, call in
                let mark = call[1].withUnsafeBytes {
                    keyspace.reusableMark(named: $0, in: call.database)
                }
                return .number(mark?.millisecondsSince1970 ?? 0)
            }
        ),
    ]

    static func watch(_ keyspace: Keyspace, _ call: Call) throws(ErrorReply) -> RESPValue {
        .array(call.keys.map { keyspace.guard(of: $0).reply })
    }

    static func load(_ keyspace: inout Keyspace, _ call: Call) throws(ErrorReply) -> RESPValue {
        let entry = keyspace.entry(call.key(1))
        guard entry.record == nil else { return .bulk(call[1]) }
        let own = call.scriptOwner.map { keyspace.loadedScripts(of: $0) }
        let count = own?.count ?? keyspace.databases[Int(call.database)].index.count
        guard count < KeyspaceLimits.loadedScripts else {
            let verb = call.scriptOwner ?? 0 == 0 ? "send" : "ask an operator for"
            throw ErrorReply(
                "ERR \(KeyspaceLimits.loadedScripts) scripts are loaded; pass what varies as "
                    + "arguments, and \(verb) SCRIPT FLUSH"
            )
        }
        keyspace.store(call[2], in: entry, .clear)
        if let own, let owner = call.scriptOwner {
            var tally = ByteWriter(capacity: 8)
            tally.writeCount(own.count + 1)
            tally.writeCount(own.bytes + Forecast.memory(of: entry.key) + call[2].count)
            keyspace.store(tally.bytes[...], in: keyspace.entry(.scriptTally(of: owner)), .clear)
        }
        return .bulk(call[1])
    }
}

extension Call {
    /// The number of the application that loads a script.
    package var scriptOwner: UInt8? {
        command.flags.contains(.namesOwner) ? self[count - 1].first : nil
    }
}

extension DatabaseKey {
    /// Lies among the scripts, so that SCRIPT FLUSH removes it. No sum has a capital letter.
    fileprivate static func scriptTally(of owner: UInt8) -> DatabaseKey {
        DatabaseKey([UInt8(ascii: "T"), owner], in: Database.scripts)
    }
}

extension Keyspace {
    /// Returns the scripts that an application was the first to load, and their memory.
    package func loadedScripts(of owner: UInt8) -> (count: Int, bytes: Int) {
        guard databases[Int(Database.scripts)].index.count > 0,
            let tally = value(of: find(.scriptTally(of: owner)))
        else { return (0, 0) }
        var reader = ByteReader(tally)
        let limit = KeyspaceLimits.loadedScripts * KeyspaceLimits.callBytes
        return (try? (reader.readCount(limit: limit), reader.readCount(limit: limit))) ?? (0, 0)
    }
}

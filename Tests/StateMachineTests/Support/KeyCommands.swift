// Short forms of the commands on keys, for tests of the state machine as a whole. `KeyspaceTests`
// has the tests of the commands themselves.

import Bytes
import HoldfastWire

@testable import Keyspace
@testable import StateMachine

typealias Key = ArraySlice<UInt8>

extension Command {
    static func set(_ set: SetValue) -> Command { .oldCall(.set(set)) }
    static func delete(_ keys: [Key]) -> Command { .oldCall(.delete(keys)) }

    /// The same command in the format of level 3, if a client could send it.
    var asCall: Command {
        func words(_ change: ExpiryChange, keep: String = "", clear: String = "") -> String {
            switch change {
            case .keep: keep
            case .clear: clear
            case .to(.at(let time)), .to(.onDate(let time)): "PXAT \(time.millisecondsSince1970)"
            case .to(.after(let duration)): "PX \(duration.count)"
            }
        }
        func call(_ name: String, _ binary: [Key], _ options: String = "") -> Command {
            let arguments = [bytes(name)] + binary + bytes(options).split(separator: 0x20)
            return options.hasSuffix("PX 0") ? self : Call(arguments).map { .call($0) } ?? self
        }
        guard case .oldCall(let old) = self else { return self }
        switch old {
        case .set(let set):
            let condition = ["", "NX", "XX"][Int(set.condition.rawValue)]
            let expiry = words(set.expiry, keep: "KEEPTTL")
            return call(
                "SET",
                [set.key, set.value],
                "\(condition) \(set.returnsOld ? "GET" : "") \(expiry)"
            )
        case .getAndExpire(let key, let change):
            return call("GETEX", [key], words(change, clear: "PERSIST"))
        case .getAndDelete(let key): return call("GETDEL", [key])
        case .delete(let keys): return call("DEL", keys)
        case .persist(let key): return call("PERSIST", [key])
        case .expire(let expire):
            let time = words(.to(expire.time)).split(separator: " ")
            let condition = ["", "NX", "XX", "GT", "LT", "XX LT"][Int(expire.condition.rawValue)]
            return call(
                time[0] == "PX" ? "PEXPIRE" : "PEXPIREAT",
                [expire.key],
                "\(time[1]) \(condition)"
            )
        }
    }
}

extension StateMachine {
    func get(_ key: Key) -> ArraySlice<UInt8>? {
        keyspace.value(of: keyspace.find(DatabaseKey(key)))
    }

    func deadline(_ key: Key) -> MachineTime? {
        keyspace.find(DatabaseKey(key)).flatMap(records.deadline)
    }

    /// Every key, in the order of a scan.
    func scanned(count: Int = 10) -> [Key] {
        var keys: [Key] = []
        var cursor = bytes("0")
        repeat {
            guard let call = Call([bytes("SCAN"), cursor, bytes("COUNT"), bytes("\(count)")]),
                case .array(let page) = keyspace.read(call, now: time),
                case .bulk(let next) = page[0],
                case .array(let found) = page[1]
            else { return [] }
            for case .bulk(let key) in found { keys.append(key) }
            cursor = next
        } while cursor != bytes("0")
        return keys
    }
}

extension Keyspace {
    /// The keys of database 0.
    var index: HashIndex {
        get { databases[0].index }
        set { databases[0].index = newValue }
    }
}

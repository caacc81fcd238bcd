// Reads keys with their values and deadlines from a server, with commands that only read and do not
// block it.

import ClusterStatus
import HoldfastWire
import Keyspace
import NodeBasics

/// What a server has under a key.
enum StoredKey: Equatable {
    case absent
    /// A type that Holdfast lacks, or a value beyond its limits.
    case unsupported(String)
    /// `items` has one value, each member with a hash's value, or each position with a list's
    /// element. The deadline is -1 for none.
    case present(type: String, items: [[UInt8]: [UInt8]], deadline: Int64)

    /// A hash of the type and the value.
    var digest: UInt64? {
        guard case .present(let type, let items, _) = self else { return nil }
        let kind = SipHash.hash(ArraySlice(type.utf8), seed: HashSeed(low: 0, high: 0))
        return items.reduce(0) { (sum: UInt64, item) in
            let name = SipHash.hash(item.key[...], seed: HashSeed(low: kind, high: 0))
            return sum &+ SipHash.hash(item.value[...], seed: HashSeed(low: name, high: 0))
        }
    }

    var deadline: Int64? { if case .present(_, _, let end) = self { end } else { nil } }

    func isSame(as other: StoredKey) -> Bool { self == other || difference(from: other) == nil }

    func difference(from other: StoredKey) -> String? {
        guard case .present(let type, let items, let end) = self,
            case .present(type, items, let otherEnd) = other
        else { return "value" }
        return (end &- otherEnd).magnitude <= ImportReceipt.toleranceMilliseconds ? nil : "deadline"
    }

    /// Returns why the cluster has refused this value. Its advice to split one field cannot help.
    func refused(_ message: String) -> StoredKey {
        guard case .present("hash", let items, _) = self,
            items.contains(where: { $0.key.count + $0.value.count > KeyspaceLimits.valueBytes })
        else { return .unsupported(message) }
        return .unsupported("a field of more than \(KeyspaceLimits.valueBytes) bytes with its name")
    }

    fileprivate static let replaced = unsupported("replaced while it was read; run this again")
    fileprivate static let oversized = unsupported(
        "a value of more than \(KeyspaceLimits.valueBytes) bytes"
    )
}

extension StoredKey {
    /// The name of an element of a list in `items`.
    static func position(_ index: Int) -> [UInt8] { Array("\(index)".utf8) }

    fileprivate init(list: [RESPValue], deadline: Int64) {
        var items: [[UInt8]: [UInt8]] = [:]
        for case .bulk(let element) in list { items[Self.position(items.count)] = Array(element) }
        if items.count > KeyspaceLimits.listElements {
            self = .unsupported("a list of more than \(KeyspaceLimits.listElements) elements")
        } else if items.values.reduce(0, { $0 + $1.count }) > KeyspaceLimits.valueBytes {
            self = .oversized
        } else {
            self =
                items.isEmpty ? .absent : .present(type: "list", items: items, deadline: deadline)
        }
    }
}

final class KeyReader {
    private var connection: ImportConnection
    private let connect: () async throws(ProbeError) -> ImportConnection
    private var hasFieldDeadlines = false

    /// Keys per page. Their values are in memory together.
    static let pageSize = 200
    private static let fieldsPerRequest = 1_000

    var name: String { connection.name }

    static var now: Int64 { WallClock.microseconds() / 1_000 }

    init(_ connect: @escaping () async throws(ProbeError) -> ImportConnection)
        async throws(ProbeError)
    {
        connection = try await connect()
        self.connect = connect
    }

    convenience init(source url: RedisURL, tls: SourceTLS) async throws(ProbeError) {
        try await self.init { () async throws(ProbeError) in
            try await ImportConnection(to: url, tls: tls)
        }
        // A server that has the command refuses its lack of arguments instead.
        hasFieldDeadlines = try await send([words("HPTTL")])[0].asError?.isUnknownCommand != true
    }

    deinit { connection.close() }

    func refusal(_ error: ErrorReply) -> ProbeError { connection.refusal(error) }

    /// Returns one reply for each command. After an oversized reply it connects again.
    func send(_ commands: [Words]) async throws(ProbeError) -> [RESPValue] {
        var replies: [RESPValue] = []
        while replies.count < commands.count {
            replies += try await connection.send(Array(commands[replies.count...]))
            if replies.last == RESPConnection.oversized { connection = try await connect() }
        }
        return replies
    }

    /// Opens another connection, and returns its id; 0 if the server reports none.
    func nextConnectionID() async throws(ProbeError) -> UInt64 {
        let other = try await KeyReader(connect)
        // HELLO exists since Redis 6, and there CLIENT ID needs a permission.
        for request in ["HELLO 2", "CLIENT ID"] {
            let reply = try await other.send([words(request)])[0]
            if let id = SourceServer.connectionID(in: reply) { return id }
        }
        return 0
    }

    /// Returns those of the keys that do not exist. An error is neither absence nor presence.
    func missing(_ keys: Words) async throws(ProbeError) -> Words {
        let replies = try await send(keys.map { words("TYPE", [$0]) })
        if let error = replies.compactMap(\.asError).first { throw refusal(error) }
        return zip(keys, replies).filter { $0.1 == .status("none") }.map(\.0)
    }

    func page(from cursor: String, matching pattern: String) async throws(ProbeError) -> (
        keys: Words, next: String
    ) {
        let reply = try await connection.require(
            words("SCAN \(cursor) COUNT \(Self.pageSize) MATCH", [Array(pattern.utf8)])
        )
        return try Self.page(in: reply)
    }

    private static func page(in reply: RESPValue) throws(ProbeError) -> (keys: Words, next: String)
    {
        guard case .array(let page) = reply, page.count == 2, case .bulk(let next) = page[0],
            case .array(let items) = page[1],
            let cursor = UInt64(String(decoding: next, as: UTF8.self))
        else { throw ProbeError("the reply to a scan is not that of Redis") }
        return (
            items.compactMap { if case .bulk(let item) = $0 { Array(item) } else { nil } },
            "\(cursor)"
        )
    }

    func count() async throws(ProbeError) -> Int {
        if case .integer(let count) = try await connection.send([words("DBSIZE")])[0] {
            Int(UInt32(clamping: count))
        } else {
            0
        }
    }

    func read(_ keys: Words) async throws(ProbeError) -> [StoredKey] {
        let now = Self.now
        let facts = try await send(
            keys.flatMap { key in
                ["TYPE", "STRLEN", "PEXPIRETIME", "PTTL"].map { words($0, [key]) }
            }
        )
        var found = [StoredKey](repeating: .absent, count: keys.count)
        var wanted: [(index: Int, type: String, deadline: Int64)] = []
        for index in keys.indices {
            let (length, end, left) = (
                facts[4 * index + 1], facts[4 * index + 2], facts[4 * index + 3]
            )
            guard case .status(let type) = facts[4 * index], case .integer(let ttl) = left else {
                throw connection.refusal(facts[4 * index].asError ?? left.asError ?? .syntax)
            }
            guard type != "none", ttl != -2 else { continue }
            if case .integer(let bytes) = length, bytes > KeyspaceLimits.valueBytes {
                found[index] = .oversized
            } else if !["string", "hash", "set", "list"].contains(type) {
                found[index] = .unsupported("the type \(type)")
            } else if case .integer(let deadline) = end, deadline != -2 {
                wanted.append((index, type, deadline))
            } else {
                // Before Redis 7 there is only the time that is left.
                wanted.append((index, type, ttl < 0 ? -1 : now &+ ttl))
            }
        }
        let firsts = try await send(
            wanted.map { Self.request($0.type, keys[$0.index], from: "0") }
        )
        for ((index, type, deadline), first) in zip(wanted, firsts) {
            found[index] = try await value(of: keys[index], type, deadline, first)
        }
        if hasFieldDeadlines { try await checkFields(of: keys, &found) }
        return found
    }

    /// Marks hashes whose fields expire as unsupported: a copy of such a field would never end.
    private func checkFields(of keys: Words, _ values: inout [StoredKey]) async throws(ProbeError) {
        var parts: [(index: Int, fields: Words)] = []
        for case (let index, .present("hash", let items, _)) in values.enumerated() {
            let fields = Array(items.keys)
            for start in stride(from: 0, to: fields.count, by: Self.fieldsPerRequest) {
                parts.append((index, Array(fields[start...].prefix(Self.fieldsPerRequest))))
            }
        }
        let replies = try await send(
            parts.map {
                words("HPTTL", [keys[$0.index]] + words("fields \($0.fields.count)", $0.fields))
            }
        )
        for ((index, fields), reply) in zip(parts, replies) {
            guard case .array(let times) = reply else { throw refusal(reply.asError ?? .syntax) }
            guard case .present(let type, var items, let deadline) = values[index] else { continue }
            // The field has expired or was deleted since it was read.
            for (field, time) in zip(fields, times) where time == .integer(-2) {
                items[field] = nil
            }
            if times.contains(where: { $0 != .integer(-1) && $0 != .integer(-2) }) {
                values[index] = .unsupported("a hash whose fields have deadlines")
            } else if items.isEmpty {
                values[index] = try await missing([keys[index]]).isEmpty ? .replaced : .absent
            } else {
                values[index] = .present(type: type, items: items, deadline: deadline)
            }
        }
    }

    private static func request(_ type: String, _ key: [UInt8], from cursor: String) -> Words {
        switch type {
        case "string": words("GET", [key])
        case "list": words("LRANGE", [key] + words("0 \(KeyspaceLimits.listElements)"))
        default: words(type == "hash" ? "HSCAN" : "SSCAN", [key] + words("\(cursor) COUNT 1000"))
        }
    }

    private func value(of key: [UInt8], _ type: String, _ deadline: Int64, _ first: RESPValue)
        async throws(ProbeError) -> StoredKey
    {
        var (reply, items) = (first, [[UInt8]: [UInt8]]())
        while true {
            if reply == .null { return .absent }
            if reply == RESPConnection.oversized { return .oversized }
            if reply.asError?.code == "WRONGTYPE" { return .replaced }
            if let error = reply.asError { throw connection.refusal(error) }
            if case .bulk(let value) = reply {
                return .present(type: type, items: [Array(value): []], deadline: deadline)
            }
            if type == "list", case .array(let elements) = reply {
                return StoredKey(list: elements, deadline: deadline)
            }
            let (page, next) = try Self.page(in: reply)
            guard page.allSatisfy({ $0.count <= KeyspaceLimits.valueBytes }) else {
                return .oversized
            }
            for index in stride(from: 0, to: page.count, by: type == "hash" ? 2 : 1) {
                items[page[index]] = type == "hash" ? page.dropFirst(index + 1).first : []
            }
            guard items.count <= KeyspaceLimits.members else {
                return .unsupported("more than \(KeyspaceLimits.members) members")
            }
            guard next != "0" else {
                // A deletion between two pages looks like the end of the scan.
                if page.isEmpty, try await !missing([key]).isEmpty { return .absent }
                return items.isEmpty
                    ? .absent : .present(type: type, items: items, deadline: deadline)
            }
            reply = try await send([Self.request(type, key, from: next)])[0]
        }
    }
}

// Reads keys with their values and deadlines from a server, with commands that do not block it, and
// writes them. Deadlines are on this process' own clock, `KeyReader.now`.
//
// It must never send or read a date: any of the clocks may be wrong.

import ClusterStatus
import HoldfastWire
package import Keyspace

typealias Key = (name: [UInt8], value: StoredKey)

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

    var type: String? { if case .present(let type, _, _) = self { type } else { nil } }
    var items: [[UInt8]: [UInt8]]? { if case .present(_, let all, _) = self { all } else { nil } }
    var deadline: Int64? { if case .present(_, _, let end) = self { end } else { nil } }

    func isSame(as other: StoredKey) -> Bool { self == other || difference(from: other) == nil }

    func difference(from other: StoredKey) -> String? {
        guard case .present(let type, let items, let end) = self,
            case .present(type, items, let otherEnd) = other
        else { return "value" }
        return (end &- otherEnd).magnitude <= ImportReceipt.toleranceMilliseconds ? nil : "deadline"
    }

    /// Whether a key that was stored until `end` has this deadline, or has expired if it is absent.
    func ends(at end: Int64) -> Bool {
        let tolerance = Int64(ImportReceipt.toleranceMilliseconds)
        return deadline.map { abs($0 - end) <= tolerance } ?? (0...KeyReader.now + tolerance ~= end)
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
    private let connect: (_ attempt: Int) async throws(ProbeError) -> ImportConnection
    private let attempts: Int
    private var hasFieldDeadlines = false

    /// Names per page.
    static let pageSize = 200
    /// The size of the values that are in memory together, unless a single one is larger.
    private static let batchBytes = 4 * 1_024 * 1_024
    private static let fieldsPerRequest = 1_000
    /// A slower exchange of times is repeated. Three such delays are within the tolerance.
    private static let promptMilliseconds: Int64 = 500
    private static let timings = 3
    private static let start = ContinuousClock.now

    static var trialName: [UInt8] { Array("holdfast-trial-\(UInt32.random(in: 0...(.max)))".utf8) }
    var name: String { connection.name }

    /// Milliseconds that no change of a host's clock affects. They are positive for the past too.
    static var now: Int64 { 1 << 40 + Int64(start.duration(to: .now) / .milliseconds(1)) }

    /// With several `attempts`, every command must be safe to repeat.
    init(attempts: Int = 1, _ connect: @escaping (Int) async throws(ProbeError) -> ImportConnection)
        async throws(ProbeError)
    {
        connection = try await connect(0)
        (self.connect, self.attempts) = (connect, attempts)
    }

    convenience init(source url: RedisURL, tls: SourceTLS) async throws(ProbeError) {
        try await self.init { _ async throws(ProbeError) in
            try await ImportConnection(to: url, tls: tls)
        }
        // A server that has the command refuses its lack of arguments instead.
        hasFieldDeadlines = try await send([words("HPTTL")])[0].asError?.isUnknownCommand != true
    }

    deinit { connection.close() }

    func refusal(_ error: ErrorReply) -> ProbeError { connection.refusal(error) }

    /// Returns one reply for each command, if need be from another node. After an oversized reply
    /// it connects again.
    func send(_ commands: [Words], attempt: Int = 1) async throws(ProbeError) -> [RESPValue] {
        var replies: [RESPValue] = []
        do {
            while replies.count < commands.count {
                replies += try await connection.send(Array(commands[replies.count...]))
                if replies.last == RESPConnection.oversized { connection = try await connect(0) }
            }
            let isServed = !replies.contains {
                ["UNAVAILABLE", "OVERLOADED"].contains($0.asError?.code)
            }
            if isServed || attempt == attempts { return replies }
        } catch {
            if attempt == attempts { throw error }
        }
        connection.close()
        connection = try await connect(attempt)
        return try await send(commands, attempt: attempt + 1)
    }

    /// Runs a request that depends on the time, and again if it was slow.
    static func promptly<Value>(_ request: (_ isRepeat: Bool) async throws(ProbeError) -> Value)
        async throws(ProbeError) -> Value
    {
        var last = (start: now, value: try await request(false))
        for _ in 1..<timings where now - last.start > promptMilliseconds {
            last = (now, try await request(true))
        }
        return last.value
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

    fileprivate func page(in reply: RESPValue) throws(ProbeError) -> (keys: Words, next: String) {
        if let error = reply.asError { throw refusal(error) }
        guard case .array(let page) = reply, page.count == 2, case .bulk(let next) = page[0],
            case .array(let items) = page[1],
            let cursor = UInt64(String(decoding: next, as: UTF8.self))
        else { throw ProbeError("the reply to a scan is not that of Redis") }
        return (
            items.compactMap { if case .bulk(let item) = $0 { Array(item) } else { nil } },
            "\(cursor)"
        )
    }

    /// Passes the keys to `body` in batches. Those that `wants` rejects are passed without items.
    func read(
        _ keys: Words,
        wants: (_ name: [UInt8], _ type: String) -> Bool = { _, _ in true },
        _ body: ([Key]) async throws(ProbeError) -> Void
    ) async throws(ProbeError) {
        var done = 0
        while done < keys.count {
            var values = try await batch(of: Array(keys[done...]), wants)[...]
            // A key that has changed its type gets a second read, as the first of the next batch.
            values = values.prefix(values.dropFirst().firstIndex(of: .replaced) ?? values.count)
            try await body(zip(keys[done...], values).map { ($0, $1) })
            done += values.count
        }
    }

    /// Reads the keys of these names, and returns the result of `compare` for each.
    func compare<Value>(_ keys: [Key], _ compare: (_ given: StoredKey, _ here: StoredKey) -> Value)
        async throws(ProbeError) -> [Value]
    {
        var results: [Value] = []
        try await read(keys.map(\.name)) { batch in
            for key in batch { results.append(compare(keys[results.count].value, key.value)) }
        }
        return results
    }

    /// Reads as many of the keys as fit in a batch, and at least the first.
    private func batch(of keys: Words, _ wants: ([UInt8], String) -> Bool) async throws(ProbeError)
        -> [StoredKey]
    {
        let requests = keys.flatMap { key in
            ["TYPE", "STRLEN", "PTTL"].map { words($0, [key]) }
                + [words("MEMORY USAGE", [key] + words("samples \(Self.fieldsPerRequest)"))]
        }
        let facts = try await Self.promptly { _ throws(ProbeError) in try await send(requests) }
        // After the reply, so that no deadline is early.
        let now = Self.now
        var (found, bytes) = ([StoredKey](), 0)
        var wanted: [(index: Int, type: String, deadline: Int64)] = []
        for index in keys.indices where bytes < Self.batchBytes {
            let (length, left) = (facts[4 * index + 1].size, facts[4 * index + 2])
            guard case .status(let type) = facts[4 * index], case .integer(let ttl) = left else {
                throw connection.refusal(facts[4 * index].asError ?? left.asError ?? .syntax)
            }
            // The limit leaves room for the clock of any server.
            let deadline = ttl < 0 ? -1 : now + min(ttl, 1 << 62 - now)
            if type == "none" || ttl == -2 {
                found.append(.absent)
            } else if length ?? 0 > KeyspaceLimits.valueBytes {
                found.append(.oversized)
            } else if Self.writes[type] == nil {
                found.append(.unsupported("the type \(type)"))
            } else {
                found.append(.present(type: type, items: [:], deadline: deadline))
                guard wants(keys[index], type) else { continue }
                wanted.append((index, type, deadline))
                // A server may refuse MEMORY USAGE.
                bytes += length ?? facts[4 * index + 3].size ?? Self.batchBytes / 16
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
            let (page, next) = try self.page(in: reply)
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

    // MARK: Writing

    private static let writes = ["string": "SET", "hash": "HSET", "set": "SADD", "list": "RPUSH"]

    /// Stores or deletes each key in a transaction, so that none is ever without its deadline.
    func write(_ keys: [Key]) async throws(ProbeError) {
        try await Self.promptly { isRepeat throws(ProbeError) in
            let commands = keys.flatMap { name, value -> [Words] in
                guard case .present(let type, let items, let end) = value else {
                    return isRepeat ? [] : [words("DEL", [name])]
                }
                let expiry = end < 0 ? [] : [words("PEXPIRE", [name] + words("\(end - Self.now)"))]
                guard !isRepeat, let write = Self.writes[type] else { return expiry }
                return [words("MULTI")] + (type == "string" ? [] : [words("DEL", [name])])
                    + ImportTarget.parts(of: items, type).map { words(write, [name] + $0) }
                    + expiry + [words("EXEC")]
            }
            for reply in try await send(commands) {
                let parts = if case .array(let parts) = reply { parts } else { [reply] }
                if let error = parts.compactMap(\.asError).first { throw refusal(error) }
            }
        }
    }

    /// Writes a key as each type, reads it back, and deletes it.
    func tryKey(_ name: [UInt8] = trialName) async throws(ProbeError) {
        for type in Self.writes.keys.sorted() {
            let items = [StoredKey.position(0): ["hash", "list"].contains(type) ? name : []]
            let value = StoredKey.present(type: type, items: items, deadline: Self.now + 60_000)
            try await write([(name, value)])
            guard try await compare([(name, value)], { $0.digest == $1.digest }) == [true] else {
                throw ProbeError("\(self.name) has lost or changed a trial key; check its memory")
            }
        }
        try await write([(name, .absent)])
    }
}

/// Lists the keys that a command is about.
package struct KeyScan {
    let pattern: String?
    /// If set, all other keys are left out.
    let sessions: SessionNames?
    let progress: ProgressHandler?

    package init(
        pattern: String? = nil,
        sessions: SessionNames? = nil,
        progress: ProgressHandler? = nil
    ) {
        (self.pattern, self.sessions, self.progress) = (pattern, sessions, progress)
    }

    /// The option that chooses the keys.
    var option: String { sessions == nil ? "--match" : "--sessions" }

    /// Passes each page of names to `body`. A trial leaves each server after its first match.
    func run(
        _ label: String,
        _ readers: [KeyReader],
        isTrial: Bool = false,
        _ body: (Words) async throws(ProbeError) -> Void
    ) async throws(ProbeError) {
        var (done, total, glob) = (0, 0, Array((pattern ?? "*").utf8))
        for reader in readers { total += try await reader.send([words("DBSIZE")])[0].size ?? 0 }
        for reader in readers {
            var page = (keys: Words(), next: "0")
            repeat {
                let request = words("SCAN \(page.next) COUNT \(KeyReader.pageSize) MATCH", [glob])
                page = try reader.page(in: await reader.send([request])[0])
                done += page.keys.count
                page.keys.removeAll { $0.withUnsafeBytes { sessions?.contains($0) } == false }
                try await body(page.keys)
                progress?(label, done, max(done, total))
            } while page.next != "0" && (page.keys.isEmpty || !isTrial)
        }
    }
}

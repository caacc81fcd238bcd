// Reads keys with their values and deadlines from a server, with commands that only read and do not
// block it.

import ClusterStatus
import Glibc
import HoldfastWire
import Keyspace

/// What a server has under a key.
enum StoredKey: Equatable {
    case absent
    /// A type that Holdfast lacks, or a value beyond its limits.
    case unsupported(String)
    /// `items` has one value, or each member with a hash's value. The deadline is -1 for none.
    case present(type: String, items: [[UInt8]: [UInt8]], deadline: Int64)
}

struct KeyReader {
    let connection: BatchConnection

    /// Keys per page. Their values are in memory together.
    private static let pageSize = 200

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
        else { throw ProbeError(description: "the reply to a scan is not that of Redis") }
        return (
            items.compactMap { if case .bulk(let item) = $0 { Array(item) } else { nil } },
            "\(cursor)"
        )
    }

    func count() async throws(ProbeError) -> Int {
        if case .integer(let count) = try await connection.send([words("DBSIZE")])[0] {
            Int(clamping: count)
        } else {
            0
        }
    }

    func read(_ keys: Words) async throws(ProbeError) -> [StoredKey] {
        var clock = timespec()
        clock_gettime(CLOCK_REALTIME, &clock)
        let now = Int64(clock.tv_sec) * 1_000 + Int64(clock.tv_nsec) / 1_000_000
        let facts = try await connection.send(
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
                found[index] = .unsupported(
                    "a value of more than \(KeyspaceLimits.valueBytes) bytes"
                )
            } else if !["string", "hash", "set"].contains(type) {
                found[index] = .unsupported("the type \(type)")
            } else if case .integer(let deadline) = end, deadline != -2 {
                wanted.append((index, type, deadline))
            } else {
                // Before Redis 7 there is only the time that is left.
                wanted.append((index, type, ttl < 0 ? -1 : now &+ ttl))
            }
        }
        let firsts = try await connection.send(
            wanted.map { Self.request($0.type, keys[$0.index], from: "0") }
        )
        for ((index, type, deadline), first) in zip(wanted, firsts) {
            found[index] = try await value(of: keys[index], type, deadline, first)
        }
        return found
    }

    private static func request(_ type: String, _ key: [UInt8], from cursor: String) -> Words {
        type == "string"
            ? words("GET", [key])
            : words(type == "hash" ? "HSCAN" : "SSCAN", [key] + words("\(cursor) COUNT 1000"))
    }

    private func value(of key: [UInt8], _ type: String, _ deadline: Int64, _ first: RESPValue)
        async throws(ProbeError) -> StoredKey
    {
        var (reply, items) = (first, [[UInt8]: [UInt8]]())
        while true {
            // The key was deleted since its type was read, and perhaps created again.
            if reply == .null || reply.asError?.code == "WRONGTYPE" { return .absent }
            if let error = reply.asError { throw connection.refusal(error) }
            if case .bulk(let value) = reply {
                return .present(type: type, items: [Array(value): []], deadline: deadline)
            }
            let (page, next) = try Self.page(in: reply)
            for index in stride(from: 0, to: page.count, by: type == "hash" ? 2 : 1) {
                items[page[index]] = type == "hash" ? page.dropFirst(index + 1).first : []
            }
            guard items.count <= KeyspaceLimits.members else {
                return .unsupported("more than \(KeyspaceLimits.members) members")
            }
            guard next != "0" else {
                return items.isEmpty
                    ? .absent : .present(type: type, items: items, deadline: deadline)
            }
            reply = try await connection.send([Self.request(type, key, from: next)])[0]
        }
    }
}

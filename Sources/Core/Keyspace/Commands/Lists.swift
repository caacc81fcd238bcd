// The commands on lists, with the checks and error texts of Redis 7.0. A list is short, and stored
// as one value: it holds the key ring of a framework, not a queue.

import HoldfastWire

enum Lists {
    static let commands: [RedisCommand] = [
        pushCommand("LPUSH", at: .head, creates: true),
        pushCommand("LPUSHX", at: .head, creates: false),
        .init(
            "LPOP key [count]",
            "Removes and returns elements at the start of a list.",
            [.fast],
            handling: .pop,
            price: .listElements + .listRemoval,
            write: pop(at: .head)
        ),
        pushCommand("RPUSH", at: .tail, creates: true),
        pushCommand("RPUSHX", at: .tail, creates: false),
        .init(
            "RPOP key [count]",
            "Removes and returns elements at the end of a list.",
            [.fast],
            handling: .pop,
            price: .listElements + .listRemoval,
            write: pop(at: .tail)
        ),
        .init(
            "LLEN key",
            "Returns the length of a list.",
            [.fast],
            price: .listWalk,
            read: llen
        ),
        .init(
            "LINDEX key index",
            "Returns one element of a list.",
            price: .listElements,
            read: lindex
        ),
        .init(
            "LRANGE key start stop",
            "Returns a range of a list.",
            price: .listElements,
            read: lrange
        ),
        .init(
            "LSET key index element",
            "Replaces one element of a list.",
            [.grows],
            price: .listGrowth(from: 3) + .listRemoval,
            write: lset
        ),
        .init(
            "LINSERT key <BEFORE|AFTER> pivot element",
            "Adds an element beside another one.",
            [.grows],
            price: .listGrowth(from: 4),
            write: linsert
        ),
        .init(
            "LREM key count element",
            "Removes elements with this value, and returns how many.",
            price: .listRemoval,
            write: lrem
        ),
        .init(
            "LTRIM key start stop",
            "Keeps only a range of a list.",
            price: .listRemoval,
            write: ltrim
        ),
    ]

    enum End { case head, tail }

    private static func pushCommand(_ name: String, at end: End, creates: Bool) -> RedisCommand {
        .init(
            "\(name) key element...",
            "Adds elements at the \(end == .head ? "start" : "end") of a list, "
                + (creates ? "and returns its length." : "if it exists."),
            [.grows, .fast],
            price: .listGrowth(from: 2),
            write: push(at: end, creates: creates)
        )
    }

    static func push(at end: End, creates: Bool) -> RedisCommand.Write {
        { keyspace, call throws(ErrorReply) in
            let old = try keyspace.list(of: call)
            guard creates || !old.isEmpty else { return .integer(0) }
            let added = Array(call[2...])
            try keyspace.store(list: end == .head ? added.reversed() + old : old + added, of: call)
            return .number(old.count + added.count)
        }
    }

    static func pop(at end: End) -> RedisCommand.Write {
        { keyspace, call throws(ErrorReply) in
            guard call.count <= 3 else { throw .arity(call.command.name) }
            let hasCount = call.count == 3
            guard let count = hasCount ? DecimalText.parse(call[2]).map(Int.init) : 1, count >= 0
            else { throw ErrorReply("ERR value is out of range, must be positive") }
            let old = try keyspace.list(of: call)
            guard !old.isEmpty else { return hasCount ? .nullArray : .null }
            guard count > 0 else { return .array([]) }
            let rest = end == .head ? old.dropFirst(count) : old.dropLast(count)
            try keyspace.store(list: Array(rest), of: call)
            let taken = end == .head ? Array(old.prefix(count)) : old.suffix(count).reversed()
            return hasCount ? .array(taken.map(reply)) : reply(taken[0])
        }
    }

    static func llen(_ keyspace: Keyspace, _ call: Call) throws(ErrorReply) -> RESPValue {
        .number(try keyspace.list(of: call).count)
    }

    static func lindex(_ keyspace: Keyspace, _ call: Call) throws(ErrorReply) -> RESPValue {
        let list = try keyspace.list(of: call)
        guard !list.isEmpty else { return .null }
        return list.position(try call.integer(2)).map { reply(list[$0]) } ?? .null
    }

    static func lrange(_ keyspace: Keyspace, _ call: Call) throws(ErrorReply) -> RESPValue {
        let (start, stop) = (try call.integer(2), try call.integer(3))
        return .array(try keyspace.list(of: call).range(start, stop).map(reply))
    }

    static func lset(_ keyspace: inout Keyspace, _ call: Call) throws(ErrorReply) -> RESPValue {
        var list = try keyspace.list(of: call)
        guard !list.isEmpty else { throw ErrorReply("ERR no such key") }
        guard let position = list.position(try call.integer(2)) else {
            throw ErrorReply("ERR index out of range")
        }
        list[position] = call[3]
        try keyspace.store(list: list, of: call)
        return .ok
    }

    static func linsert(_ keyspace: inout Keyspace, _ call: Call) throws(ErrorReply) -> RESPValue {
        guard call.equals(2, "BEFORE") || call.equals(2, "AFTER") else { throw .syntax }
        var list = try keyspace.list(of: call)
        guard let pivot = list.positions(of: call[3]).first else {
            return .integer(list.isEmpty ? 0 : -1)
        }
        list.insert(call[4], at: call.equals(2, "AFTER") ? pivot + 1 : pivot)
        try keyspace.store(list: list, of: call)
        return .number(list.count)
    }

    static func lrem(_ keyspace: inout Keyspace, _ call: Call) throws(ErrorReply) -> RESPValue {
        let count = try call.integer(2)
        let list = try keyspace.list(of: call)
        let all = list.positions(of: call[3])
        let limit = count == 0 ? all.count : Int(clamping: count.magnitude)
        let removed = Set(count < 0 ? all.suffix(limit) : all.prefix(limit))
        guard !removed.isEmpty else { return .integer(0) }
        try keyspace.store(
            list: list.indices.filter { !removed.contains($0) }.map { list[$0] },
            of: call
        )
        return .number(removed.count)
    }

    static func ltrim(_ keyspace: inout Keyspace, _ call: Call) throws(ErrorReply) -> RESPValue {
        let (start, stop) = (try call.integer(2), try call.integer(3))
        try keyspace.store(list: try keyspace.list(of: call).range(start, stop), of: call)
        return .ok
    }

    /// A copy: a slice would keep the whole list alive.
    private static func reply(_ element: ArraySlice<UInt8>) -> RESPValue {
        .bulk(Array(element)[...])
    }
}

extension Keyspace {
    /// Returns the elements of the call's key; none if it does not exist.
    fileprivate func list(of call: Call) throws(ErrorReply) -> ListValue.Elements {
        value(of: try collection(find(call.key(1)), .list)).flatMap(ListValue.elements) ?? []
    }

    /// Deletes the call's key if the list is empty.
    fileprivate mutating func store(list: ListValue.Elements, of call: Call) throws(ErrorReply) {
        let entry = entry(call.key(1))
        if !list.isEmpty {
            let oldBytes = value(of: entry.record)?.count ?? 0
            records.steps &+= list.count * Steps.reference
            store(
                try ListValue.encode(list, for: call, oldBytes: oldBytes),
                as: .list,
                in: entry,
                .keep
            )
        } else if let record = entry.record {
            delete(record)
        }
    }
}

// Negative indexes count from the end.
extension ListValue.Elements {
    /// `==` compares single bytes, which takes longer than a command's price says.
    fileprivate func positions(of element: ArraySlice<UInt8>) -> [Int] {
        indices.filter { index in
            let stored = self[index]
            return stored.span.bytes.isEqual(to: element.span.bytes)
        }
    }

    fileprivate func position(_ index: Int64) -> Int? {
        let position = index < 0 ? Int(index) + count : Int(index)
        return indices.contains(position) ? position : nil
    }

    fileprivate func range(_ start: Int64, _ stop: Int64) -> Self {
        let first = Swift.max(0, start < 0 ? Int(start) + count : Int(start))
        let last = Swift.min(count - 1, stop < 0 ? Int(stop) + count : Int(stop))
        return first <= last ? Array(self[first...last]) : []
    }
}

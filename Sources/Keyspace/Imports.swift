// The commands with which `holdfast import` copies keys from another server, while applications
// may use both.
//
// An import must never replace or revive a key that a client has written or deleted here. Keys from
// before the import are known by their versions. During the import, each key that a client names in
// a write leaves a mark, even if it does not exist: a logout may come before the session's copy.

package import HoldfastWire

enum Imports {
    static let commands: [RedisCommand] = [
        .init(
            "IMPORT.BEGIN [AGAIN]",
            "Begins an import into the database, or continues it. AGAIN follows one "
                + "that has ended.",
            [.wholeDatabase, .imports],
            price: .lookup,
            write: begin
        ),
        .init(
            "IMPORT.PUT key type unix-milliseconds part parts item...",
            "Stores a copied key, and returns 1; or 0 if the key was written here. A deadline of "
                + "-1 is none.",
            [.grows, .imports],
            price: .importPart,
            write: put
        ),
        .init(
            "IMPORT.DEL key",
            "Deletes a key if it is a copy, and returns whether it did.",
            [.imports],
            price: .expiry,
            write: del
        ),
        .init(
            "IMPORT.END",
            "Ends the import, and frees the marks of written keys. Returns 0 if there is none.",
            [.wholeDatabase, .imports],
            price: .flush,
            write: end
        ),
    ]

    static func begin(_ keyspace: inout Keyspace, _ call: Call) throws(ErrorReply) -> RESPValue {
        guard call.count == 1 || call.count == 2 && call.equals(1, "AGAIN"),
            call.database < Database.selectable
        else { throw .syntax }
        guard !keyspace.isImporting(call.database) else { return .ok }
        guard call.count == 2 || keyspace.databases[Int(call.database)].importVersion == 0 else {
            throw .importEnded
        }
        keyspace.databases[Int(Database.marks(of: call.database))].markBytes = 0
        keyspace.databases[Int(call.database)].importVersion = keyspace.lastVersion
        keyspace.databases[Int(call.database)].importEndsAt = keyspace.time.advanced(
            by: KeyspaceLimits.importWindow
        )
        return .ok
    }

    static func end(_ keyspace: inout Keyspace, _ call: Call) -> RESPValue {
        defer { keyspace.endImport(call.database) }
        return .integer(keyspace.isImporting(call.database) ? 1 : 0)
    }

    /// A collection comes in parts, numbered from 0, and appears with the last one.
    static func put(_ keyspace: inout Keyspace, _ call: Call) throws(ErrorReply) -> RESPValue {
        let (milliseconds, part, parts) = (
            try call.integer(3), try call.integer(4), try call.integer(5)
        )
        let deadline =
            milliseconds < 0 ? nil : MachineTime(millisecondsSince1970: UInt64(milliseconds))
        let (isString, isHash) = (call.equals(2, "STRING"), call.equals(2, "HASH"))
        guard part >= 0, part < parts,
            isString
                ? call.count == 7 : isHash ? call.count.isMultiple(of: 2) : call.equals(2, "SET")
        else { throw .syntax }
        guard let target = try importable(&keyspace, call) else { return .integer(0) }
        guard !isString else {
            keyspace.store(call[6], in: target, deadline.map { .to(.at($0)) } ?? .clear)
            return .integer(1)
        }
        let kind: RecordKind = isHash ? .hash : .set
        var staged = keyspace.entry(DatabaseKey(call[1], in: Database.stage(of: call.database)))
        let positions = stride(from: 6, to: call.count, by: isHash ? 2 : 1)
        guard part == 0 || staged.record != nil else {
            throw ErrorReply("ERR the first part is missing")
        }
        try keyspace.checkRoom(
            for: positions.map { call[$0] },
            in: try keyspace.collection(part == 0 ? nil : staged.record, kind)
        )
        if part == 0, let old = staged.record.take() { keyspace.remove(old) }
        let owner = keyspace.open(staged, kind)
        for index in positions {
            keyspace.put(call[index], isHash ? call[index + 1] : [], in: owner)
        }
        if part == parts - 1 {
            keyspace.move(owner, to: target, deadline: deadline)
        } else {
            keyspace.change(
                .to(.at(keyspace.databases[Int(call.database)].importEndsAt)),
                of: owner
            )
        }
        return .integer(1)
    }

    static func del(_ keyspace: inout Keyspace, _ call: Call) throws(ErrorReply) -> RESPValue {
        guard let record = try importable(&keyspace, call)?.record else { return .integer(0) }
        keyspace.delete(record)
        return .integer(1)
    }

    /// Returns the call's key if it is absent or a copy, and no client has written it.
    private static func importable(_ keyspace: inout Keyspace, _ call: Call) throws(ErrorReply)
        -> Keyspace.Entry?
    {
        guard keyspace.isImporting(call.database) else { throw .importEnded }
        guard keyspace.find(DatabaseKey(call[1], in: Database.marks(of: call.database))) == nil
        else { return nil }
        let entry = keyspace.entry(call.key(1))
        let version =
            entry.record.map { ValueLayout.version(of: keyspace.records.payload($0)) } ?? .max
        return version > keyspace.databases[Int(call.database)].importVersion ? entry : nil
    }
}

extension Keyspace {
    func isImporting(_ database: UInt8) -> Bool {
        databases[Int(database)].importEndsAt > time && database < Database.selectable
    }

    /// The memory of the marks that these writes may leave.
    package func markBytes(of calls: [Call]) -> Int {
        calls.reduce(0) { bytes, call in
            guard isImporting(call.database), call.command.isWrite,
                !call.command.flags.contains(.imports)
            else { return bytes }
            return call.keys.reduce(bytes) { $0 + Forecast.memory(of: $1) }
        }
    }

    mutating func markWritten(by call: Call) {
        guard !call.command.flags.contains(.imports) else { return }
        let end = databases[Int(call.database)].importEndsAt
        for key in call.keys where !records.isFull {
            let mark = entry(DatabaseKey(key.name, in: Database.marks(of: key.database)))
            guard mark.record == nil else { continue }
            store([], in: mark, .to(.at(end)))
            countIfMark(mark.key)
        }
    }

    mutating func countIfMark(_ key: DatabaseKey) {
        guard Database.marks(of: 0)..<Database.stage(of: 0) ~= key.database else { return }
        databases[Int(key.database)].markBytes += Forecast.memory(of: key)
    }

    /// The memory of the marks of each running import.
    package var marks: [(database: UInt8, bytes: Int)] {
        (0..<UInt8(Database.selectable)).filter(isImporting).map {
            ($0, databases[Int(Database.marks(of: $0))].markBytes)
        }
    }

    mutating func endImport(_ database: UInt8) {
        guard isImporting(database) else { return }
        databases[Int(database)].importEndsAt = .zero
        flush(Database.marks(of: database))
        flush(Database.stage(of: database))
    }
}

extension Call {
    /// Returns the command that ends the import into a database.
    package static func endingImport(into database: UInt8) -> Call? {
        var end = Call([ArraySlice("IMPORT.END".utf8)])
        end?.database = database
        return end
    }
}

extension ErrorReply {
    package static let importEnded = ErrorReply(
        "ERR the import into this database has ended, and another one could bring "
            + "deleted keys back; "
            + "'holdfast import --again' accepts that"
    )
}

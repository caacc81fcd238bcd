// The commands with which `holdfast import` copies keys from another server, while applications
// may use both.
//
// An import must never replace or revive a key that a client has created or deleted here. Keys from
// before the import are known by their versions. During the import, each key that a client names in
// a write leaves a mark, even if it does not exist: a logout may come before the session's copy.
//
// From cluster level 4 on, each copy has a mark too, with an `ImportReceipt`. The tool reads a
// key's state, decides, and names that state in its write, which does nothing if a client was
// faster. IMPORT.PUT and IMPORT.DEL are the steps of level 3.

package import HoldfastWire

enum Imports {
    static let commands: [RedisCommand] = [
        .init(
            "IMPORT.BEGIN [AGAIN|RESTORED]",
            "Begins an import into the database, or continues it. AGAIN follows one "
                + "that has ended. RESTORED fails if the database has had session keys.",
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
            "IMPORT.STATE key",
            "Returns whether a key is a copy and how clients have changed it, its deadline at the "
                + "source, and its note.",
            [.imports],
            price: .lookupEach,
            read: state
        ),
        .init(
            "IMPORT.COPY key type unix-milliseconds part parts state note item...",
            "Stores a copied key with a note, and returns 1; or 0 if the key is in another state.",
            [.grows, .imports],
            price: .importPart + .importReceipt,
            write: copy
        ),
        .init(
            "IMPORT.NOTE key unix-milliseconds state note",
            "Does the same, and keeps the key's value.",
            [.grows, .imports],
            price: .expiry + .importReceipt,
            write: note
        ),
        .init(
            "IMPORT.DROP key state",
            "Deletes a copy if it is in this state, and returns whether it did. Frees the parts of "
                + "an unfinished copy.",
            [.imports],
            price: .expiry + .expiry + .expiry,
            write: drop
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
        let isAgain = call.count == 2 && call.equals(1, "AGAIN")
        let isRestored = call.count == 2 && call.equals(1, "RESTORED") && keyspace.hasImportReceipts
        guard call.count == 1 || isAgain || isRestored, call.database < Database.selectable
        else { throw .syntax }
        guard !keyspace.isImporting(call.database) else { return .ok }
        if isRestored, keyspace.sessionKeys.rules.map(\.rule.database).contains(call.database) {
            throw .importAfterRestore
        }
        guard isAgain || keyspace.databases[Int(call.database)].importVersion == 0 else {
            throw .importEnded
        }
        if isAgain { try keyspace.removeMarks(ifEmpty: call.database) }
        let marks = Int(Database.marks(of: call.database))
        if keyspace.hasImportReceipts, keyspace.databases[Int(call.database)].importVersion != 0 {
            keyspace.databases[marks].importVersion = keyspace.lastVersion
        }
        keyspace.databases[marks].markBytes = 0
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

    static func put(_ keyspace: inout Keyspace, _ call: Call) throws(ErrorReply) -> RESPValue {
        let (deadline, part) = (try call.importDeadline(3), try Part(call, itemsFrom: 6))
        guard let target = try importable(&keyspace, call) else { return .integer(0) }
        try part.store(in: target, of: &keyspace, until: keyspace.deadline(on: deadline))
        if keyspace.isRevival(call.key(1)) { throw .markedCopy }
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
        let state = try keyspace.importState(of: call.key(1)).state
        return [.absent, .copy, .dropped].contains(state) ? keyspace.entry(call.key(1)) : nil
    }

    // MARK: With receipts

    static func state(_ keyspace: Keyspace, _ call: Call) throws(ErrorReply) -> RESPValue {
        let (state, receipt) = try keyspace.importState(of: call.key(1))
        return .array([
            .status(state.rawValue), .integer(Int64(bitPattern: receipt?.deadline ?? .max)),
            .bulk(Array(receipt?.note ?? [])[...]),
        ])
    }

    static func copy(_ keyspace: inout Keyspace, _ call: Call) throws(ErrorReply) -> RESPValue {
        let part = try Part(call, itemsFrom: Part.copyItems)
        guard var next = try update(keyspace, call, deadlineAt: 3, stateAt: 6) else {
            return .integer(0)
        }
        try part.store(in: keyspace.entry(call.key(1)), of: &keyspace, until: next.deadline)
        // The mark is from the import's own deletion, and PHP has reused the id at the source.
        if call.expects(.dropped, at: 6), let record = keyspace.find(call.key(1)),
            keyspace.format(of: record, call.key(1))?.reusesIDs == true
        {
            keyspace.claim(call.key(1))
        }
        if keyspace.isRevival(call.key(1)) { throw .markedCopy }
        if next.receipt.state == .changed { next.receipt.state = .renewed }
        if part.isLast { keyspace.mark(call.key(1), with: next.receipt) }
        return .integer(1)
    }

    static func note(_ keyspace: inout Keyspace, _ call: Call) throws(ErrorReply) -> RESPValue {
        guard let next = try update(keyspace, call, deadlineAt: 2, stateAt: 3),
            let record = keyspace.find(call.key(1))
        else { return .integer(0) }
        if next.deadline != keyspace.records.deadline(record) {
            keyspace.change(next.deadline.map { .to(.at($0)) } ?? .clear, of: record)
        }
        keyspace.mark(call.key(1), with: next.receipt)
        return .integer(1)
    }

    static func drop(_ keyspace: inout Keyspace, _ call: Call) throws(ErrorReply) -> RESPValue {
        let (state, receipt) = try keyspace.importState(of: call.key(1))
        if let parts = keyspace.find(DatabaseKey(call[1], in: Database.stage(of: call.database))) {
            keyspace.remove(parts)
        }
        guard call.expects(state, at: 2), let record = keyspace.find(call.key(1)) else {
            return .integer(0)
        }
        keyspace.delete(record)
        if var receipt {
            receipt.state = .dropped
            // Another copy would have the source's deadline, and so undo a logout by EXPIRE.
            keyspace.mark(call.key(1), with: receipt.isShortened ? nil : receipt)
        }
        return .integer(1)
    }

    /// Returns a key's next receipt and deadline; `nil` if its state is not the expected one.
    private static func update(_ keyspace: Keyspace, _ call: Call, deadlineAt: Int, stateAt: Int)
        throws(ErrorReply) -> (receipt: ImportReceipt, deadline: MachineTime?)?
    {
        let (source, note) = (try call.importDeadline(deadlineAt), call[stateAt + 1])
        guard note.count <= ImportReceipt.noteBytesMax else { throw .syntax }
        let (state, old) = try keyspace.importState(of: call.key(1))
        guard call.expects(state, at: stateAt) else { return nil }
        var next = ImportReceipt(state: .copy, deadline: source, note: note)
        guard state != .copy, keyspace.find(call.key(1)) != nil else {
            return (next, keyspace.deadline(on: source))
        }
        // An earlier key may have been written here before this import.
        next.state = state == .renewed ? .renewed : .changed
        next.isShortened = old?.isShortened == true
        let here = keyspace.end(of: call.key(1))
        return (
            next,
            keyspace.deadline(on: old?.merged(here: here, source: source) ?? max(here, source))
        )
    }
}

/// A string, a list, or a part of a collection. Parts count from 0; the key appears with the last.
private struct Part {
    let isLast: Bool
    /// The position of the items in IMPORT.COPY, which alone takes lists.
    static let copyItems = 8

    private let isFirst: Bool
    private let kind: RecordKind
    private let call: Call
    private let start: Int

    init(_ call: Call, itemsFrom start: Int) throws(ErrorReply) {
        let (part, parts) = (try call.integer(4), try call.integer(5))
        let (isString, isHash) = (call.equals(2, "STRING"), call.equals(2, "HASH"))
        let isList = call.equals(2, "LIST") && parts == 1 && start == Self.copyItems
        guard part >= 0, part < parts,
            isString
                ? call.count == start + 1
                : isHash ? call.count.isMultiple(of: 2) : isList || call.equals(2, "SET")
        else { throw .syntax }
        kind = isString ? .string : isHash ? .hash : isList ? .list : .set
        (isFirst, isLast) = (part == 0, isString || part == parts - 1)
        (self.call, self.start) = (call, start)
    }

    func store(in target: Keyspace.Entry, of keyspace: inout Keyspace, until deadline: MachineTime?)
        throws(ErrorReply)
    {
        guard kind.isCollection else {
            let value =
                kind == .list ? try ListValue.encode(Array(call[start...]), for: call) : call[start]
            return keyspace.store(
                value,
                as: kind,
                in: target,
                deadline.map { .to(.at($0)) } ?? .clear
            )
        }
        var staged = keyspace.entry(DatabaseKey(call[1], in: Database.stage(of: call.database)))
        let positions = stride(from: start, to: call.count, by: kind == .hash ? 2 : 1)
        guard isFirst || staged.record != nil else {
            throw ErrorReply("ERR the first part is missing")
        }
        try keyspace.checkRoom(
            for: positions.map { call[$0] },
            in: try keyspace.collection(isFirst ? nil : staged.record, kind)
        )
        if isFirst, let old = staged.record.take() { keyspace.remove(old) }
        let owner = keyspace.open(staged, kind)
        for index in positions {
            keyspace.put(call[index], kind == .hash ? call[index + 1] : [], in: owner)
        }
        guard !isLast else { return keyspace.move(owner, to: target, deadline: deadline) }
        let end: ExpiryTime =
            keyspace.hasImportReceipts
            ? .after(KeyspaceLimits.importPartWindow)
            : .at(keyspace.databases[Int(call.database)].importEndsAt)
        keyspace.change(.to(end), of: owner)
    }
}

extension Call {
    fileprivate func importDeadline(_ position: Int) throws(ErrorReply) -> UInt64 {
        UInt64(exactly: try integer(position)) ?? .max
    }

    fileprivate func expects(_ state: ImportState, at position: Int) -> Bool {
        state != .own && self[position].elementsEqual(state.rawValue.utf8)
    }

    static func beginningImport(into database: UInt8) -> Call? { call("IMPORT.BEGIN", database) }

    package static func endingImport(into database: UInt8) -> Call? { call("IMPORT.END", database) }

    private static func call(_ name: String, _ database: UInt8) -> Call? {
        var call = Call([ArraySlice(name.utf8)])
        call?.database = database
        return call
    }
}

extension ErrorReply {
    fileprivate static let markedCopy = ErrorReply(
        "ERR a session key that was deleted here; it stays deleted for as long as its mark lasts"
    )
    fileprivate static let importAfterRestore = ErrorReply(
        "ERR this cluster is from a backup, and a source whose import has ended, here or in its "
            + "predecessor, would bring deleted sessions back; nothing was done. For a source that "
            + "was never imported, add --again"
    )
    package static let importEnded = ErrorReply(
        "ERR the import into this database has ended, and another one could bring "
            + "deleted keys back; "
            + "'holdfast import --again' accepts that"
    )
}

// Keeps the marks by which an import knows what clients have done to each key (`Imports`).

import HoldfastWire

extension Keyspace {
    package func isImporting(_ database: UInt8) -> Bool {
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

    /// Marks the `earlier` keys of a write, and its copies from before level 4. With their new
    /// version they would count as `own`, which hides a logout at the source.
    mutating func markEarlier(of call: Call) {
        guard databases[Int(Database.marks(of: call.database))].importVersion != 0,
            !call.command.flags.contains(.imports)
        else { return }
        for key in call.keys where !records.isFull {
            guard case (let state, nil)? = try? importState(of: key),
                state == .earlier || state == .copy
            else { continue }
            mark(key, with: ImportReceipt(state: .earlier, deadline: 0, note: []))
        }
    }

    /// Returns the date of a key's deadline in milliseconds; `max` for none.
    func end(of key: DatabaseKey?) -> UInt64 {
        key.flatMap(find).flatMap(records.deadline).map(dateOffset.date)?.millisecondsSince1970
            ?? .max
    }

    /// The inverse of `end`.
    func deadline(on date: UInt64) -> MachineTime? {
        date == .max ? nil : dateOffset.time(of: MachineTime(millisecondsSince1970: date))
    }

    /// `oldEnd` is the `end` of the first key before the call.
    mutating func markWritten(by call: Call, oldEnd: UInt64) {
        guard !call.command.flags.contains(.imports) else { return }
        let isRenewal = call.command.flags.contains(.renews)
        for key in call.keys where !records.isFull {
            // The session may be one that the next run copies. `markIfLogout` has the exception.
            if isRenewal, hasImportReceipts, find(key) == nil { continue }
            let mark = entry(DatabaseKey(key.name, in: Database.marks(of: key.database)))
            let old = ImportReceipt(value(of: mark.record))
            var new = old?.written(isRenewal: isRenewal)
            if isRenewal { new?.moveEnd(from: oldEnd, to: end(of: key)) }
            if mark.record == nil || new != old { self.mark(key, with: new) }
        }
    }

    /// Marks a key that is absent after a change of its expiry that would end a session.
    mutating func markIfLogout(_ key: DatabaseKey, _ expiry: ExpiryChange) {
        guard hasImportReceipts, isImporting(key.database), !records.isFull, find(key) == nil,
            let end = deadline(after: expiry, of: nil),
            end < time.advanced(by: KeyspaceLimits.logoutTimeout)
        else { return }
        mark(key, with: nil)
    }

    /// Lets the keys that were written during an import without receipts count as `earlier`.
    mutating func beginReceipts() {
        for database in 0..<UInt8(Database.selectable) where isImporting(database) {
            guard lastVersion > databases[Int(database)].importVersion else { continue }
            databases[Int(Database.marks(of: database))].importVersion = lastVersion
        }
    }

    mutating func mark(_ key: DatabaseKey, with receipt: ImportReceipt?) {
        let mark = entry(DatabaseKey(key.name, in: Database.marks(of: key.database)))
        store(receipt?.bytes ?? [], in: mark, .to(.at(databases[Int(key.database)].importEndsAt)))
        guard mark.record == nil else { return }
        countIfMark(mark.key)
    }

    func importState(of key: DatabaseKey) throws(ErrorReply) -> (
        state: ImportState, receipt: ImportReceipt?
    ) {
        guard isImporting(key.database) else { throw .importEnded }
        let marks = Database.marks(of: key.database)
        let (mark, record) = (find(DatabaseKey(key.name, in: marks)), find(key))
        if let receipt = ImportReceipt(value(of: mark)) {
            switch (receipt.state, record) {
            case (.copy, nil): return (.absent, receipt)
            // It has expired here, but the source may have a later deadline.
            case (.renewed, nil) where !receipt.isShortened: return (.absent, receipt)
            case (.dropped, nil): return (.dropped, receipt)
            case (_, nil): return (.own, nil)
            // IMPORT.PUT has stored the key again.
            case (.dropped, _): return (.copy, nil)
            default: return (receipt.state, receipt)
            }
        }
        guard let record else { return (mark == nil ? .absent : .own, nil) }
        let version = ValueLayout.version(of: records.payload(record))
        let begin = databases[Int(key.database)].importVersion
        let lastEarlier = databases[Int(marks)].importVersion
        guard version > begin else { return (lastEarlier == begin ? .earlier : .own, nil) }
        return (mark == nil ? .copy : version <= lastEarlier ? .earlier : .own, nil)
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

    /// The commands after which an import cannot undo the logouts that a backup lacks. The import
    /// of session keys may even have begun after the backup.
    package var importEndsAfterRestore: [Call] {
        Set(marks.map(\.database) + sessionKeys.rules.map(\.rule.database)).sorted().flatMap {
            [Call.beginningImport(into: $0), Call.endingImport(into: $0)].compactMap(\.self)
        }
    }

    mutating func endImport(_ database: UInt8) {
        guard isImporting(database) else { return }
        databases[Int(database)].importEndsAt = .zero
        flush(Database.marks(of: database))
        flush(Database.stage(of: database))
    }
}

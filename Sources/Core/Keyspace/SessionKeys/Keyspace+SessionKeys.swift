// Keeps deleted session keys deleted. A command runs as in Redis, and so gets its usual reply. Then
// `endCommand` removes the keys that it has brought back, and marks those that it has deleted.
//
// The hooks here run only when a key appears or disappears, so a save costs nothing more.

package import Bytes
package import HoldfastWire

extension Keyspace {
    package mutating func apply(_ change: SessionKeyChange) -> RESPValue {
        let before = sessionKeys.rules.map(\.rule)
        defer { for rule in before { noteGap(ifChanged: rule) } }
        switch change {
        case .remove(let rule): return .integer(sessionKeys.remove(rule) ? 1 : 0)
        case .add(let rule, let seed):
            let flushed = databases[Int(rule.database)].flushedVersion
            do {
                try sessionKeys.add(
                    rule,
                    in: .init(database: rule.database, seed: seed, flushedVersion: flushed)
                )
            } catch {
                return RESPValue(error)
            }
            continueCounting()
            return .ok
        }
    }

    // MARK: Hooks

    /// Counts a key that enters or leaves its index. Returns the number of its rule.
    @discardableResult
    mutating func count(_ record: RecordID, _ key: DatabaseKey, by amount: Int) -> Int? {
        guard let rule = sessionKeys.rule(of: key) else { return nil }
        if record < sessionKeys.rules[rule].nextCounted {
            sessionKeys.rules[rule].keyCount += amount
        }
        return rule
    }

    mutating func noteCreation(of record: RecordID, _ entry: Entry) {
        guard let scope = sessionKeys.scope(of: entry.key.database) else { return }
        let flushed = sessionKeys.scopes[scope].flushed.candidates(for: entry.hash)
        if let namesake = self.record(named: entry.key.name, hash: entry.hash, among: flushed) {
            discardFlushed(namesake)
        }
        guard let rule = count(record, entry.key, by: 1) else { return }
        note(sessionKeys.rules[rule].handle(of: entry.key.name), of: rule, is: record)
    }

    mutating func noteRemoval(of record: RecordID, _ key: DatabaseKey) {
        guard let rule = count(record, key, by: -1) else { return }
        let handle = sessionKeys.rules[rule].handle(of: key.name)
        guard isExpired(record), journal.position(of: handle) == nil else {
            return note(handle, of: rule, is: nil)
        }
        journal.report(.expired, handle, in: key.database)
    }

    private mutating func note(_ handle: SessionHandle, of rule: Int, is record: RecordID?) {
        records.steps &+= Steps.sessionKey
        if journal.changes.isEmpty { journal.publicationCount = publications?.count ?? 0 }
        journal.note(handle, of: rule, is: record)
    }

    /// Lets a key stay that was just created by a write with NX. Locks are taken that way.
    mutating func claim(_ key: DatabaseKey) {
        if let position = changePosition(of: key) { journal.changes[position].isClaimed = true }
    }

    /// Whether `endCommand` will remove a key that was just created.
    func isRevival(_ key: DatabaseKey) -> Bool {
        changePosition(of: key).map { isRevival(journal.changes[$0]) } ?? false
    }

    private func isRevival(_ change: KeyJournal.Change) -> Bool {
        let active = sessionKeys.rules[change.rule]
        guard change.isCreation, !change.isClaimed,
            let mark = active.marks.position(of: change.handle.high)
        else { return false }
        return active.end(ofMarkAt: mark) > time
    }

    mutating func noteRename(of old: DatabaseKey, to new: DatabaseKey) {
        guard let position = changePosition(of: old) else { return }
        journal.changes[position].successor = changePosition(of: new)
    }

    private func changePosition(of key: DatabaseKey) -> Int? {
        sessionKeys.rule(of: key).flatMap {
            journal.position(of: sessionKeys.rules[$0].handle(of: key.name))
        }
    }

    // MARK: The end of a command

    package var hasSessionKeyChanges: Bool { !journal.isEmpty }

    /// Must follow each command, transaction or script that `hasSessionKeyChanges`.
    package mutating func endCommand() -> [SessionKeyEvent] {
        defer { journal = KeyJournal() }
        undoRevivals()
        var isSuccessor = [Bool](repeatElement(false, count: journal.changes.count))
        for change in journal.changes where change.didExist && change.record == nil {
            guard let next = change.successor, journal.changes[next].isCreation, !isSuccessor[next]
            else {
                leaveMark(change.handle, of: change.rule, .deleted)
                if hasRuleCounts { sessionKeys.rules[change.rule].logoutCount &+= 1 }
                continue
            }
            isSuccessor[next] = true
            leaveMark(change.handle, of: change.rule, .renamed(to: journal.changes[next].handle))
        }
        for (change, isRenamed) in zip(journal.changes, isSuccessor)
        where change.isCreation && !isRenamed {
            if hasRuleCounts { sessionKeys.rules[change.rule].loginCount &+= 1 }
            journal.report(
                .created,
                change.handle,
                in: sessionKeys.rules[change.rule].rule.database
            )
        }
        return journal.events
    }

    private mutating func undoRevivals() {
        var names: Set<DatabaseKey> = []
        for change in journal.changes where !change.didExist {
            guard let record = change.record,
                let mark = sessionKeys.rules[change.rule].marks.position(of: change.handle.high)
            else { continue }
            guard isRevival(change) else {
                sessionKeys.rules[change.rule].marks.cancel(at: mark)
                continue
            }
            if publications != nil { names.insert(DatabaseKey(name(of: record))) }
            remove(record)
            sessionKeys.preventedCount &+= 1
            sessionKeys.rules[change.rule].preventedCount &+= 1
            journal.report(
                .prevented,
                change.handle,
                in: sessionKeys.rules[change.rule].rule.database
            )
        }
        guard !names.isEmpty, let own = publications?[journal.publicationCount...] else { return }
        let kept = own.filter { !$0.isKeyEvent || !names.contains(DatabaseKey($0.message)) }
        publications?.replaceSubrange(journal.publicationCount..., with: kept)
    }

    private mutating func leaveMark(
        _ handle: SessionHandle,
        of rule: Int,
        _ kind: SessionKeyEvent.Kind
    ) {
        sessionKeys.rules[rule].marks.append(.init(hash: handle.high, time: time))
        journal.report(kind, handle, in: sessionKeys.rules[rule].rule.database)
    }

    private mutating func noteGap(ifChanged old: SessionKeyRule) {
        let new = sessionKeys.rules.first { $0.rule.overlaps(old) }
        guard new?.rule.exemptSuffix != old.exemptSuffix,
            let scope = sessionKeys.scope(of: old.database)
        else { return }
        let handle = sessionKeys.scopes[scope].nextGap
        sessionKeys.scopes[scope].gapCount &+= 1
        guard databases[Int(old.database)].index.count > 0 else { return }
        journal.report(.uncovered, handle, in: old.database)
    }

    /// The handle of the event that says that keys of a database have lost their rule.
    package func nextGap(in database: UInt8) -> SessionHandle? {
        sessionKeys.scope(of: database).map { sessionKeys.scopes[$0].nextGap }
    }

    // MARK: Flushes

    /// Takes over the index that a flush is about to drop.
    mutating func noteFlush(of database: UInt8) {
        guard let scope = sessionKeys.scope(of: database) else { return }
        let handle = sessionKeys.scopes[scope].nextFlush
        sessionKeys.scopes[scope].flushCount &+= 1
        guard databases[Int(database)].index.count > 0 else { return }
        journal.report(.flushed, handle, in: database)
        sessionKeys.scopes[scope].flushed.add(databases[Int(database)].index)
        for rule in sessionKeys.rules.indices
        where sessionKeys.rules[rule].rule.database == database {
            sessionKeys.rules[rule].keyCount = 0
        }
    }

    mutating func restoreFlushed(_ record: RecordID) {
        let key = key(of: record)
        guard let scope = sessionKeys.scope(of: key.database),
            ValueLayout.version(of: records.payload(record))
                > sessionKeys.scopes[scope].flushedVersion
        else { return }
        sessionKeys.scopes[scope].flushed.insert(record, hash: hash(key.name))
    }

    /// Frees a flushed key. Only now does a session key get its mark.
    mutating func discardFlushed(_ record: RecordID) {
        let key = key(of: record)
        if let scope = sessionKeys.scope(of: key.database),
            sessionKeys.scopes[scope].flushed.remove(record, hash: hash(key.name)),
            let rule = sessionKeys.rule(of: key)
        {
            records.steps &+= Steps.sessionKey
            leaveMark(sessionKeys.rules[rule].handle(of: key.name), of: rule, .swept)
        }
        discard(record)
    }

    /// The rules, with the marks that the sweep of flushed keys has yet to leave.
    package var sweptSessionKeys: SessionKeys {
        var copy = self
        while copy.isFlushing, !sessionKeys.rules.isEmpty { copy.continueFlush() }
        return copy.sessionKeys
    }

    // MARK: Sweeps

    /// Does one entry's share of removing old marks, and of counting the keys of a new rule.
    package mutating func sweepSessionKeys() {
        sessionKeys.removeMarks(endedAt: time)
        continueCounting()
    }

    private mutating func continueCounting() {
        guard let rule = sessionKeys.rules.firstIndex(where: { $0.nextCounted != .max }) else {
            return
        }
        let start = min(Int(sessionKeys.rules[rule].nextCounted), records.slots)
        let end = min(start + KeyspaceLimits.flushStepsPerEntry, records.slots)
        let count = keyCount(of: sessionKeys.rules[rule].rule, in: start..<end)
        sessionKeys.rules[rule].keyCount += count
        sessionKeys.rules[rule].nextCounted = end == records.slots ? .max : RecordID(end)
    }

    func keyCount(of rule: SessionKeyRule, in slots: Range<Int>) -> Int {
        slots.count { listedKey(RecordID($0)).map(rule.covers) == true }
    }

    /// Returns the key of a record that is in a database of clients.
    private func listedKey(_ record: RecordID) -> DatabaseKey? {
        guard !records.isFree(record), records.kind(record).isKey, !isFlushed(record) else {
            return nil
        }
        let key = key(of: record)
        return key.database < Database.selectable ? key : nil
    }

    /// Returns the live key of a record, and if a rule covers it, the handles of the events that
    /// would end it.
    package func liveKey(_ record: RecordID) -> (key: DatabaseKey, handles: [SessionHandle])? {
        guard let key = listedKey(record), !isExpired(record) else { return nil }
        guard let rule = sessionKeys.rule(of: key), let scope = sessionKeys.scope(of: key.database)
        else { return (key, []) }
        return (
            key,
            [sessionKeys.rules[rule].handle(of: key.name), sessionKeys.scopes[scope].nextFlush]
        )
    }
}

extension KeyJournal.Change {
    fileprivate var isCreation: Bool { !didExist && record != nil }
}

// Keeps deleted session keys deleted. A command runs as in Redis, and so gets its usual reply. Then
// `endCommand` removes the keys that it has brought back, and marks those that it has deleted.
//
// PHP gives the id of an ended session to the browser's next one. Such a key exists beside its
// mark, and takes only the saves of clients that have seen that mark (`Call.seenMark`).

import Bytes
import HoldfastWire

extension Keyspace {
    // MARK: Hooks

    mutating func noteCreation(of record: RecordID, _ entry: Entry) {
        discardFlushed(namedLike: entry)
        let key = entry.key
        if let rule = count(record, key, by: 1) {
            note(sessionKeys.rules[rule].handle(of: key.name), of: rule, is: record)
        } else if sessionKeys.has(.owners, in: key.database),
            let rule = sessionKeys.builtInRule(in: key.database)
        {
            // The key may have had an owner when it was deleted.
            let handle = sessionKeys.rules[rule].handle(of: key.name)
            if markTime(of: handle, in: key.database) != nil { note(handle, of: rule, is: record) }
        }
    }

    mutating func noteRemoval(of record: RecordID, _ key: DatabaseKey) {
        guard let rule = count(record, key, by: -1) else {
            // It was no session, unless this command has changed its value or undoes it.
            if let position = changePosition(of: key) { journal.changes[position].record = nil }
            return
        }
        let handle = sessionKeys.rules[rule].handle(of: key.name)
        guard isExpired(record), journal.position(of: handle) == nil else {
            note(handle, of: rule, is: nil)
            if let position = journal.position(of: handle) {
                journal.changes[position].removedBytes = memoryBytes(of: record)
            }
            return
        }
        // A late save would bring the key back without its owners.
        guard ownerRecords(of: handle).isEmpty else { return leaveMark(handle, of: rule, .expired) }
        journal.report(.expired, handle, in: key.database)
    }

    mutating func note(_ handle: SessionHandle, of rule: Int, is record: RecordID?) {
        records.steps &+= Steps.sessionKey
        if journal.changes.isEmpty { journal.publicationCount = publications?.count ?? 0 }
        journal.note(handle, of: rule, is: record)
    }

    /// Lets a key stay that was just created by a write with NX. Locks are taken that way. A key
    /// that only an owner had made a session is no lock, and this may be its first save.
    mutating func claim(_ key: DatabaseKey) {
        guard let position = changePosition(of: key) else { return }
        if let record = journal.changes[position].record,
            rule(of: key, format(of: record, key)) == nil
        {
            return
        }
        journal.changes[position].isClaimed = true
    }

    /// Whether `endCommand` will remove a key that was just created.
    func isRevival(_ key: DatabaseKey) -> Bool {
        changePosition(of: key).map { isRevival(journal.changes[$0]) } ?? false
    }

    private func isRevival(_ change: KeyJournal.Change) -> Bool {
        change.isCreation && !change.isClaimed && !change.isReused
            && markTime(of: change.handle, in: database(of: change)) != nil
    }

    private func database(of change: KeyJournal.Change) -> UInt8 {
        sessionKeys.rules[change.rule].rule.database
    }

    /// Returns when a key got its mark; `nil` if it has none, or that has ended.
    private func markTime(of handle: SessionHandle, in database: UInt8) -> MachineTime? {
        guard let (rule, position) = sessionKeys.mark(of: handle, in: database),
            sessionKeys.rules[rule].end(ofMarkAt: position) > time
        else { return nil }
        return sessionKeys.rules[rule].marks[position].leftAt
    }

    // MARK: Reused ids

    /// Returns the mark that a reader of this key sees, if its saves may need that.
    package func reusableMark(named name: UnsafeRawBufferPointer, in database: UInt8)
        -> MachineTime?
    {
        guard sessionKeys.has(.reusedIDs, in: database), SessionFormat.endsInID(name),
            let rule = sessionKeys.builtInRule(in: database)
        else { return nil }
        return markTime(of: sessionKeys.rules[rule].handle(of: ArraySlice(name)), in: database)
    }

    /// Stores a client's string, unless it is a late save that would replace a newer session.
    mutating func save(_ set: SetValue, in entry: Entry) {
        let key = entry.key
        guard let mark = key.name.withUnsafeBytes({ reusableMark(named: $0, in: key.database) }),
            SessionFormat.of(key.name, set.value)?.reusesIDs == true,
            let rule = rule(of: key, .of(key.name, set.value))
                ?? sessionKeys.builtInRule(in: key.database)
        else { return store(set.value, in: entry, set.expiry) }
        let handle = sessionKeys.rules[rule].handle(of: key.name)
        let isOlder = journal.position(of: handle).map { journal.changes[$0].didExist } ?? true
        if set.seenMark != mark, entry.record != nil, isOlder {
            return notePrevented(handle, of: rule)
        }
        store(set.value, in: entry, set.expiry)
        if set.seenMark == mark, let position = journal.position(of: handle) {
            journal.changes[position].isReused = true
        }
    }

    // MARK: Renames

    mutating func noteRename(of old: DatabaseKey, to new: DatabaseKey) {
        guard let position = changePosition(of: old) else { return }
        journal.changes[position].successor = changePosition(of: new)
    }

    private func changePosition(of key: DatabaseKey) -> Int? {
        guard !journal.changes.isEmpty else { return nil }
        // All rules of a database have the same handles.
        return sessionKeys.rules.first { $0.rule.database == key.database }.flatMap {
            journal.position(of: $0.handle(of: key.name))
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
                if recognizesSessions {
                    sessionKeys.rules[change.rule].lastLogout = (UInt64(change.removedBytes), time)
                }
                continue
            }
            isSuccessor[next] = true
            leaveMark(change.handle, of: change.rule, .renamed(to: journal.changes[next].handle))
        }
        for (change, isRenamed) in zip(journal.changes, isSuccessor) {
            guard let record = change.record else { continue }
            for owner in ownerRecords(of: change.handle) { records.setDeadline(owner, nil) }
            guard change.isCreation, !isRenamed else { continue }
            let bytes = memoryBytes(of: record)
            if hasRuleCounts { sessionKeys.rules[change.rule].countLogin(bytes: bytes, at: time) }
            journal.report(.created, change.handle, in: database(of: change))
        }
        return journal.events
    }

    private mutating func undoRevivals() {
        var names: Set<DatabaseKey> = []
        for change in journal.changes where !change.didExist && !change.isReused {
            guard let record = change.record else { continue }
            guard isRevival(change) else {
                sessionKeys.removeMark(of: change.handle, in: database(of: change))
                continue
            }
            if publications != nil { names.insert(DatabaseKey(name(of: record))) }
            remove(record)
            notePrevented(change.handle, of: change.rule)
        }
        guard !names.isEmpty, let own = publications?[journal.publicationCount...] else { return }
        let kept = own.filter { !$0.isKeyEvent || !names.contains(DatabaseKey($0.message)) }
        publications?.replaceSubrange(journal.publicationCount..., with: kept)
    }

    private mutating func notePrevented(_ handle: SessionHandle, of rule: Int) {
        sessionKeys.preventedCount &+= 1
        sessionKeys.rules[rule].preventedCount &+= 1
        journal.report(.prevented, handle, in: sessionKeys.rules[rule].rule.database)
    }

    /// Marks a key that has ended, and takes its owners from it.
    mutating func leaveMark(_ handle: SessionHandle, of rule: Int, _ kind: SessionKeyEvent.Kind) {
        let database = sessionKeys.rules[rule].rule.database
        // A client that has seen the earlier mark must not take this one for it.
        let next = markTime(of: handle, in: database)?.advanced(by: Milliseconds(1))
        let leftAt = recognizesSessions ? max(time, next ?? time) : time
        sessionKeys.removeMark(of: handle, in: database)
        sessionKeys.rules[rule].marks.append(.init(hash: handle.high, time: leftAt))
        var owners = owners(of: handle)
        for record in ownerRecords(of: handle) { remove(attachment: record) }
        if case .renamed(let successor) = kind { owners = self.owners(of: successor) }
        journal.report(kind, handle, in: database, owners: owners)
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

    mutating func discardFlushed(namedLike entry: Entry) {
        guard let scope = sessionKeys.scope(of: entry.key.database) else { return }
        let flushed = sessionKeys.scopes[scope].flushed.candidates(for: entry.hash)
        if let namesake = record(named: entry.key.name, hash: entry.hash, among: flushed) {
            discardFlushed(namesake)
        }
    }

    /// Lets an import bring back the keys of its rehearsal, which a flush has ended.
    mutating func removeMarks(ifEmpty database: UInt8) throws(ErrorReply) {
        guard recognizesSessions, keyCounts[Int(database)] == 0,
            let scope = sessionKeys.scope(of: database)
        else { return }
        guard sessionKeys.scopes[scope].flushed.isEmpty else {
            throw .notDone("ERR the database is still being flushed", advice: ". Repeat this soon")
        }
        for rule in sessionKeys.rules.indices
        where sessionKeys.rules[rule].rule.database == database {
            sessionKeys.rules[rule].marks = MarkQueue()
        }
    }

    /// Frees a flushed key. Only now does a session key get its mark.
    mutating func discardFlushed(_ record: RecordID) {
        let key = key(of: record)
        if let scope = sessionKeys.scope(of: key.database),
            sessionKeys.scopes[scope].flushed.remove(record, hash: hash(key.name)),
            let rule = rule(of: key, format(of: record, key))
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
}

extension KeyJournal.Change {
    fileprivate var isCreation: Bool { !didExist && record != nil }
}

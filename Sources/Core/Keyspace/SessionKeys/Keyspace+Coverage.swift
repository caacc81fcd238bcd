// Decides which keys are sessions, and keeps their count. The first row that fits applies:
//
//     the key                                      its rule
//     has the prefix of a rule                     that one, unless it exempts its keys
//     has an owner                                 the database's built-in one
//     has a `SessionFormat`, and is not exempt     the same
//
// A database gets its built-in rule with its first such key, so the others pay nothing for it.

package import Bytes
package import HoldfastWire

extension Keyspace {
    package mutating func apply(_ change: SessionKeyChange) -> RESPValue {
        let before = sessionKeys.rules.map(\.rule)
        defer { for rule in before { noteGap(ifChanged: rule) } }
        switch change {
        case .remove(let rule):
            recountBuiltInRule(in: rule.database)
            return .integer(sessionKeys.remove(rule) ? 1 : 0)
        case .add(let rule, let seed):
            do {
                try sessionKeys.add(rule, in: newScope(for: rule.database, seed: seed))
            } catch {
                return RESPValue(error)
            }
            if rule.remember == .zero, !before.contains(rule) { noteGap(in: rule.database) }
            recountBuiltInRule(in: rule.database)
            continueCounting()
            return .ok
        }
    }

    private func newScope(for database: UInt8, seed: HashSeed) -> SessionKeys.Scope {
        .init(
            database: database,
            seed: seed,
            flushedVersion: databases[Int(database)].flushedVersion
        )
    }

    // MARK: Built-in rules

    /// Lets the existing keys be recognized, and gives rules the new default time. Gitea reuses
    /// ids on any connection, so a longer mark would lock a browser out.
    mutating func beginRecognizing() {
        for (number, active) in sessionKeys.rules.enumerated()
        where active.rule.remember == .seconds(300) && active.rule.prefix != Array("gitea:".utf8) {
            sessionKeys.rules[number].rule.remember = SessionKeyRule.rememberDefault
        }
        for database in 0..<UInt8(Database.selectable) where keyCounts[Int(database)] > 0 {
            sessionKeys.recount(requireBuiltInRule(in: database))
        }
    }

    @discardableResult
    mutating func requireBuiltInRule(in database: UInt8, with uses: SessionKeys.Uses = []) -> Int {
        var number = sessionKeys.builtInRule(in: database)
        if number == nil {
            var rule = SessionKeyRule(prefix: SessionKeyRule.builtInPrefix)
            rule.database = database
            // The group's seed is no secret, but the names in its records are.
            let secret = HashSeed(low: seed.low ^ records.digestSum, high: seed.high ^ lastVersion)
            number = sessionKeys.rules.count
            sessionKeys.append(rule, in: newScope(for: database, seed: secret))
            sessionKeys.rules[sessionKeys.rules.count - 1].nextCounted = .max
        }
        if let scope = sessionKeys.scope(of: database) {
            sessionKeys.scopes[scope].uses.formUnion(uses)
        }
        return number ?? 0
    }

    private mutating func recountBuiltInRule(in database: UInt8) {
        if let rule = sessionKeys.builtInRule(in: database) { sessionKeys.recount(rule) }
    }

    // MARK: The rule of a key

    func format(of record: RecordID, _ key: DatabaseKey) -> SessionFormat? {
        guard recognizesSessions, key.database < Database.selectable,
            key.name.withUnsafeBytes(SessionFormat.endsInID)
        else { return nil }
        return .of(key.name, records.kind(record).isString ? value(of: record) ?? [] : [])
    }

    func rule(of key: DatabaseKey, _ format: SessionFormat?) -> Int? {
        let named = sessionKeys.rule(of: key)
        if let named, sessionKeys.rules[named].rule.remember > .zero { return named }
        let isRecognized = named == nil && format?.isCertain == true
        guard isRecognized || attachmentCount > 0,
            let rule = sessionKeys.builtInRule(in: key.database),
            isRecognized || !ownerRecords(of: sessionKeys.rules[rule].handle(of: key.name)).isEmpty
        else { return nil }
        return rule
    }

    /// Returns the live key of a record, and if it is a session, the handles of the events that
    /// would end it.
    package func liveKey(_ record: RecordID) -> (key: DatabaseKey, handles: [SessionHandle])? {
        guard let key = listedKey(record), !isExpired(record) else { return nil }
        guard let rule = rule(of: key, format(of: record, key)),
            let scope = sessionKeys.scope(of: key.database)
        else { return (key, []) }
        return (
            key,
            [sessionKeys.rules[rule].handle(of: key.name), sessionKeys.scopes[scope].nextFlush]
        )
    }

    /// Returns the key of a record that is in a database of clients.
    private func listedKey(_ record: RecordID) -> DatabaseKey? {
        guard !records.isFree(record), records.kind(record).isKey, !isFlushed(record) else {
            return nil
        }
        let key = key(of: record)
        return key.database < Database.selectable ? key : nil
    }

    // MARK: Counts

    /// Counts a key that enters or leaves its index, or has another value or owner. Returns the
    /// number of its rule.
    @discardableResult
    mutating func count(_ record: RecordID, _ key: DatabaseKey, by amount: Int) -> Int? {
        let format = format(of: record, key)
        if let format {
            requireBuiltInRule(in: key.database, with: format.reusesIDs ? .reusedIDs : [])
        }
        guard let rule = rule(of: key, format) else { return nil }
        if record < sessionKeys.rules[rule].nextCounted {
            sessionKeys.rules[rule].keyCount += amount
        }
        return rule
    }

    mutating func continueCounting() {
        guard let rule = sessionKeys.rules.firstIndex(where: { $0.nextCounted != .max }) else {
            return
        }
        let start = min(Int(sessionKeys.rules[rule].nextCounted), records.slots)
        let end = min(start + KeyspaceLimits.flushStepsPerEntry, records.slots)
        let count = RecordID(start)..<RecordID(end)
        sessionKeys.rules[rule].keyCount += count.count { self.rule(ofListed: $0) == rule }
        sessionKeys.rules[rule].nextCounted = end == records.slots ? .max : RecordID(end)
    }

    /// Returns the `keyCount` of each rule, from all records.
    func recountedSessionKeys() -> [Int] {
        var counts = sessionKeys.rules.map { _ in 0 }
        for record in 0..<RecordID(counts.isEmpty ? 0 : records.slots) {
            guard let rule = rule(ofListed: record) else { continue }
            if record < sessionKeys.rules[rule].nextCounted { counts[rule] += 1 }
        }
        return counts
    }

    /// Visits all records. `keyCount` is incomplete for some entries after a change of the rules.
    package func countSessionKeys() -> Int {
        (0..<RecordID(records.slots)).count { rule(ofListed: $0) != nil }
    }

    private func rule(ofListed record: RecordID) -> Int? {
        listedKey(record).flatMap { rule(of: $0, format(of: record, $0)) }
    }

    // MARK: Gaps

    private mutating func noteGap(ifChanged old: SessionKeyRule) {
        let new = sessionKeys.rules.first { $0.rule.overlaps(old) }
        if new?.rule.exemptSuffix != old.exemptSuffix { noteGap(in: old.database) }
    }

    private mutating func noteGap(in database: UInt8) {
        guard let scope = sessionKeys.scope(of: database) else { return }
        let handle = sessionKeys.scopes[scope].nextGap
        sessionKeys.scopes[scope].gapCount &+= 1
        guard databases[Int(database)].index.count > 0 else { return }
        journal.report(.uncovered, handle, in: database)
    }

    /// The handle of the event that says that keys of a database have lost their rule.
    package func nextGap(in database: UInt8) -> SessionHandle? {
        sessionKeys.scope(of: database).map { sessionKeys.scopes[$0].nextGap }
    }
}

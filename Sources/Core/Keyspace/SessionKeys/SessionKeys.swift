// The rules of a group with their marks (docs/decisions/0034-session-keys.md).
//
// It must never keep or report a key's name: that is the secret id of a session.

import Bytes
import HoldfastWire

package struct SessionKeys: Sendable {
    /// A database that has, or has had, a rule.
    struct Scope: Sendable {
        let database: UInt8
        /// The secret by which names are hashed. It outlives the rules, so that a backup still
        /// knows the handles in later events.
        let seed: HashSeed
        /// Keys of this version or below were flushed before the first rule.
        let flushedVersion: UInt64
        var flushCount: UInt64 = 0
        /// How often keys may have lost their rule. Their logouts then have no events.
        var gapCount: UInt64 = 0
        var flushed = FlushedKeys()
        var uses = Uses()

        /// The handle of the next flush's event, by which a backup knows a later flush.
        var nextFlush: SessionHandle {
            SessionHandle(high: SipHash.hash([], seed: seed), low: flushCount)
        }

        /// The same for the next gap. No key has this name, because no prefix has a star.
        var nextGap: SessionHandle {
            SessionHandle(high: SipHash.hash([UInt8(ascii: "*")], seed: seed), low: gapCount)
        }
    }

    /// What a database has ever had. Without it, some lookups of marks are not needed.
    struct Uses: OptionSet, Sendable {
        let rawValue: UInt8

        /// Any name may have a mark.
        static var owners: Uses { Uses(rawValue: 1) }
        /// A key that exists may have one.
        static var reusedIDs: Uses { Uses(rawValue: 2) }
    }

    package struct ActiveRule: Sendable {
        package internal(set) var rule: SessionKeyRule
        let seed: HashSeed
        var marks = MarkQueue()
        /// The number of its keys among the records below `nextCounted`.
        package internal(set) var keyCount = 0
        /// A sweep counts the keys that are older than the rule; `max` once it has ended.
        var nextCounted: RecordID = 0
        package internal(set) var preventedCount: UInt64 = 0
        /// The keys that clients have created and deleted, from cluster level 5 on.
        package internal(set) var loginCount: UInt64 = 0
        package internal(set) var logoutCount: UInt64 = 0
        /// The size of the key of the latest logout, and its time, until the next login.
        var lastLogout = (bytes: UInt64(0), time: MachineTime.zero)

        package var markCount: Int { marks.liveCount }

        /// A mark keeps `high`. That has the key's slot, so that a split can divide the marks, but
        /// in a form that only the seed reveals.
        func handle(of name: ArraySlice<UInt8>) -> SessionHandle {
            let hash = SipHash.hash(name, seed: seed) >> Self.slotBits
            return SessionHandle(
                high: hash | UInt64(HashSlot.of(name) ^ pad(for: hash)) << (64 - Self.slotBits),
                low: SipHash.hash(name, seed: HashSeed(low: seed.low, high: ~seed.high))
            )
        }

        private static let slotBits: UInt64 = 14

        private func pad(for hash: UInt64) -> UInt16 {
            let word = SipHash.hash(SessionHandle(high: hash << Self.slotBits, low: 0), seed: seed)
            return UInt16(word >> (64 - Self.slotBits))
        }

        fileprivate func marks(in slots: ClosedRange<UInt16>) -> MarkQueue {
            var kept = MarkQueue()
            for mark in (0..<marks.count).lazy.map({ marks[$0] }) where mark.leftAt != nil {
                let slot = UInt16(mark.hash >> (64 - Self.slotBits)) ^ pad(for: mark.hash)
                if slots.contains(slot) { kept.append(mark) }
            }
            return kept
        }

        /// A login that replaces the id deletes a key, and at once creates a larger one. That
        /// deletion must not pass for a logout, or a site whose logouts delete nothing looks safe.
        mutating func countLogin(bytes: Int, at time: MachineTime) {
            loginCount &+= 1
            if 1..<max(1, UInt64(bytes)) ~= lastLogout.bytes,
                time.duration(since: lastLogout.time) <= .seconds(1)
            {
                logoutCount &-= 1
            }
            lastLogout = (0, .zero)
        }

        func end(ofMarkAt position: Int) -> MachineTime {
            marks[position].leftAt?.advanced(by: rule.remember) ?? .zero
        }
    }

    var scopes: [Scope] = []
    package internal(set) var rules: [ActiveRule] = []
    /// The writes that would have brought a key back.
    package internal(set) var preventedCount: UInt64 = 0
    /// The marks that a `Trim` has removed early, below cluster level 7.
    var evictedCount: UInt64 = 0

    /// Each entry removes so many old marks: about 1 ms.
    private static let marksPerStep = 16_384

    package var keyCount: Int { rules.reduce(0) { $0 + $1.keyCount } }
    package var markCount: Int { rules.reduce(0) { $0 + $1.markCount } }
    package var memoryBytes: Int { rules.reduce(0) { $0 + $1.marks.count } * MarkQueue.markBytes }

    /// When an idle group needs an entry. Old marks only take memory, so several can share one.
    package var nextDeadline: MachineTime? {
        rules.lazy.compactMap { active in
            guard active.nextCounted == .max else { return .zero }
            return active.marks.count == 0
                ? nil : active.end(ofMarkAt: 0).advanced(by: .seconds(1))
        }.min()
    }

    func scope(of database: UInt8) -> Int? { scopes.firstIndex { $0.database == database } }

    func rule(of key: DatabaseKey) -> Int? { rules.indices.first { rules[$0].rule.covers(key) } }

    func builtInRule(in database: UInt8) -> Int? {
        rules.indices.first { rules[$0].rule.database == database && rules[$0].rule.isBuiltIn }
    }

    package func hasHadOwners(in database: UInt8) -> Bool { has(.owners, in: database) }

    func has(_ uses: Uses, in database: UInt8) -> Bool {
        scope(of: database).map { scopes[$0].uses.contains(uses) } ?? false
    }

    /// Finds a key's mark, even if it has ended. Another rule may cover the key by now.
    func mark(of handle: SessionHandle, in database: UInt8) -> (rule: Int, position: Int)? {
        var found: (rule: Int, position: Int)?
        for rule in rules.indices where rules[rule].rule.database == database && found == nil {
            found = rules[rule].marks.position(of: handle.high).map { (rule, $0) }
        }
        return found
    }

    mutating func removeMark(of handle: SessionHandle, in database: UInt8) {
        guard let (rule, position) = mark(of: handle, in: database) else { return }
        rules[rule].marks.cancel(at: position)
    }

    /// Lets the sweep count the keys of a rule again.
    mutating func recount(_ rule: Int) { (rules[rule].keyCount, rules[rule].nextCounted) = (0, 0) }

    mutating func add(_ rule: SessionKeyRule, in new: Scope) throws(ErrorReply) {
        if let other = rules.firstIndex(where: { $0.rule.overlaps(rule) }) {
            guard rules[other].rule.prefix == rule.prefix else {
                let prefix = TerminalText.line(rules[other].rule.prefix)
                throw ErrorReply(
                    "ERR the prefix overlaps that of the rule '\(prefix)'; keep that rule, or "
                        + "remove it first"
                )
            }
            if !rules[other].rule.hasSameKeys(as: rule) { recount(other) }
            return rules[other].rule = rule
        }
        let count = rules.count { !$0.rule.isBuiltIn }
        guard count < SessionKeyRule.countMax else {
            throw ErrorReply("ERR there are \(count) rules already; remove one first")
        }
        append(rule, in: new)
    }

    mutating func append(_ rule: SessionKeyRule, in new: Scope) {
        let known = scope(of: rule.database).map { scopes[$0].seed }
        if known == nil { scopes.append(new) }
        rules.append(ActiveRule(rule: rule, seed: known ?? new.seed))
    }

    /// Returns whether a rule had this prefix.
    mutating func remove(_ rule: SessionKeyRule) -> Bool {
        let count = rules.count
        rules.removeAll { $0.rule.database == rule.database && $0.rule.prefix == rule.prefix }
        return rules.count < count
    }

    /// Takes the rules of a database from another group, before its keys are copied, and the marks
    /// of the keys in `slots`.
    package mutating func adopt(
        database: UInt8,
        from source: SessionKeys,
        marksIn slots: ClosedRange<UInt16>?
    ) {
        guard let old = source.scope(of: database).map({ source.scopes[$0] }) else { return }
        scopes.append(
            Scope(
                database: database,
                seed: old.seed,
                flushedVersion: 0,
                flushCount: old.flushCount,
                gapCount: old.gapCount,
                uses: old.uses
            )
        )
        for active in source.rules where active.rule.database == database {
            rules.append(
                ActiveRule(
                    rule: active.rule,
                    seed: old.seed,
                    marks: slots.map(active.marks(in:)) ?? MarkQueue()
                )
            )
        }
    }

    mutating func removeMarks(endedAt time: MachineTime) {
        var budget = Self.marksPerStep
        for number in rules.indices {
            while budget > 0, rules[number].marks.count > 0, rules[number].end(ofMarkAt: 0) <= time
            {
                rules[number].marks.removeFirst()
                budget -= 1
            }
        }
    }

    /// The memory of the marks in some databases.
    package func memoryBytes(in isChosen: (UInt8) -> Bool) -> Int {
        rules.indices.reduce(0) {
            $0 + (isChosen(rules[$1].rule.database) ? rules[$1].marks.count : 0)
        }
            * MarkQueue.markBytes
    }

    /// Removes some of the oldest marks of the rule that has most, while all in these databases
    /// take more than so many bytes. Only entries below cluster level 7 ask for that.
    package mutating func evictMarks(
        beyond bytes: Int,
        in isChosen: (UInt8) -> Bool,
        at time: MachineTime
    ) {
        let largest = rules.indices.filter { isChosen(rules[$0].rule.database) }
            .max { rules[$0].marks.count < rules[$1].marks.count }
        let used = memoryBytes(in: isChosen)
        guard let largest, used > bytes else { return }
        let excess = (used - bytes - 1) / MarkQueue.markBytes + 1
        for _ in 0..<min(excess, Self.marksPerStep, (rules[largest].marks.count + 1) / 2) {
            if rules[largest].end(ofMarkAt: 0) > time { evictedCount &+= 1 }
            rules[largest].marks.removeFirst()
        }
    }
}

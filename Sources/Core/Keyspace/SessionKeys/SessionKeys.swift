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

        /// The handle of the next flush's event, by which a backup knows a later flush.
        var nextFlush: SessionHandle {
            SessionHandle(high: SipHash.hash([], seed: seed), low: flushCount)
        }

        /// The same for the next gap. No key has this name, because no prefix has a star.
        var nextGap: SessionHandle {
            SessionHandle(high: SipHash.hash([UInt8(ascii: "*")], seed: seed), low: gapCount)
        }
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

        func end(ofMarkAt position: Int) -> MachineTime {
            marks[position].leftAt?.advanced(by: rule.remember) ?? .zero
        }
    }

    var scopes: [Scope] = []
    package internal(set) var rules: [ActiveRule] = []
    /// The writes that would have brought a key back.
    package internal(set) var preventedCount: UInt64 = 0
    /// The marks that were removed early, because the memory was full.
    package internal(set) var evictedCount: UInt64 = 0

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

    mutating func add(_ rule: SessionKeyRule, in new: Scope) throws(ErrorReply) {
        if let other = rules.firstIndex(where: { $0.rule.overlaps(rule) }) {
            guard rules[other].rule.prefix == rule.prefix else {
                let prefix = TerminalText.line(rules[other].rule.prefix)
                throw ErrorReply(
                    "ERR the prefix overlaps that of the rule '\(prefix)'; keep that rule, or "
                        + "remove it first"
                )
            }
            if rules[other].rule.exemptSuffix != rule.exemptSuffix {
                rules[other].keyCount = 0
                rules[other].nextCounted = 0
            }
            return rules[other].rule = rule
        }
        guard rules.count < SessionKeyRule.countMax else {
            throw ErrorReply("ERR there are \(rules.count) rules already; remove one first")
        }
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

    /// Takes the rules of a database from another group, after its keys were copied, and the marks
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
                gapCount: old.gapCount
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
    /// take more than so many bytes. So one application cannot displace the few marks of another.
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

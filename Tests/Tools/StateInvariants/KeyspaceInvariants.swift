// Checks the inner structure of the keyspace, its indexes and its timer wheel. That needs
// `@testable`, and so a debug build.

#if DEBUG
@testable package import Keyspace

extension Keyspace {
    /// Returns a description of each violation; empty if all invariants hold.
    package func checkInvariants() -> [String] {
        var violations = databases.flatMap { $0.index.checkInvariants() }
        // Each counts up for a record, and down for an entry of an index.
        var (keys, memberCount, memberBytes) = (0, 0, 0)
        var expiring = databases.map { _ in 0 }
        for record in 0..<RecordID(records.slots) where !records.isFree(record) {
            let kind = records.kind(record)
            if kind.isCollection || kind == .remains {
                violations += members[record].index.checkInvariants()
                memberCount -= members[record].index.count
                memberBytes -= members[record].bytes
            }
            if kind == .attachment, !isFlushing {
                let key = attachment(record).key
                if (storedRecord(key, hash: hash(key.name)) == nil)
                    != (records.deadline(record) != nil)
                {
                    violations.append("attachment \(record) does not end with its key")
                }
            }
            if kind.isKey, isFlushed(record) {
                guard let sweep = flushSweep, sweep.repeats || sweep.next <= record else {
                    violations.append("flushed record \(record) is never freed")
                    continue
                }
            } else if kind.isKey || kind == .member {
                keys += kind.isKey ? 1 : 0
                if kind.isKey, records.deadline(record) != nil {
                    expiring[Int(key(of: record).database)] += 1
                }
                memberCount += kind.isKey ? 0 : 1
                memberBytes += kind.isKey ? 0 : records.payload(record).count
                if indexed(record) != record {
                    violations.append("record \(record) is not found by its key")
                }
            }
        }
        if keys != databases.reduce(0, { $0 + $1.index.count }) {
            violations.append("the value index has other entries")
        }
        if memberCount != 0 || memberBytes != 0 || !areMembersOwned {
            violations.append("the members do not add up")
        }
        if recountedMemory() != databases.map(\.memoryBytes) {
            violations.append("the memory of the databases does not add up")
        }
        if expiring != databases.map(\.expiringCount) {
            violations.append("the keys with a deadline do not add up")
        }
        if recountedSessionKeys() != sessionKeys.rules.map(\.keyCount) {
            violations.append("the session keys do not add up")
        }
        return violations
    }
}

extension HashIndex {
    /// Returns a description of each violation; empty if all invariants hold.
    package func checkInvariants() -> [String] {
        var violations: [String] = []
        var sum = 0
        for number in 0..<bucketCount {
            for entry in bucket(number) {
                sum += 1
                if bucketNumber(of: entry.hash) != number { violations.append("a wrong bucket") }
            }
        }
        if sum != count { violations.append("the index is miscounted") }
        return violations
    }
}

extension TimerWheel {
    /// Returns a description of each violation; empty if all invariants hold.
    package func checkInvariants() -> [String] {
        var violations: [String] = []
        var linked = 0
        for slot in 0..<Self.slotCount {
            let bit = occupied[slot / Self.slotsPerLevel] >> UInt64(slot % Self.slotsPerLevel) & 1
            if (bit == 1) != (heads[slot] != Self.none) {
                violations.append("slot \(slot): bitmap")
            }
            var previous = Self.slotMark + UInt32(slot)
            var timer = first(inSlot: slot)
            while let timerID = timer, linked <= slots {
                linked += 1
                let node = nodes[Int(timerID)]
                if node.previous != previous { violations.append("timer \(timerID): back link") }
                if let deadline = deadline(of: timerID), !belongs(deadline, inSlot: slot) {
                    violations.append("timer \(timerID) in slot \(slot)")
                }
                previous = timerID
                timer = self.timer(after: timerID)
            }
        }
        let scheduled = (0..<slots).count { deadline(of: UInt32($0)) != nil }
        if linked != count { violations.append("\(linked) timers linked, \(count) counted") }
        if scheduled != count { violations.append("\(scheduled) deadlines, \(count) counted") }
        return violations
    }
}
#endif

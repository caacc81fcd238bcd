// Derives the groups of a cluster from those of a backup that has fewer. If the new number is a
// multiple of the old, each new group's slots lie within one old group, its parent.
//
//     sessions, devices, keys of a spread database 0  go to the group of their slot
//     a database that is together                     goes to its new home group
//     policies, rules, time, sequence numbers         are inherited by all children
//     the events of sessions                          go with their sessions
//     users, applications, other events, counters     stay with the first child only

import HoldfastWire
import Keyspace

extension StateMachine {
    /// Returns group `number` of `count`. `old` loads one of the `oldCount` groups, which must all
    /// be at the same level. `isTogether` is that of the old group 0.
    package static func split<Failure: Error>(
        _ number: Int,
        of count: Int,
        oldCount: Int,
        isTogether: Bool,
        old: (Int) throws(Failure) -> StateMachine
    ) throws(Failure) -> StateMachine {
        precondition(count.isMultiple(of: oldCount))
        let children = count / oldCount
        let parent = try old(number / children)
        let slots = HashSlot.range(ofGroup: number, groupCount: count)
        var child = StateMachine(seed: parent.keyspace.seed, level: parent.level)
        // Brings the empty timer wheel to the present.
        child.beginEntry(at: parent.time, dateOffset: parent.dateOffset, commandCount: 0, index: 0)
        (child.nextSequence, child.policies) = (parent.nextSequence, parent.policies)
        if parent.sweep != nil { child.sweep = 0 }
        if number.isMultiple(of: children) {
            (child.users, child.counters) = (parent.users, parent.counters)
            child.applications = parent.applications
            (child.isTogether, child.signals) = (parent.isTogether, parent.signals)
        }
        // FORGET searches only the group of its subject. A session key's handle may have any slot.
        let parentSlots = HashSlot.range(ofGroup: number / children, groupCount: oldCount)
        child.events = parent.events.filtered {
            $0.kind.isSessionEvent && parentSlots.contains($0.handle.slot)
                ? slots.contains($0.handle.slot) : number.isMultiple(of: children)
        }
        child.copySessions(of: parent, in: slots)
        if number == 0 {
            child.keyspace.copy(database: Database.scripts, from: parent.keyspace) { _ in true }
        }
        for database in 0..<Database.selectable {
            let isHome = database > 0 && database % count == number
            let source = isHome ? try old(database % oldCount).keyspace : parent.keyspace
            let hasKeys = isHome || database == 0 && (!isTogether || number == 0)
            let keySlots = isHome || isTogether ? HashSlot.range(ofGroup: 0, groupCount: 1) : slots
            child.keyspace.sessionKeys.adopt(
                database: UInt8(database),
                from: hasKeys ? source.sweptSessionKeys : source.sessionKeys,
                marksIn: hasKeys ? keySlots : nil
            )
            guard isHome || database == 0 else { continue }
            child.keyspace.copy(database: UInt8(database), from: source) {
                hasKeys && keySlots.contains(HashSlot.of($0))
            }
        }
        return child
    }

    private mutating func copySessions(of parent: StateMachine, in slots: ClosedRange<UInt16>) {
        var live: [(sequence: UInt64, record: RecordID)] = []
        for source in 0..<RecordID(parent.records.slots) where !parent.records.isFree(source) {
            let (kind, payload) = (parent.records.kind(source), parent.records.payload(source))
            if kind == .devices {
                let known = parent.devices(in: source)
                if slots.contains(HashSlot.of(known.subject)) { insert(known) }
            }
            guard kind == .session || kind == .tombstone else { continue }
            let handle = SessionLayout.handle(of: payload)
            guard slots.contains(handle.slot) else { continue }
            var copy = payload
            if kind == .session {
                // The parent's record numbers mean nothing here.
                let session = SessionView(payload: payload)
                let agent = parent.agent(of: session)
                copy =
                    session.with(agent: agent, retainAgent(agent, for: session.application)).payload
            }
            let record = insertRecord(copy, deadline: parent.records.deadline(source))
            sessions.insert(record, hash: hash(handle))
            if kind == .session {
                live.append((SessionView(payload: payload).sequence, record))
            } else {
                tombstones += 1
            }
        }
        for (_, record) in live.sorted(by: { $0.sequence < $1.sequence }) {
            restoreSubject(of: record)
        }
    }
}

// Checks the invariants that must hold between commands. A check reads the whole state, so only
// tests run it, after every step. It needs `@testable`, and so a debug build.

#if DEBUG
import Bytes
@testable import Keyspace
@testable package import StateMachine

extension StateMachine {
    /// Returns a description of each violation; empty if all invariants hold.
    package func checkInvariants() -> [String] {
        var violations: [String] = []
        checkLayouts(&violations)
        // The other checks read records through their layout and would trap on a malformed one.
        guard violations.isEmpty else { return violations }
        checkRecords(&violations)
        violations += keyspace.checkInvariants()
        checkIndexes(&violations)
        checkSubjects(&violations)
        checkAgents(&violations)
        checkUsage(&violations)
        violations.append(contentsOf: records.wheel.checkInvariants())
        if records.wheel.current > time { violations.append("the wheel is ahead of machine time") }
        return violations
    }

    /// Checks that every record's bytes match its kind.
    private func checkLayouts(_ violations: inout [String]) {
        for id in usedRecords {
            let payload = records.payload(id)
            switch RecordKind(rawValue: payload[0]) {
            case .session:
                let isIntact = SessionLayout.isWellFormedSession(payload)
                if !isIntact { violations.append("session \(id) malformed") }
            case .tombstone:
                let isIntact = SessionLayout.isWellFormedTombstone(payload)
                if !isIntact { violations.append("tombstone \(id) malformed") }
            case .agent:
                let isIntact = SharedAgents.isWellFormed(payload, deadline: records.deadline(id))
                if !isIntact || !level.has(.sharedAgents) {
                    violations.append("agent \(id) malformed")
                }
            case .devices:
                let known = devices(in: id)
                if known.deadline != records.deadline(id)
                    || devicesRecord(of: known.subject, in: known.application) != id
                {
                    violations.append("devices \(id) malformed, or not found by their subject")
                }
            case let kind?:
                let isIntact = keyspace.isWellFormed(payload, kind, deadline: records.deadline(id))
                if !isIntact { violations.append("value \(id) malformed") }
            case nil: violations.append("record \(id) has an unknown kind")
            }
        }
    }

    /// Checks the deadlines of sessions and tombstones, that their sequence numbers are unique in
    /// the group, and that sessions respect their size limit.
    private func checkSessions(_ violations: inout [String]) {
        var seen: Set<UInt64> = []
        for id in usedRecords {
            let payload = records.payload(id)
            let sequence: UInt64
            switch records.kind(id) {
            case .value, .string, .hash, .set, .list, .member, .remains, .agent, .devices,
                .attachment:
                continue
            case .session:
                let view = SessionView(payload: payload)
                sequence = view.sequence
                if view.timer != records.deadline(id) {
                    violations.append("session \(id): deadline")
                }
                if let handle = view.parent {
                    let parent = storedSession(handle).map {
                        SessionView(payload: records.payload($0))
                    }
                    if parent?.tail.children.contains(view.handle) != true {
                        violations.append("session \(id) has lost its parent")
                    }
                }
                if view.bytes > Limits.sessionBytes {
                    violations.append("session \(id) is too large")
                }
            case .tombstone:
                if records.deadline(id) == nil {
                    violations.append("tombstone \(id) never expires")
                }
                guard let link = TombstoneView(payload: payload).link else { continue }
                sequence = link.rotatedSequence
                if link.sequence >= nextSequence { violations.append("link \(id) into the future") }
            }
            if !seen.insert(sequence).inserted { violations.append("sequence \(sequence) twice") }
            if sequence >= nextSequence { violations.append("sequence \(sequence) of the future") }
        }
    }

    /// Checks sessions, free record numbers and sums.
    private func checkRecords(_ violations: inout [String]) {
        checkSessions(&violations)
        let bytes = usedRecords.reduce(0) { $0 + records.payload($1).count }
        if bytes != records.payloadBytes { violations.append("payload bytes do not add up") }
        if !areRecordsIntact { violations.append("digest is not the sum") }
        if usedRecords.count != records.count { violations.append("free numbers do not add up") }
        for position in 0..<records.free.count {
            let id = records.free[position]
            if !records.payload(id).isEmpty { violations.append("free number \(id) is in use") }
            if records.deadline(id) != nil { violations.append("free number \(id) has a timer") }
        }
    }

    /// Checks that every session and tombstone is in the right bucket of the index, once, and that
    /// the index holds nothing else.
    private func checkIndexes(_ violations: inout [String]) {
        let listed = usedRecords.filter { [.session, .tombstone].contains(records.kind($0)) }
        for id in listed {
            let handle = SessionLayout.handle(of: records.payload(id))
            if storedRecord(handle, hash: hash(handle)) != id {
                violations.append("record \(id) is not found by its key")
            }
        }
        if listed.count != sessions.count {
            violations.append("the session index has other entries")
        }
        if listed.count(where: { records.kind($0) == .tombstone }) != tombstones {
            violations.append("tombstones are miscounted")
        }
        if usedRecords.count(where: { records.kind($0) == .devices }) != deviceIndex.count {
            violations.append("the index of devices has other entries")
        }
        violations += sessions.checkInvariants() + deviceIndex.checkInvariants()
    }

    private func checkUsage(_ violations: inout [String]) {
        var rest = sessionUsage
        for id in usedRecords where [.session, .tombstone, .devices].contains(records.kind(id)) {
            rest.count(records.payload(id), sign: -1)
        }
        if rest.all.contains(where: { $0 != SessionUsage.Counts() }) {
            violations.append("the memory of the applications does not add up")
        }
    }

    /// Checks that each shared agent is indexed, and counts exactly the sessions that refer to it.
    private func checkAgents(_ violations: inout [String]) {
        var uses: [RecordID: Int] = [:]
        for id in usedRecords {
            if isSession(id), let agent = SessionView(payload: records.payload(id)).sharedAgent {
                if !records.has(agent) { violations.append("session \(id) has lost its agent") }
                uses[agent.record, default: 0] += 1
            } else if records.kind(id) == .agent {
                let text = records.agent(id)
                if agents.record(of: text, hash: keyspace.hash(text), in: records) != id {
                    violations.append("agent \(id) is not found by its text")
                }
            }
        }
        var recounted = SharedAgents()
        for id in usedRecords where isSession(id) {
            try? recounted.restoreUse(by: SessionView(payload: records.payload(id)), in: records)
        }
        if recounted.bytesByApplication != agents.bytesByApplication {
            violations.append("agents are charged wrongly")
        }
        if uses != agents.uses || !agents.areAllUsed { violations.append("agents are miscounted") }
    }

    /// Checks that the subject lists hold all sessions and nothing else, in order of sequence
    /// number.
    private func checkSubjects(_ violations: inout [String]) {
        var listed = 0
        for list in subjects.allLists {
            listed += list.count
            // A tombstone has no subject, and a free record has no payload.
            let session = RecordKind.session.rawValue
            guard list.allSatisfy({ records.payload($0).first == session }) else {
                violations.append("a subject list holds an ended session")
                continue
            }
            let views = list.map { SessionView(payload: records.payload($0)) }
            guard let first = views.first else {
                violations.append("an empty subject list")
                continue
            }
            if !views.allSatisfy({
                $0.subject == first.subject && $0.application == first.application
            }) {
                violations.append("a subject list mixes subjects")
            }
            let sequences = views.map(\.sequence)
            if zip(sequences, sequences.dropFirst()).contains(where: { $0 >= $1 }) {
                violations.append("a subject list is out of order")
            }
        }
        if listed != sessions.count - tombstones { violations.append("a session is in no list") }
    }
}

extension SubjectIndex {
    /// All lists in arbitrary order, for checks.
    var allLists: [[RecordID]] {
        (0..<index.bucketCount).flatMap { index.bucket($0).map { lists[Int($0.record)].sessions } }
    }
}
#endif

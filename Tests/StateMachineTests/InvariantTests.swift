// Tests `checkInvariants`: for each violation that it can report, plants the fault that causes it.

import StateInvariants
import Testing

@testable import Keyspace
@testable import StateMachine

@Suite("Invariants")
struct InvariantTests {
    /// Record numbers of `machine`.
    private static let expiring: RecordID = 0
    private static let lasting: RecordID = 1
    private static let session: RecordID = 2
    private static let second: RecordID = 3
    private static let tombstone: RecordID = 4
    private static let freed: RecordID = 5

    /// One record of each kind, two sessions of one subject, a free number.
    private static var machine: StateMachine {
        var machine = StateMachine.fresh()
        let expiry = ExpiryChange.to(.after(Milliseconds(5_000)))
        _ = machine.apply(.set(SetValue(key: key("a"), value: bytes("1"), expiry: expiry)))
        _ = machine.apply(.set(SetValue(key: key("b"), value: bytes("2"))))
        _ = machine.apply(.create(login(1, "alice")))
        _ = machine.apply(.create(login(2, "alice")))
        _ = machine.apply(.create(login(3, "bob")))
        _ = machine.apply(.set(SetValue(key: key("c"), value: bytes("3"))))
        _ = machine.apply(.revoke(RevokeSession(handle: handle(3))))
        _ = machine.apply(.delete([key("c")]))
        return machine
    }

    /// Returns the violations found after planting a fault.
    private static func violations(_ plant: (inout StateMachine) -> Void) -> [String] {
        var machine = Self.machine
        plant(&machine)
        return machine.checkInvariants()
    }

    private static func hash(_ text: String) -> UInt32 { machine.hash(bytes(text), in: .default) }

    @Test("a valid machine has no violations")
    func healthy() {
        let machine = Self.machine
        #expect(machine.checkInvariants() == [])
        #expect(machine.records.kind(Self.expiring) == .value)
        #expect(machine.records.kind(Self.session) == .session)
        #expect(machine.records.kind(Self.second) == .session)
        #expect(machine.records.kind(Self.tombstone) == .tombstone)
        #expect(machine.records.payload(Self.freed).isEmpty)
    }

    // MARK: Records

    @Test("a malformed value: a key over its limit, or longer than the record")
    func malformedValue() {
        let long = [UInt8](repeating: 9, count: KeyspaceLimits.keyBytes + 1)
        for payload in [ValueLayout.payload(key: Key(long), value: []), [1, 200, 0, 65], [1]] {
            let found = Self.violations {
                $0.records.replace(Self.lasting, with: payload, deadline: nil)
            }
            #expect(found == ["value 1 malformed"])
        }
    }

    @Test("a record of unknown kind")
    func noKind() {
        let found = Self.violations {
            $0.records.replace(Self.lasting, with: [99, 0, 0], deadline: nil)
        }
        #expect(found == ["record 1 has an unknown kind"])
    }

    @Test("a malformed session: too many bytes, or too few")
    func malformedSession() {
        for isLonger in [true, false] {
            let found = Self.violations { machine in
                let payload = machine.records.payload(Self.session)
                let wrong = isLonger ? payload + [0] : Array(payload[..<60])
                let deadline = machine.records.deadline(Self.session)
                machine.records.replace(Self.session, with: wrong, deadline: deadline)
            }
            #expect(found == ["session 2 malformed"])
        }
    }

    @Test("a malformed tombstone: too many bytes, or an unknown kind of end")
    func malformedTombstone() {
        for isLonger in [true, false] {
            let found = Self.violations { machine in
                var payload = machine.records.payload(Self.tombstone)
                if isLonger { payload.append(0) } else { payload[SessionLayout.end] = 3 }
                let deadline = machine.records.deadline(Self.tombstone)
                machine.records.replace(Self.tombstone, with: payload, deadline: deadline)
            }
            #expect(found == ["tombstone 4 malformed"])
        }
    }

    @Test("a session whose timer does not match its deadline, and a tombstone without a timer")
    func wrongDeadlines() {
        let late = Self.violations { $0.records.setDeadline(Self.session, .test(7)) }
        #expect(late == ["session 2: deadline"])
        let none = Self.violations { $0.records.setDeadline(Self.second, nil) }
        #expect(none == ["session 3: deadline"])
        let forEver = Self.violations { $0.records.setDeadline(Self.tombstone, nil) }
        #expect(forEver == ["tombstone 4 never expires"])
    }

    @Test("sums that do not add up: bytes, digest, free numbers")
    func sums() {
        let bytes = Self.violations { machine in
            tamper(&machine.records, \.payloadBytes) { $0 += 1 }
        }
        #expect(bytes == ["payload bytes do not add up"])
        let digest = Self.violations { machine in
            tamper(&machine.records, \.digestSums) { $0[0] ^= 1 }
        }
        #expect(digest == ["digest is not the sum"])
        let flipped = Self.violations { $0.records.flipBit(4 * 8, of: Self.lasting) }
        #expect(flipped == ["digest is not the sum"])
        let lost = Self.violations { machine in
            tamper(&machine.records, \.free) { _ = $0.removeLast() }
        }
        #expect(lost == ["free numbers do not add up"])
    }

    @Test("a free number that is in use, or has a timer")
    func freeNumbers() {
        let used = Self.violations { $0.records.restoreFree(Self.lasting) }
        #expect(used == ["free numbers do not add up", "free number 1 is in use"])
        let timed = Self.violations { machine in
            machine.records.wheel.schedule(Self.freed, at: .test(9))
        }
        #expect(timed == ["free number 5 has a timer"])
    }

    // MARK: Indexes

    @Test("a key or handle that finds another record, or none")
    func names() {
        let twice = Self.violations { machine in
            let payload = machine.records.payload(Self.lasting)
            let id = machine.records.insert(payload, deadline: nil)
            machine.keyspace.index.insert(id, hash: Self.hash("b"))
        }
        #expect(twice.first == "record 5 is not found by its key")
        let lost = Self.violations { $0.keyspace.index.remove(Self.lasting, hash: Self.hash("b")) }
        #expect(
            lost == ["record 1 is not found by its key", "the value index has other entries"]
        )
        let handle = Self.machine.hash(handle(1))
        let gone = Self.violations { $0.sessions.remove(Self.session, hash: handle) }
        #expect(gone.contains("record 2 is not found by its key"))
        #expect(gone.contains("the session index has other entries"))
    }

    @Test("index entries without a record")
    func otherEntries() {
        let value = Self.violations { $0.keyspace.index.insert(Self.freed, hash: 77) }
        #expect(value == ["the value index has other entries"])
        let session = Self.violations { $0.sessions.insert(Self.freed, hash: 77) }
        #expect(session == ["the session index has other entries", "a session is in no list"])
        let tombstone = Self.violations { $0.tombstones += 1 }
        #expect(tombstone == ["tombstones are miscounted", "a session is in no list"])
    }

    @Test("an index with a wrong bucket, or a wrong count")
    func buckets() {
        var index = HashIndex()
        for hash in 0..<UInt32(40) { index.insert(hash, hash: hash) }
        #expect(index.checkInvariants() == [])
        var miscounted = index
        tamper(&miscounted, \.count) { $0 += 1 }
        #expect(miscounted.checkInvariants() == ["the index is miscounted"])
        let moved = index.bucket(0).count
        #expect(moved > 0)
        index.misplace(bucket: 0, to: 1)
        let wrong = [String](repeating: "a wrong bucket", count: moved)
        #expect(index.checkInvariants() == wrong)
        let found = Self.violations { $0.keyspace.index = index }
        #expect(found.contains("a wrong bucket"))
        let sessions = Self.violations { machine in tamper(&machine.sessions, \.count) { $0 += 1 } }
        #expect(sessions.contains("the index is miscounted"))
    }

    // MARK: Subjects

    /// Returns the violations found with these subject lists.
    private static func listing(_ entries: (RecordID, String)...) -> [String] {
        violations { machine in
            machine.subjects = SubjectIndex()
            for (record, subject) in entries {
                machine.subjects.append(
                    record,
                    subject: bytes(subject),
                    hash: hash(subject),
                    in: machine.records
                )
            }
        }
    }

    @Test("a subject list with a missing session, or out of order")
    func lists() {
        #expect(Self.listing((Self.session, "alice"), (Self.second, "alice")) == [])
        #expect(Self.listing((Self.session, "alice")) == ["a session is in no list"])
        let outOfOrder = Self.listing((Self.second, "alice"), (Self.session, "alice"))
        #expect(outOfOrder == ["a subject list is out of order"])
        let twice = Self.listing((Self.session, "alice"), (Self.session, "alice"))
        #expect(twice == ["a subject list is out of order"])
    }

    @Test("a subject list with records that do not belong to it")
    func foreignLists() {
        let ended = Self.listing(
            (Self.session, "alice"),
            (Self.second, "alice"),
            (Self.tombstone, "bob")
        )
        #expect(ended == ["a subject list holds an ended session", "a session is in no list"])
        // Another login's record replaces the second one.
        let another = Self.violations { machine in
            let sequence = SessionView(payload: machine.records.payload(Self.second)).sequence
            let create = login(2, "carol")
            let payload = SessionLayout.session(
                of: create,
                under: .builtIn,
                at: machine.time,
                sequence: sequence,
                agent: nil
            ).payload
            let deadline = machine.records.deadline(Self.second)
            machine.records.replace(Self.second, with: payload, deadline: deadline)
        }
        #expect(another == ["a subject list mixes subjects"])
        let empty = Self.violations { $0.subjects.emptyList(0) }
        #expect(empty == ["an empty subject list", "a session is in no list"])
    }

    // MARK: The wheel

    private static func wheelViolations(_ plant: (inout TimerWheel) -> Void) -> [String] {
        violations { machine in plant(&machine.records.wheel) }
    }

    @Test("a wheel whose bitmap does not match its slots")
    func bitmap() {
        let slot = 5 * TimerWheel.slotsPerLevel + 1
        let extra = Self.wheelViolations { $0.occupied[5] |= 2 }
        #expect(extra == ["slot \(slot): bitmap"])
        var level = 0
        let lacking = Self.wheelViolations { wheel in
            level = wheel.slot(for: .test(5_000)) / TimerWheel.slotsPerLevel
            wheel.occupied[level] = 0
        }
        #expect(!lacking.isEmpty)
        #expect(lacking.allSatisfy { $0.hasSuffix(": bitmap") })
    }

    @Test("a wheel with a timer in the wrong slot")
    func wrongSlot() {
        let found = Self.wheelViolations { $0.nodes[Int(Self.expiring)].deadline += 1 << 40 }
        #expect(found.count == 2)
        #expect(found.contains("digest is not the sum"))
        #expect(found.contains { $0.hasPrefix("timer 0 in slot ") })
        // The same if the wheel moves and its timers stay.
        let turned = Self.wheelViolations { $0.current = .zero }
        #expect(turned.contains { $0.hasPrefix("timer 2 in slot ") })
    }

    @Test("a wheel with a wrong link or a wrong count")
    func links() {
        let back = Self.wheelViolations { $0.nodes[Int(Self.expiring)].previous = 3 }
        #expect(back == ["timer 0: back link"])
        let count = Self.wheelViolations { $0.count += 1 }
        #expect(count == ["4 timers linked, 5 counted", "4 deadlines, 5 counted"])
        let unlinked = Self.wheelViolations { wheel in
            let slot = wheel.slot(for: .test(5_000))
            wheel.heads[slot] = TimerWheel.none
            wheel.occupied[slot / TimerWheel.slotsPerLevel] = 0
        }
        #expect(unlinked.contains("3 timers linked, 4 counted"))
        let circle = Self.wheelViolations { $0.nodes[Int(Self.expiring)].next = Self.expiring }
        #expect(circle.contains { $0.hasSuffix("timers linked, 4 counted") })
    }

    @Test("a wheel ahead of machine time")
    func ahead() {
        let found = Self.violations { machine in
            machine.records.wheel.current = .test(1)
        }
        #expect(found.contains("the wheel is ahead of machine time"))
    }
}

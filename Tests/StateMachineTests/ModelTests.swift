// Compares the state machine with `PlainMachine` over long random histories: every outcome, and
// after every step the reads of all touched records. The clock also advances without running the
// timer wheel, because readers must not notice which expired records are still stored.

import Bytes
import HoldfastWire
import StateInvariants
import TestConditions
import TestKit
import Testing

@testable import Keyspace
@testable import StateMachine

/// A machine and its model with the same history. Differences are collected instead of checked one
/// by one: there are millions of comparisons.
private struct Histories {
    var machine = StateMachine.fresh()
    var model = PlainMachine()
    var source: CommandSource
    var random: SeededRandom
    var differences: [String] = []
    /// Counts by kind of command and outcome.
    var tally: [String: Int] = [:]
    private var clock: UInt64 = 0
    /// The session last seen alive under each handle, and all sessions that have ended.
    private var lastAlive: [SessionHandle: UInt64] = [:]
    private var ended: Set<UInt64> = []

    /// The number of steps that ended during a policy sweep.
    var looksWhileSweeping = 0
    /// The number of unused sessions created first.
    let fillers: Int

    /// With `fillers` created first, a policy sweep takes more than one entry.
    init(seed: UInt64, fillers: Int) {
        self.fillers = fillers
        source = CommandSource(seed: seed)
        random = SeededRandom(~seed)
        model.advance(to: .test(0))
        for number in 0..<fillers {
            var filler = login(1_000 + number, "filler", idle: 0, lifetime: .max)
            filler.subject = bytes("filler-\(number % 100)")
            _ = machine.apply(.create(filler))
        }
    }

    mutating func step() {
        moveClock()
        source.clock = clock
        var command = source.next()
        if case .create(var create) = command {
            vary(&create)
            command = .create(create)
        }
        // Both formats of the commands on keys must match the model.
        let outcome = machine.apply(clock.isMultiple(of: 2) ? command : command.asCall)
        if outcome == .refused(.policyChangeInProgress) {
            tally["sweeping", default: 0] += 1
            return
        }
        let expected = model.apply(command)
        if outcome != expected {
            differences.append("\(command): \(outcome), not \(expected)")
        }
        tally[Self.label(command, outcome), default: 0] += 1
        if machine.sweep != nil { looksWhileSweeping += 1 }
        check(command)
    }

    /// Varies secrets, caps and lifetimes.
    private mutating func vary(_ create: inout CreateSession) {
        switch random.below(12) {
        case 0: create.digest = digest(99)
        case 1, 2: create.cap = .rejectAbove(1)
        case 3, 4: create.cap = .evictAbove(1)
        // Longer than the shortest life of a tombstone.
        case 5: create.lifetime = Milliseconds(1_500_000)
        default: break
        }
    }

    private mutating func moveClock() {
        switch random.below(100) {
        case 0: clock += UInt64(random.below(900_000))
        case 1..<4: clock += UInt64(random.below(60_000))
        case 4..<25: clock += UInt64(random.below(5_000))
        default: break
        }
        model.advance(to: .test(clock))
        if random.below(2) == 0 {
            machine.at(clock)
        } else {
            machine.time = .test(clock)
        }
    }

    private mutating func check(_ command: Command) {
        switch command {
        case .create(let create): check(create.handle)
        case .touch(let handles): for handle in handles { check(handle) }
        case .renew(let renew): check(renew.id.handle)
        case .revoke(let revoke): check(revoke.handle)
        case .revokeAll(let all): check(subject: all.subject)
        case .setFields(let set): check(set.id.handle)
        case .unsetFields(let unset): check(unset.id.handle)
        case .takeField(let take): check(take.id.handle)
        case .lock(let lock): check(lock.id.handle)
        case .unlock(let unlock): check(unlock.id.handle)
        case .rotate(let rotate):
            check(rotate.handle)
            check(rotate.successor)
        case .oldCall, .call:
            if case .call(let call) = command.asCall {
                for at in call.keyPositions { check(call[at]) }
            }
        case .misuse(let misuses): for misuse in misuses { check(misuse.handle) }
        case .challenge(let request): check(request.id.handle)
        case .prove(let proof): check(proof.id.handle)
        case .setPolicy, .endPolicy: for number in 0..<source.names { check(handle(number)) }
        case .time, .attest, .raiseLevel, .user, .audited, .report, .forwarded, .limited,
            .applications, .endApplication, .patch:
            break
        case .refresh, .firstUse, .handOver, .adopt, .changeSubject, .transaction, .script,
            .keepTogether, .sessionKeys, .trim, .bind, .visit, .forget, .used:
            Issue.record("the model is of level 1")
        }
        check(handle(random.below(source.names)))
        check(key("key-\(random.below(source.names))"))
        check(subject: bytes("user-\(random.below(3))"))
    }

    /// Checks all records and the invariants.
    mutating func checkAll() {
        for number in 0..<source.names {
            check(handle(number))
            check(key("key-\(number)"))
        }
        for user in 0..<3 { check(subject: bytes("user-\(user)")) }
        if Set(machine.scanned(count: 3)) != Set(model.values.keys) {
            differences.append("the scan")
        }
        differences += machine.checkInvariants()
    }

    private mutating func check(_ key: Key) {
        let value = model.values[key]
        let agrees = machine.get(key) == value?.bytes && machine.deadline(key) == value?.deadline
        if !agrees { differences.append("\(key) reads otherwise") }
    }

    private mutating func check(subject: ArraySlice<UInt8>) {
        let agrees = machine.list(subject).map(\.info) == model.list(subject).map(\.info)
        if !agrees { differences.append("the list of \(subject)") }
    }

    private mutating func check(_ handle: SessionHandle) {
        let agrees =
            switch model.entries[handle] {
            case nil: isUnknown(handle, digest(1)) && machine.session(handle) == nil
            case .session(let session): isAlive(handle, session)
            case .tombstone(let tombstone): hasEnded(handle, tombstone)
            }
        if !agrees { differences.append("\(handle) reads otherwise") }
        // Independent of the model: an ended session must never be alive again.
        if let alive = machine.session(handle)?.sequence {
            if ended.contains(alive) { differences.append("session \(alive) came back") }
            lastAlive[handle] = alive
        } else if let gone = lastAlive[handle] {
            ended.insert(gone)
        }
    }

    private func isUnknown(_ handle: SessionHandle, _ digest: SecretDigest) -> Bool {
        let answer = machine.validate(handle, digest, now: machine.time, purpose: .peek)
        if case .unknown = answer.status { return true }
        return false
    }

    private func isAlive(_ handle: SessionHandle, _ session: PlainMachine.Session) -> Bool {
        let secret = session.create.digest
        let answer = machine.validate(handle, secret, now: machine.time, purpose: .peek)
        guard case .valid(let view) = answer.status else { return false }
        return view.info == session.info && view.lastTouch == session.lastTouch
            && view.fields == session.create.fields && view.ip == session.create.ip
            && view.login == session.login && answer.followUp == .answer
            && machine.session(handle)?.info == session.info && isUnknown(handle, digest(77))
    }

    private func hasEnded(_ handle: SessionHandle, _ tombstone: PlainMachine.Tombstone) -> Bool {
        let secret = tombstone.digest
        let answer = machine.validate(handle, secret, now: machine.time, purpose: .peek)
        if let live = model.liveHandle(of: handle, inGrace: true), let session = model.session(live)
        {
            guard case .valid(let view) = answer.status else { return false }
            let login = answer.oldIDLogin.map { view.login.limited(to: $0) }
            return login == model.login(of: handle) && view.info == session.info
        }
        guard machine.session(handle) == nil, isUnknown(handle, digest(77)) else { return false }
        switch answer.status {
        case .expired: return tombstone.end == .expired
        case .revoked(let view):
            return tombstone.end != .expired && view.end == tombstone.end
                && view.note == tombstone.note
        case .valid, .mismatch, .unknown: return false
        }
    }

    private static func label(_ command: Command, _ outcome: Outcome) -> String {
        let name =
            switch command {
            case .create: "create"
            case .touch: "touch"
            case .renew: "renew"
            case .revoke: "revoke"
            case .revokeAll: "revokeAll"
            case .setFields: "setFields"
            case .unsetFields: "unsetFields"
            case .takeField: "takeField"
            case .rotate: "rotate"
            case .lock: "lock"
            case .unlock: "unlock"
            case .misuse: "misuse"
            case .challenge: "challenge"
            case .prove: "prove"
            case .setPolicy: "setPolicy"
            case .endPolicy: "endPolicy"
            case .oldCall(.set): "set"
            case .oldCall(.getAndExpire): "getAndExpire"
            case .oldCall(.getAndDelete): "getAndDelete"
            case .oldCall(.delete): "delete"
            case .oldCall(.expire): "expire"
            case .oldCall(.persist): "persist"
            case .call: "call"
            case .time: "time"
            case .attest: "attest"
            case .raiseLevel: "raiseLevel"
            case .user: "user"
            case .audited: "audited"
            case .forwarded: "forwarded"
            case .limited: "limited"
            case .patch: "patch"
            case .applications, .endApplication: "applications"
            case .report: "report"
            case .refresh, .firstUse, .handOver, .adopt, .changeSubject, .transaction, .script,
                .keepTogether, .sessionKeys, .trim, .bind, .visit, .forget, .used:
                "level 3"
            }
        let word =
            switch outcome {
            case .ok, .renewed, .version, .rotated, .locked, .challenged: "done"
            case .refreshed, .notRefreshed, .tokenReused, .handedOver: "level 3"
            case .lockHeld: "held"
            case .conflict: "conflict"
            case .created(_, let evicted): evicted == 0 ? "done" : "evicting"
            case .integer(let count), .touched(let count), .revoked(let count):
                count > 0 ? "done" : "nothing"
            case .value(let value): value == nil ? "nothing" : "done"
            case .notStored, .reply(.null), .reply(.integer(0)): "nothing"
            case .reply: "done"
            case .handleTaken: "taken"
            case .limitReached: "limit"
            case .ended(.expired): "expired"
            case .ended(.revoked): "revoked"
            case .ended(.rotated): "rotated"
            case .sessionNotFound: "unknown"
            case .refused: "refused"
            }
        return "\(name) \(word)"
    }
}

@Suite("Model")
struct ModelTests {
    /// The minimum count of each result in a history of 4,500 commands.
    private static let floors: [(label: String, count: Int)] = [
        ("create done", 30), ("create evicting", 1), ("create limit", 2), ("create taken", 2),
        ("create expired", 2), ("create revoked", 10), ("create refused", 30),
        ("touch done", 5), ("touch nothing", 15), ("renew done", 1), ("renew unknown", 8),
        ("renew revoked", 3), ("revoke done", 3), ("revoke nothing", 30), ("revokeAll done", 1),
        ("set done", 80), ("set nothing", 30), ("getAndExpire done", 15),
        ("lock done", 3), ("lock revoked", 8), ("lock unknown", 15), ("unlock revoked", 5),
        ("setPolicy done", 3), ("setPolicy conflict", 3), ("endPolicy done", 3),
        ("rotate done", 2), ("rotate taken", 6), ("rotate rotated", 3), ("renew rotated", 1),
        ("setFields done", 3), ("setFields revoked", 15), ("setFields unknown", 30),
        ("unsetFields revoked", 10), ("takeField revoked", 3), ("takeField unknown", 10),
        ("getAndExpire nothing", 20), ("getAndDelete done", 15), ("delete done", 25),
        ("expire done", 8), ("expire nothing", 30), ("persist done", 4), ("time done", 60),
    ]

    @Test(
        "every command has the outcome and the effect that the model predicts",
        .slow,
        arguments: 0..<40
    )
    func histories(seed: UInt64) {
        let fillers = seed % 10 == 0 ? Limits.sweepStepsPerEntry + 10 : 0
        var histories = Histories(seed: seed, fillers: fillers)
        for step in 0..<4_500 {
            histories.step()
            if step % (fillers > 0 ? 500 : 100) == 99 { histories.checkAll() }
            guard histories.differences.isEmpty else { break }
        }
        #expect(histories.differences == [])
        for floor in Self.floors {
            let count = histories.tally[floor.label, default: 0]
            #expect(count >= floor.count, "\(floor.label)")
        }
        if fillers > 0 { #expect(histories.looksWhileSweeping > 5) }
        #expect(histories.machine.counters.commands == UInt64(4_500 + fillers))
        #expect(histories.machine.counters.sessionsExpired >= 10)
        #expect(histories.machine.counters.valuesExpired >= 15)
    }

    /// A leader that follows the protocol: logs what the validation requires, then replies.
    private struct Leader {
        var machine = StateMachine.fresh()
        var logged = 0

        /// Whether the session is alive at `clock`.
        mutating func use(_ number: Int, at clock: UInt64) -> Bool {
            let now = MachineTime.test(clock)
            let secret = digest(number)
            let first = machine.validate(handle(number), secret, now: now, purpose: .use)
            if first.followUp == .answer { return isValid(first) }
            logged += 1
            machine.beginEntry(at: now, commandCount: 1, index: 1)
            let command: Command =
                switch first.followUp {
                case .answer, .logTime, .logFirstUse, .logVisit: .time
                case .logTouch: .touch([handle(number)])
                case .logMisuse(let misuse): .misuse([misuse])
                }
            _ = machine.apply(command)
            // The required entry is logged, so this only reads.
            let second = machine.validate(handle(number), secret, now: now, purpose: .peek)
            #expect(second.followUp == .answer)
            return isValid(second)
        }

        private func isValid(_ validation: Validation) -> Bool {
            if case .valid = validation.status { return true }
            return false
        }
    }

    @Test(
        "a session ends within one granularity after its last use + idle timeout",
        arguments: 0..<40
    )
    func idleWindow(seed: UInt64) {
        var random = SeededRandom(seed)
        var leader = Leader()
        var clock: UInt64 = 0
        var ends = 0
        var uses = 0
        for number in 0..<30 {
            let idle = UInt64(1 + random.below(2_000_000)) >> UInt64(random.below(20)) + 1
            let granularity = TouchRule(idle: Milliseconds(idle)).granularity.count
            let lifetime = idle * UInt64(1 + random.below(20))
            leader.machine.at(clock)
            _ = leader.machine.apply(
                .create(login(number, "user", idle: idle, lifetime: lifetime))
            )
            let expiresAt = clock + lifetime
            var lastUse = clock
            for _ in 0..<200 {
                // Mostly well within the idle timeout, sometimes around its end.
                let gap = random.below(6) == 0 ? idle + granularity : idle / 4
                clock += random.next() % (gap + 2)
                if random.below(20) == 0 { clock = max(clock, lastUse + idle + granularity - 1) }
                let isAlive = leader.use(number, at: clock)
                uses += 1
                guard isAlive else {
                    #expect(clock >= min(lastUse + idle, expiresAt))
                    ends += 1
                    break
                }
                #expect(clock < min(lastUse + idle + granularity, expiresAt))
                lastUse = clock
            }
            #expect(leader.use(number, at: expiresAt + 1) == false)
            clock = max(clock, expiresAt + 1)
        }
        #expect(ends >= 20)
        #expect(leader.logged < uses * 9 / 10)
    }

    @Test("a use is logged only if the last logged one is at least one granularity older")
    func touchRule() {
        let cases: [(idle: UInt64, granularity: UInt64)] = [
            (1, 1), (16, 1), (32, 2), (800_000, 50_000), (960_000, 60_000), (.max, 60_000),
        ]
        for (count, granularity) in cases {
            let idle = Milliseconds(count)
            #expect(TouchRule(idle: idle).granularity == Milliseconds(granularity))
            let start = MachineTime.test(0)
            for (later, isDue) in [(granularity - 1, false), (granularity, true)] {
                let now = MachineTime.test(later)
                #expect(TouchRule(idle: idle).isTouchDue(lastTouch: start, now: now) == isDue)
            }
            // A leader whose clock is behind the log has nothing to log.
            #expect(!TouchRule(idle: idle).isTouchDue(lastTouch: start, now: .zero))
        }
        #expect(TouchRule(idle: Milliseconds(.max)).deadline(lastTouch: .test(0)) == .latest)
    }
}

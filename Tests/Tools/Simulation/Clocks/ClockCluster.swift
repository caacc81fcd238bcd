// Gives some hosts of a simulated cluster wrong, stepping and drifting clocks, restarts, pauses and
// cuts off its nodes in any order, and lets a `TimeChecker` judge the log. Writes have quiet
// spells. In the end all clocks are right, and the group's time must approach them.

import Keyspace
import NodeCore
import RaftCore
import Replica
import StateMachine

final class ClockCluster: BareCluster {
    private static let faultsEnd = 70_000

    var counts = Counts()
    /// By node. They outlast the processes.
    private(set) var clocks: [NodeClock] = []
    private let trace: ((String) -> Void)?
    private let wrong: [NodeID]
    private let areMostRight: Bool
    private let driftPermille: Int
    private var checker: TimeChecker
    private var pausedUntil: [NodeID: Int] = [:]
    private var cutUntil: [NodeID: Int] = [:]
    private var lastEmergency = 0
    /// The true time at which each entry was proposed.
    private var proposed: [LogPosition: Int] = [:]
    private var checked = LogPosition.origin
    private var logged = 0
    /// The terms whose leaders could not have learned the time.
    private var startTerms: [Term] = []

    init(seed: UInt64, trace: ((String) -> Void)? = nil) {
        self.trace = trace
        var random = Stream(seed: seed, .wrongClocks)
        let count = random.pick([3, 3, 5])
        areMostRight = random.chance(permille: 800)
        driftPermille = random.pick([0, 0, 0, 1, 100])
        let first = random.below(count)
        wrong = (0..<(areMostRight ? count / 2 : count)).map {
            NodeID(UInt64((first + $0) % count + 1))
        }
        checker = TimeChecker(areMostRight: areMostRight, driftPermille: driftPermille)
        super.init(nodeCount: count, random: random)
        clocks = ids.map { NodeClock(start: $0.rawValue << 40, driftPPM: 0, wallOffset: 0) }
        if self.random.chance(permille: 300) { disturbClocks() }
        nodes = ids.map { ClockNode($0, [PlainDisk()], in: self) }
    }

    var nanoseconds: UInt64 { UInt64(now) * Time.millisecond }

    /// Returns the reason for a failure.
    func run() -> String? {
        defer { end() }
        write()
        watch()
        while now < Self.faultsEnd, failure == nil {
            advance(to: now + random.between(200...7_000))
            injectFault()
        }
        heal()
        return failure.map { "\(wrong.count) of \(ids.count) clocks, after \(now) ms: \($0)" }
    }

    private func log(_ text: @autoclosure () -> String) { trace?("\(now) ms: \(text())") }

    private func heal() {
        for index in clocks.indices {
            clocks[index].restart(at: nanoseconds)
            clocks[index].setSpeed(driftPPM: 0, at: nanoseconds)
            clocks[index].wallOffset = 0
        }
        (pausedUntil, cutUntil) = ([:], [:])
        for id in ids { start(id) }
        advance(to: now + 12_000)
        let before = checker.last
        advance(to: now + 4_000)
        guard let before, let last = checker.last, last.time > before.time else {
            return fail("the group does not serve")
        }
        let elapsed = last.time - before.time
        let expected =
            before.offset > 0
            ? max(0, before.offset - elapsed / 16)
            : max(Int(HostClocks.tolerance), -before.offset - elapsed)
        if abs(last.offset) > expected + 120 { fail("the time stays wrong by \(last.offset) ms") }
    }

    // MARK: Faults

    private func injectFault() {
        let id = random.chance(permille: 500) ? leader(of: 0)?.id ?? ids[0] : random.pick(ids)
        let duration = random.pick([100, 700, 3_000, 9_000, 20_000])
        switch random.below(12) {
        case 0...2: disturbClocks()
        case 3...5: stop(id, for: duration)
        case 6:
            for id in ids { stop(id, for: random.pick([1_000, 1_500, 4_000, 15_000])) }
        case 7:
            log("\(id.rawValue) is cut off for \(duration) ms")
            cutUntil[id] = now + duration
            checker.recordSilence(of: duration)
        case 8 where pause(of: id) == 0:
            log("\(id.rawValue) is paused for \(duration) ms")
            pausedUntil[id] = now + duration
            checker.recordSilence(of: duration)
            // The clocks of a virtual machine may stop with it.
            guard wrong.contains(id), random.chance(permille: 500) else { return }
            let end = UInt64(now + duration) * Time.millisecond
            clocks[Int(id.rawValue) - 1].stop(at: nanoseconds, until: end)
            log("its clocks stop too")
            lastEmergency = now + duration
            checker.stopped += duration
        default:
            guard let leader = leader(of: 0) else { return }
            let target = random.pick(ids)
            leader.after(0) {
                leader.groups[0].replica.transferLeadership(to: target)
                leader.core.markDirty(leader.groups[0])
            }
        }
    }

    private func disturbClocks() {
        var offset: Int64 = 0
        for id in wrong {
            // Clocks with the same error are the worst case.
            if offset == 0 || random.chance(permille: 300) {
                offset = random.pick([0, 1_500, 2_500, 55_000, 28_800_000]) * random.pick([-1, 1])
            }
            let drift = Int64(driftPermille) * random.pick([-1_000, 0, 1_000])
            log("the clock of \(id.rawValue) is \(offset) ms ahead, and drifts by \(drift) ppm")
            clocks[Int(id.rawValue) - 1].wallOffset = offset * Int64(Time.millisecond)
            clocks[Int(id.rawValue) - 1].setSpeed(driftPPM: drift, at: nanoseconds)
        }
    }

    private func stop(_ id: NodeID, for duration: Int) {
        guard node(id).isUp else { return }
        log("\(id.rawValue) is down for \(duration) ms")
        node(id).core.isStopped = true
        after(duration) { self.start(id) }
    }

    private func start(_ id: NodeID) {
        guard !node(id).isUp else { return }
        nodes[Int(id.rawValue) - 1] = ClockNode(id, node(id).disks, in: self)
    }

    override func pause(of id: NodeID) -> Int { max(0, (pausedUntil[id] ?? 0) - now) }

    override func delay(from source: BareNode, to id: NodeID) -> Int? {
        isCut(source.id) || isCut(id) ? nil : random.pick([1, 1, 5, 30])
    }

    private func isCut(_ id: NodeID) -> Bool { cutUntil[id] ?? 0 > now }

    // MARK: Writes and checks

    private func write() {
        let isQuiet = now < Self.faultsEnd && random.chance(permille: 30)
        let pause = isQuiet ? random.between(5_000...30_000) : random.between(100...700)
        after(min(pause, max(700, Self.faultsEnd - now)), write)
        guard let leader = leader(of: 0) else { return }
        leader.after(0) { leader.submit(.call(Call(plain: "SET", "k", value: [1])), of: 0, to: 0) }
    }

    private func watch() {
        after(50, watch)
        let right = ids.filter { !areMostRight || !wrong.contains($0) }
        let present = right.count { node($0).isUp && pause(of: $0) == 0 && !isCut($0) }
        if present <= ids.count / 2 { lastEmergency = max(lastEmergency, now) }
    }

    /// Called after the first turn of each leader. `knownTerm` is that of `ClockNode`.
    func recordLeader(_ id: NodeID, in term: Term, knownTerm: Term?) {
        let isStart = knownTerm.map { $0 < checked.term } ?? true
        counts[isStart ? .clockStarts : .clockHandovers] += 1
        log("\(id.rawValue) leads term \(term.rawValue)")
        if isStart { startTerms.append(term) }
    }

    /// Called after each turn.
    func checkLog(of replica: borrowing Replica) {
        var index = replica.raft.log.last.index
        while index > checked.index, proposed[replica.raft.log[index].position] == nil {
            proposed[replica.raft.log[index].position] = now
            index = index.previous
        }
        guard checked.index < replica.applied else { return }
        for entry in replica.raft.log.slice(after: checked.index, through: replica.applied) {
            guard case .command(let payload) = entry.content, let time = proposed[entry.position]
            else { continue }
            check(EntryPayload.decode(payload).time, of: entry.position, proposedAt: time)
        }
    }

    private func check(_ stamp: MachineTime, of position: LogPosition, proposedAt time: Int) {
        logged = max(logged, Int(stamp.millisecondsSince1970))
        let trueTime = NodeClock.correctTime(at: UInt64(time) * Time.millisecond)
        let violation = checker.check(
            offset: logged - Int(trueTime.millisecondsSince1970),
            at: time,
            isStart: startTerms.contains { $0 > checked.term && $0 <= position.term },
            // The next reports of the clocks end it.
            hadEmergency: lastEmergency + 6_000 >= checker.last?.time ?? 0
        )
        log("the entry of \(time) ms is \(checker.last?.offset ?? 0) ms ahead")
        if let violation { fail(violation) }
        counts[.judgedTimes] += 1
        checked = position
    }
}

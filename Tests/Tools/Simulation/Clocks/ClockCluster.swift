// Gives some hosts of a simulated cluster wrong, stepping, leaping and drifting clocks, and sets
// all clocks at once. Restarts, pauses and cuts off its nodes in any order, and lets a
// `TimeChecker` judge the log. Writes have quiet spells. Of six hosts only three have the group, as
// with `replicas`. Whenever most clocks have agreed for a few seconds, the group's dates must
// follow.

import Keyspace
import NodeCore
import RaftCore
import Replica
import StateMachine

final class ClockCluster: BareCluster {
    private static let faultsEnd = 70_000
    private static let durationMax = 20_000

    var counts = Counts()
    /// By node. They outlast the processes.
    private(set) var clocks: [NodeClock] = []
    private let trace: ((String) -> Void)?
    private let wrong: [NodeID]
    private let areMostRight: Bool
    private let voterCount: Int
    /// The error of the clocks that are not `wrong`, in milliseconds.
    private var commonError = 0
    /// The ranges of `TimeChecker.Interval.clockErrors`, each with its true time.
    private var clockErrors: [(time: Int, range: ClosedRange<Int>)] = []
    private let driftPermille: Int
    private var checker: TimeChecker
    private var pausedUntil: [NodeID: Int] = [:]
    private var cutUntil: [NodeID: Int] = [:]
    private var lastEmergency = 0
    /// The true time at which each entry was proposed.
    private var proposed: [LogPosition: Int] = [:]
    private var checked = LogPosition.origin
    private var logged = MachineTime.zero
    /// The terms whose leaders could not have learned the time.
    private var starts: [(term: Term, leader: NodeID)] = []
    private var pauses: [(node: NodeID, time: Range<Int>)] = []
    private var leaps: [(time: Int, length: Int)] = []
    private var ledTerms: [Term] = []

    init(seed: UInt64, trace: ((String) -> Void)? = nil) {
        self.trace = trace
        var random = Stream(seed: seed, .wrongClocks)
        let count = random.pick([3, 3, 5, 6])
        voterCount = count == 6 ? 3 : count
        areMostRight = random.chance(permille: 800)
        driftPermille = random.pick([0, 0, 0, 1, 100])
        let (first, voters) = (random.below(count), voterCount)
        wrong = (0..<(areMostRight ? voters / 2 : voters)).map {
            NodeID(UInt64((first + $0) % voters + 1))
        }
        checker = TimeChecker(areMostRight: areMostRight, driftPermille: driftPermille)
        super.init(nodeCount: count, random: random)
        clocks = ids.map { NodeClock(start: $0.rawValue << 40, driftPPM: 0, wallOffset: 0) }
        if self.random.chance(permille: 300) { disturbClocks() }
        if self.random.chance(permille: 300) { setAllClocks(within: 0) }
        nodes = ids.map { ClockNode($0, [PlainDisk()], in: self) }
    }

    override var voters: [NodeID] { Array(ids.prefix(voterCount)) }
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
        // Clocks that are being set must have settled, and paused nodes have got their messages.
        advance(to: max(now + 3_000, pausedUntil.values.max() ?? 0))
        for index in clocks.indices {
            clocks[index].restart(at: nanoseconds)
            clocks[index].setSpeed(driftPPM: 0, at: nanoseconds)
            clocks[index].wallOffset = 0
        }
        (cutUntil, commonError, lastEmergency) = ([:], 0, now)
        for id in ids { start(id) }
        advance(to: now + 12_000)
        guard let last = checker.last, last.trueTime > now - 4_000 else {
            return fail("the group does not serve")
        }
        if abs(last.dateError) > Int(HostClocks.precision) + TimeChecker.slack {
            fail("the dates stay wrong by \(last.dateError) ms")
        }
    }

    // MARK: Faults

    private func injectFault() {
        let id = random.chance(permille: 500) ? leader(of: 0)?.id ?? ids[0] : random.pick(ids)
        let duration = random.pick([100, 700, 3_000, 9_000, Self.durationMax])
        switch random.below(15) {
        case 0...2: disturbClocks()
        case 3...5: stop(id, for: duration)
        case 6:
            for id in ids { stop(id, for: random.pick([1_000, 1_500, 4_000, 15_000])) }
        case 12, 13: setAllClocks(within: random.pick([0, 300, 2_500]))
        case 14: leap(random.pick(wrong))
        case 7:
            log("\(id.rawValue) is cut off for \(duration) ms")
            cutUntil[id] = now + duration
            checker.recordSilence(of: duration)
        case 8 where pause(of: id) == 0:
            log("\(id.rawValue) is paused for \(duration) ms")
            pausedUntil[id] = now + duration
            pauses.append((id, now..<now + duration))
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
            let target = random.pick(voters)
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
            clocks[Int(id.rawValue) - 1].wallOffset =
                (offset + Int64(commonError)) * Int64(Time.millisecond)
            clocks[Int(id.rawValue) - 1].setSpeed(driftPPM: drift, at: nanoseconds)
        }
    }

    /// As a time service does on each host, or a boot with a hardware clock in local time.
    private func setAllClocks(within spread: Int) {
        let new =
            commonError != 0 ? 0 : random.pick([700, 3_000, 3_600_000]) * random.pick([-1, 1])
        let step = Int64(new - commonError) * Int64(Time.millisecond)
        log("all clocks are set to be \(new) ms ahead")
        (commonError, lastEmergency) = (new, max(lastEmergency, now + spread))
        counts[.clockCorrections] += 1
        for index in clocks.indices {
            after(random.between(0...spread)) { self.clocks[index].wallOffset += step }
        }
    }

    /// As after a faulty migration of a virtual machine: its time of day and its uptime both leap.
    private func leap(_ id: NodeID) {
        guard pause(of: id) == 0 else { return }
        let (index, length) = (
            Int(id.rawValue) - 1, random.pick([3_000, 55_000, 3_600_000]) as UInt64
        )
        log("the clocks of \(id.rawValue) leap by \(length) ms")
        let reading = clocks[index].instant(at: nanoseconds).rawValue + length * Time.millisecond
        clocks[index].reboot(at: nanoseconds, to: reading)
        clocks[index].wallOffset += Int64(length * Time.millisecond)
        leaps.append((now, Int(length)))
        counts[.uptimeLeaps] += 1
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
        // A time service that changes the speed changes both clocks.
        for index in clocks.indices { clocks[index].wallOffset += 50 * clocks[index].driftPPM }
        let errors = clocks.map { Int($0.wallOffset / Int64(Time.millisecond)) }
        let right = ids.filter { !wrong.contains($0) }.map { errors[Int($0.rawValue) - 1] }
        clockErrors.append((now, (errors.min() ?? 0)...(right.max() ?? errors.max() ?? 0)))
        let present = ids.filter {
            node($0).isUp && pause(of: $0) == 0 && !isCut($0) && !wrong.contains($0)
        }
        if present.count <= ids.count / 2 || present.count(where: voters.contains) <= voterCount / 2
        {
            lastEmergency = max(lastEmergency, now)
        }
    }

    /// Called after the first turn of each leader. `knownTerm` is that of `ClockNode`.
    func recordLeader(_ id: NodeID, in term: Term, knownTerm: Term?) {
        let isStart = knownTerm.map { $0 < checked.term } ?? true
        counts[isStart ? .clockStarts : .clockHandovers] += 1
        log("\(id.rawValue) leads term \(term.rawValue)")
        ledTerms.append(term)
        if isStart { starts.append((term, id)) }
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
            check(EntryPayload.decode(payload), of: entry.position, proposedAt: time)
        }
    }

    private func check(_ entry: DecodedEntry, of position: LogPosition, proposedAt time: Int) {
        logged = max(logged, entry.time)
        let trueTime = NodeClock.correctTime(at: UInt64(time) * Time.millisecond)
        func error(_ time: MachineTime) -> Int {
            Int(time.millisecondsSince1970) - Int(trueTime.millisecondsSince1970)
        }
        let stamp = TimeChecker.Stamp(
            trueTime: time,
            error: error(logged),
            dateError: error(entry.dateOffset.date(of: logged))
        )
        let since = checker.last?.trueTime ?? 0
        // The report of a node that has fallen silent counts for a minute.
        let ranges = clockErrors.filter { $0.time >= since - 61_000 }.map(\.range)
        let (lowest, highest) = (ranges.map(\.lowerBound).min(), ranges.map(\.upperBound).max())
        func isNew(_ term: Term) -> Bool { term > checked.term && term <= position.term }
        let starters = starts.filter { isNew($0.term) }.map(\.leader)
        let isStart = !starters.isEmpty
        let paused = pauses.filter { starters.contains($0.node) && $0.time.upperBound >= since }
        let interval = TimeChecker.Interval(
            isStart: isStart,
            handovers: ledTerms.count(where: isNew),
            // The next reports of the clocks end it. Every start follows one.
            hadEmergency: isStart ? checker.stopped > 0 : lastEmergency + 2_000 >= since,
            startersPause: paused.map(\.time.count).max() ?? 0,
            // A node may be cut off for so long before a leader corrects it.
            leaps: leaps.filter { $0.time >= since - Self.durationMax }.map(\.length).reduce(0, +),
            clockErrors: (lowest ?? 0)...(highest ?? 0)
        )
        log("the entry of \(time) ms is \(stamp.error) ms ahead, and its date \(stamp.dateError)")
        if let violation = checker.check(stamp, after: interval) { fail(violation) }
        // A leader whose own clock is a little wrong tolerates the same error of the dates.
        let errorMax = Int(HostClocks.tolerance + HostClocks.precision) + TimeChecker.slack
        if lastEmergency + 3_000 < time, abs(stamp.dateError - commonError) > errorMax {
            fail("the dates are wrong by \(stamp.dateError - commonError) ms")
        }
        counts[.judgedTimes] += 1
        checked = position
    }
}

// Generates the random options of a run from its seed. The order of the draws matters: changing it
// changes the run of every seed, including the regression seeds in `failed-seeds.txt`.

import RaftCore
import Replica

extension Options {
    /// Draws the options for a seed.
    package init(seed: UInt64) {
        var stream = Stream(seed: seed, .options)
        self.seed = seed
        nodes = [1, 2, 3, 4, 5, 6, 7][stream.weighted([2, 3, 45, 8, 28, 4, 10])]
        tick = stream.between(20...50) * Time.millisecond
        electionTicks = stream.between(7...12)
        heartbeatTicks = stream.between(1...3)
        let timeout = tick * UInt64(electionTicks)
        votesWithheldFor = timeout * stream.between(500...1_000) / 1_000
        let drift = stream.pick([1, 5, 20, 100, 250] as [UInt64])
        reads = stream.chance(permille: 650) ? .lease(driftPermille: drift) : .quorum
        exceedsDrift = reads != .quorum && stream.chance(permille: 60)
        preferred =
            stream.chance(permille: 300) ? NodeID(stream.between(1...UInt64(nodes))) : nil
        diskStallTicks = stream.chance(permille: 600) ? stream.between(10...60) : .max
        risesByItself = stream.chance(permille: 500)
        limits = Self.limits(&stream)
        tuning = Self.tuning(&stream, tick: tick)
        network = Self.network(&stream, timeout: timeout)
        disk = Self.disk(&stream, timeout: timeout)
        clocks = Self.clocks(&stream, drift: reads == .quorum ? 250 : drift, exceedsDrift)
        if reads != .quorum, stream.chance(permille: 350) {
            // Prefer the node with the slowest clock, which would otherwise rarely win an election.
            preferred = NodeID(stream.between(1...UInt64(nodes)))
            clocks.slowest = preferred
            clocks.changesSpeed = false
        }
        stalls = Self.stalls(&stream, timeout: timeout)
        faults = Self.faults(&stream)
        clients = Self.clients(&stream)
        aimed = AimedOptions(&stream)
        corruptsMachines = stream.chance(permille: 500)
        if stream.chance(permille: 200) {
            // Withhold votes for longer than the election timeout, so that the clock, not the tick
            // count, decides when a follower may vote.
            votesWithheldFor = timeout * stream.between(1_000...2_000) / 1_000
        }
        if stream.chance(permille: 120) { clients.useShortTimeouts(&stream) }
        // Vary the fault rate: at high rates the group has no time to recover between faults.
        faults.accelerate(by: stream.pick([1, 1, 1, 3, 8]))
        joinersKnowOthers = stream.chance(permille: 700)
        clocks.stopWithProcess = stream.chance(permille: 400) && (reads == .quorum || exceedsDrift)
        allowsDowngrades = stream.chance(permille: 400)
        if stream.chance(permille: 300) {
            faults.upgrade = Fault(
                interval: 200 * Time.millisecond...stream.between(1...6) * Time.second,
                length: 10 * Time.millisecond...2 * Time.second
            )
        }
        if stream.chance(permille: 400) {
            faults.falseAlarm = Fault(
                interval: 200 * Time.millisecond...stream.between(1...6) * Time.second,
                length: 100 * Time.microsecond...Time.second
            )
        }
        movesReplicas =
            stream.chance(permille: 500) && faults.membership != nil && faults.upgrade == nil
    }

    private static func limits(_ stream: inout Stream) -> RaftCore.Limits {
        var limits = RaftCore.Limits()
        if stream.chance(permille: 500) {
            limits.appendBytesMax = Int(stream.logUniform(64...65_536))
            limits.appendEntriesMax = Int(stream.logUniform(1...128))
        }
        if stream.chance(permille: 500) {
            limits.inflightMessagesMax = Int(stream.logUniform(1...64))
            limits.inflightBytesMax = Int(stream.logUniform(64...65_536))
        }
        if stream.chance(permille: 150) {
            limits.uncommittedBytesMax = Int(stream.logUniform(2_048...32_768))
        }
        if stream.chance(permille: 150) { limits.waitingReadsMax = stream.between(1...8) }
        limits.snapshotChunkBytesMax = Int(stream.logUniform(512...65_536))
        limits.snapshotBytesPerTickMax =
            limits.snapshotChunkBytesMax * Int(stream.logUniform(1...32))
        limits.snapshotStreamsMax = stream.between(1...3)
        limits.trailingEntries = stream.chance(permille: 300) ? 0 : Int(stream.logUniform(1...200))
        if stream.chance(permille: 300) {
            limits.trailingBytesMax = Int(stream.logUniform(64...16_384))
        }
        limits.promotionLagMax = Int(stream.logUniform(1...64))
        return limits
    }

    private static func tuning(_ stream: inout Stream, tick: UInt64) -> Tuning {
        let parking = Int(stream.between(1_000...4_000) * Time.millisecond / tick)
        let pending = Int(stream.between(1_500...5_000) * Time.millisecond / tick)
        var tuning = Tuning(parkingTicks: parking, pendingTicks: pending)
        tuning.groupCount = 1 << 30
        // Simulated sessions last only seconds.
        tuning.useBatchTicks = 1 + parking % 8
        if stream.chance(permille: 850) {
            tuning.snapshotEntries = Int(stream.logUniform(8...256))
        }
        if stream.chance(permille: 200) {
            tuning.snapshotBytes = Int(stream.logUniform(4_096...65_536))
        }
        if stream.chance(permille: 800) {
            tuning.fingerprintEntries = Int(stream.logUniform(2...64))
        }
        if stream.chance(permille: 300) {
            tuning.appliedPerTurnMax = Int(stream.logUniform(1...64))
            // About a command for each, so that entries are split between turns.
            tuning.stepsPerTurnMax = 4_096 * tuning.appliedPerTurnMax
            tuning.applyLagMax = Int(stream.logUniform(16...256))
        }
        return tuning
    }

    private static func network(_ stream: inout Stream, timeout: UInt64) -> NetworkOptions {
        let fastest = stream.logUniform(30 * Time.microsecond...3 * Time.millisecond)
        let slowest = fastest + stream.logUniform(10 * Time.microsecond...timeout / 16)
        let isLossy = stream.chance(permille: 650)
        return NetworkOptions(
            latency: fastest...slowest,
            tailOneIn: stream.chance(permille: 500) ? stream.logUniform(20...2_000) : 0,
            tail: stream.logUniform(10 * Time.millisecond...timeout * 2),
            dropPermille: isLossy ? stream.logUniform(1...150) : 0,
            duplicatePermille: isLossy ? stream.logUniform(1...100) : 0,
            corruptPermille: stream.chance(permille: 300) ? stream.logUniform(1...10) : 0,
            isOrdered: stream.chance(permille: 300),
            clogLossPermille: stream.pick([0, 0, 300, 1_000])
        )
    }

    private static func disk(_ stream: inout Stream, timeout: UInt64) -> DiskOptions {
        let fastest = stream.logUniform(50 * Time.microsecond...4 * Time.millisecond)
        return DiskOptions(
            sync: fastest...(fastest * stream.between(1...8)),
            slowOneIn: stream.chance(permille: 500) ? stream.logUniform(20...1_000) : 0,
            slow: stream.logUniform(10 * Time.millisecond...timeout * 2),
            errorOneIn: stream.chance(permille: 300) ? stream.logUniform(300...3_000) : 0,
            snapshot: Time.millisecond...stream.logUniform(2 * Time.millisecond...Time.second)
        )
    }

    private static func clocks(
        _ stream: inout Stream,
        drift: UInt64,
        _ exceedsDrift: Bool
    ) -> ClockOptions {
        let bound = Int64(drift) * 1_000
        let excessiveDrift = min(bound * 3 + 50_000, 900_000)
        return ClockOptions(
            driftPPMMax: exceedsDrift ? excessiveDrift : stream.chance(permille: 850) ? bound : 0,
            changesSpeed: stream.chance(permille: 300),
            slowest: nil,
            wallOffsetMax: stream.pick([0, 5, 50, 300]) * Time.millisecond,
            jumpMax: stream.pick([50, 400, 2_000, 3_600_000]) * Time.millisecond,
            rebootsClock: stream.chance(permille: 300),
            tickDelayMax: stream.logUniform(10 * Time.microsecond...20 * Time.millisecond)
        )
    }

    private static func stalls(_ stream: inout Stream, timeout: UInt64) -> StallOptions {
        let isOn = stream.chance(permille: 500)
        return StallOptions(
            oneIn: isOn ? stream.logUniform(300...20_000) : 0,
            readOneIn: stream.chance(permille: 500) ? stream.logUniform(10...500) : 0,
            length: Time.millisecond...stream.logUniform(timeout / 2...timeout * 6)
        )
    }

    private static func faults(_ stream: inout Stream) -> FaultOptions {
        var faults = FaultOptions()
        func fault(_ permille: UInt64, every seconds: ClosedRange<UInt64>) -> Fault? {
            let mean = stream.between(seconds) * Time.second
            let short = stream.logUniform(Time.millisecond...Time.second)
            let long = short + stream.logUniform(Time.millisecond...6 * Time.second)
            guard stream.chance(permille: permille) else { return nil }
            return Fault(interval: mean / 8...mean * 2, length: short...long)
        }
        faults.crash = fault(700, every: 2...12)
        faults.powerLoss = fault(200, every: 8...25)
        faults.pause = fault(500, every: 2...12)
        faults.cut = fault(650, every: 2...12)
        faults.clog = fault(450, every: 2...12)
        faults.swizzle = fault(200, every: 5...15)
        faults.slowDisk = fault(350, every: 3...12)
        faults.hungDisk = fault(300, every: 4...15)
        faults.fullDisk = fault(150, every: 6...20)
        faults.damage = fault(250, every: 6...30)
        faults.wipe = fault(200, every: 8...30)
        faults.membership = fault(550, every: 1...8)
        faults.transfer = fault(500, every: 1...10)
        faults.clock = fault(350, every: 3...15)
        faults.lowDiskSpace = fault(200, every: 4...15)
        return faults
    }

    private static func clients(_ stream: inout Stream) -> ClientOptions {
        let thinkTime = stream.logUniform(40 * Time.millisecond...300 * Time.millisecond)
        let idle = stream.logUniform(400 * Time.millisecond...2 * Time.second)
        let life = stream.logUniform(Time.second...6 * Time.second)
        let keyLife = stream.logUniform(100 * Time.millisecond...2 * Time.second)
        var weights: [Int] = []
        for kind in Workload.Kind.allCases {
            let isOff = stream.chance(permille: 120)
            let weight = stream.between(2...20)
            weights.append(isOff && !kind.isEssential ? 0 : weight)
        }
        return ClientOptions(
            count: stream.between(4...8),
            thinkTime: thinkTime / 4...thinkTime * 2,
            timeout: (300 * Time.millisecond)...stream.between(1...4) * Time.second,
            latency: (50 * Time.microsecond)...stream.logUniform(
                Time.millisecond...20 * Time.millisecond
            ),
            lossPermille: stream.chance(permille: 400) ? stream.logUniform(1...40) : 0,
            randomTargetPermille: stream.logUniform(10...400),
            triesMax: stream.between(1...5),
            keys: stream.between(2...12),
            subjects: stream.between(2...Work.subjectsMax),
            valueBytesMax: Int(stream.logUniform(8...2_048)),
            idle: idle...idle * stream.between(1...6),
            life: life...life * stream.between(1...6),
            keyLife: keyLife...keyLife * stream.between(1...6),
            weights: weights,
            capPermille: stream.pick([0, 200, 700])
        )
    }
}

extension FaultOptions {
    /// Makes crashes, pauses, cuts, clogs, leadership transfers and membership changes `factor`
    /// times as frequent, and shortens them by the same factor.
    mutating func accelerate(by factor: UInt64) {
        let all: [WritableKeyPath<FaultOptions, Fault?>] = [
            \.crash, \.pause, \.cut, \.clog, \.transfer, \.membership,
        ]
        for path in all {
            guard let fault = self[keyPath: path] else { continue }
            self[keyPath: path] = Fault(
                interval: fault.interval.lowerBound / factor...fault.interval.upperBound / factor,
                length: fault.length.lowerBound / factor...fault.length.upperBound / factor
            )
        }
    }
}

extension ClientOptions {
    /// Makes the clients retry so often that they fill the log of a leader without followers.
    mutating func useShortTimeouts(_ stream: inout Stream) {
        count = stream.between(8...16)
        timeout = 60 * Time.millisecond...300 * Time.millisecond
        triesMax = stream.between(3...8)
    }
}

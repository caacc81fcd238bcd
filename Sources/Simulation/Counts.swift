// Counts the events of a run, to show which faults and code paths a passing run exercised.

/// A kind of event to count.
package enum Counter: Int, CaseIterable, Sendable {
    case events, turns, messages, frames, dropped, repeated, corrupted, refused, inexpressible
    case answeredBack, unreachable, posthumous
    case elections, leaders, transfers, stepDowns
    case starts, crashes, powerLosses, pauses, stalls, cuts, clogs
    case syncs, lostBatches, tornWrites, slowSyncs, hungSyncs, ioErrors, diskFull
    case flippedBits, misdirectedWrites, oldImages, damageNoticed, salvages, repairsEnded
    case wipedDisks, oldIdsRefused
    case releasesChanged, tooOld, levelsRaised
    case snapshotsCut, snapshotsStored, snapshotsLost, snapshotsSent, snapshotsInstalled
    case snapshotsDamaged, chunks
    case changesBegun, changesRefused, membershipsApplied, jointPhases, learnersPromoted
    case clockJumps, clockChanges, clockStops
    case aimed, rests, corruptMachines, flippedMemory, divergences
    case entries, commands, expiries, sessionsExpired, evictions
    case operations, attempts, answered, redirects, noLeader, overloaded, outOfSpace, unknown
    case created, validated, renewed, revoked, rotated, fieldWrites
    case keyWrites, keyReads, retriedCreates
    case leaseReads, quorumReads, lapsedLeases
    case histories, undecided
    /// Always 0. Kept because it is a released key of `simulate --json`.
    case violationsAvoided
}

/// The counts by kind.
package struct Counts: Equatable, Sendable {
    private var values = Array(repeating: UInt64(0), count: Counter.allCases.count)
    package init() {}

    package subscript(counter: Counter) -> UInt64 {
        get { values[counter.rawValue] }
        set { values[counter.rawValue] = newValue }
    }

    package mutating func add(_ other: Counts) {
        for index in values.indices { values[index] &+= other.values[index] }
    }

    /// The nonzero counts, formatted as one line.
    package var line: String {
        Counter.allCases.filter { self[$0] > 0 }
            .map { "\($0) \(self[$0])" }
            .joined(separator: ", ")
    }

    /// All counts as the members of a JSON object, without the enclosing braces.
    package var json: String {
        Counter.allCases.map { "\"\($0)\":\(self[$0])" }.joined(separator: ",")
    }
}

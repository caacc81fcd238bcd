// Counts the events of a run, to show which faults and code paths a passing run exercised.

/// A kind of event to count. The case names are printed, and are the keys of `simulate --json`.
package enum Counter: Int, CaseIterable, Sendable {
    case events, turns, shortTurns, messages, frames, dropped, repeated, corrupted, refused
    /// Messages sent on a connection that the receiver had opened.
    case answeredBack
    /// Messages dropped because the sender has no route to the receiver.
    case unreachable
    /// Packets that arrived after the sending process had crashed.
    case posthumous
    case elections, leaders, transfers, stepDowns
    case starts, crashes, powerLosses, pauses, stalls, cuts, clogs
    /// Connections that broke, or were also refused, although their peer was running.
    case falseAlarms
    case syncs, lostBatches, tornWrites, slowSyncs, hungSyncs, ioErrors, diskFull
    case flippedBits
    /// Log rows that were overwritten by another row, and logs that lost their end.
    case misdirectedWrites
    /// Logs that were replaced by an outdated copy.
    case oldImages
    /// Events of `CopyCluster`.
    case clones, copiedDisks
    case damageNoticed, salvages, repairsEnded
    case wipedDisks, oldIdsRefused
    case releasesChanged
    /// Upgrades of a node whose release was too old for the cluster level.
    case tooOld
    case levelsRaised
    /// Writes that were logged with a limit on their memory.
    case limitedWrites, patches
    case trimmedRecords, statesReleased
    /// Turns in which writes waited for a snapshot.
    case slowedTurns
    /// Events of `FullCluster`.
    case longCommands, evictedClients
    /// Events of `ClockCluster`.
    case judgedTimes, clockHandovers, clockStarts, clockCorrections, uptimeLeaps
    /// Scripts whose guards did not hold.
    case scriptConflicts
    case snapshotsCut, snapshotsStored, snapshotsLost, snapshotsSent, snapshotsInstalled
    case snapshotsDamaged, chunks
    case changesBegun, changesRefused, membershipsApplied, jointPhases, learnersPromoted
    /// Replicas that were dropped, and nodes that became voters again after a drop.
    case drops, returns
    case clockJumps, clockChanges, clockStops
    /// Faults timed for a critical moment, such as just after an election.
    case aimed
    /// Periods in which all clients were idle.
    case rests
    case corruptMachines
    case flippedMemory
    /// Nodes that stopped because their state machine was corrupted.
    case divergences
    case entries, commands, expiries, sessionsExpired, evictions
    case operations, attempts, answered, redirects, noLeader, overloaded, outOfSpace, unknown
    case created, validated, notedUses, renewed, revoked, rotated, fieldWrites, phoneCalls
    case keyWrites, keyReads, retriedCreates
    /// Forwarded writes that got their reply although an attempt was lost.
    case answeredAfterLoss
    case leaseReads, quorumReads, followerReads, lapsedLeases
    /// Events of `Cluster`, the simulation of requests.
    case requestFaults, replies, errorReplies, givenUp, halfCloses, forwards, lostForwards
    case transactions, publications, confirmations, lateSaves, denials, proxyRepeats, scripts
    case judgedDeadlines, judgedHouseholds, useBatches, endedOwners, reusedIDs, builtScripts
    case repeatedSaves
    case histories
    /// Histories on which the linearizability search gave up.
    case undecided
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

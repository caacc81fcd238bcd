// The options of one run, all drawn from the seed as in swarm testing: each class of fault is
// absent from some runs, so that it cannot mask other problems, and each range is narrow in some
// runs and wide in others.

package import RaftCore
package import Replica

/// All options of a run that its seed determines in advance.
package struct Options: Sendable {
    package var seed: UInt64
    package var nodes: Int
    /// The tick interval, in nanoseconds.
    package var tick: UInt64
    package var electionTicks: Int
    package var heartbeatTicks: Int
    /// How long a node refuses to vote after contact with a leader, in nanoseconds. Leases depend
    /// on it.
    package var votesWithheldFor: UInt64
    package var reads: ReadRule
    /// Whether clocks drift more than the lease allows. If so, reads are not checked.
    package var exceedsDrift: Bool
    /// The node with priority in elections, if any.
    package var preferred: NodeID?
    package var diskStallTicks: Int
    package var limits: RaftCore.Limits
    package var tuning: Tuning
    /// Whether the level rises without an operator in a run with upgrades, as after a day.
    package var risesByItself: Bool
    /// Whether nodes may be downgraded to the previous release before the cluster level is raised.
    /// Applies only to runs with upgrades.
    package var allowsDowngrades: Bool
    /// Whether the operator moves the group within a pool of nodes, which drop it and take it back.
    package var movesReplicas = false
    /// Whether the new cluster is to keep database 0 together.
    package var startsTogether = false
    /// Whether the configuration of a node that is added later lists the earlier nodes.
    package var joinersKnowOthers: Bool
    package var network: NetworkOptions
    package var disk: DiskOptions
    package var clocks: ClockOptions
    package var stalls: StallOptions
    package var faults: FaultOptions
    package var clients: ClientOptions
    package var aimed: AimedOptions
    /// Whether the state machines of followers are corrupted after all other faults have been
    /// repaired.
    package var corruptsMachines: Bool
    /// A bug in the simulated driver or state machine, to test that the checkers find it.
    package var sabotage: Sabotage?
    /// The minimum duration of the safety phase.
    package var duration = 30 * Time.second
    /// The minimum number of client operations to complete in the safety phase.
    package var operations = 300

    /// The shortest election timeout.
    package var electionTimeout: UInt64 { tick * UInt64(electionTicks) }

    /// Whether reads must be linearizable in this run.
    package var checksReads: Bool { !exceedsDrift || sabotage == .checksReadsBeyondDrift }
}

/// Deliberate bugs in the driver or the state machine. Each breaks a guarantee that the replica
/// depends on.
package enum Sabotage: CaseIterable, Sendable {
    /// The driver reports a batch as stored before the disk has synced; a crash loses the batch.
    case answersBeforeSync
    /// The vote is not written with the rest of the hard state.
    case losesVote
    /// The driver reports a snapshot as stored too early; a crash loses both the snapshot and the
    /// log.
    case snapshotNotSynced
    /// Clocks drift by more than the lease allows, and reads are checked nevertheless.
    case checksReadsBeyondDrift
    /// A read that should wait for a quorum is answered at once.
    case readsWithoutQuorum
    /// A wiped node returns under its old id, and no node refuses it.
    case admitsWipedDisk
    /// Damaged bytes on the disk are accepted as valid.
    case ignoresDamage
    /// A node does not respond to nodes that are neither in its log nor in its configuration.
    case ignoresUnknownPeers
}

package struct NetworkOptions: Sendable {
    var latency: ClosedRange<UInt64>
    /// One in this many frames is delayed by up to `tail`; 0 disables the delay.
    var tailOneIn: UInt64
    var tail: UInt64
    var dropPermille: UInt64
    var duplicatePermille: UInt64
    var corruptPermille: UInt64
    /// Whether a link delivers its frames in the order in which they were sent.
    var isOrdered: Bool
    /// The share of frames that are lost while they wait in a clogged link.
    var clogLossPermille: UInt64
}

package struct DiskOptions: Sendable {
    var sync: ClosedRange<UInt64>
    /// One in this many syncs is delayed by up to `slow`; 0 disables the delay.
    var slowOneIn: UInt64
    var slow: UInt64
    /// One in this many syncs fails; 0 disables failures.
    var errorOneIn: UInt64
    /// The time to write a snapshot, in nanoseconds.
    var snapshot: ClosedRange<UInt64>
}

package struct ClockOptions: Sendable {
    /// The maximum drift of a monotonic clock, in parts per million.
    var driftPPMMax: Int64
    var changesSpeed: Bool
    /// This node's clock is as slow as possible and all others are as fast as possible: the worst
    /// case for a lease, if that node leads.
    var slowest: NodeID?
    /// The maximum initial error of a wall clock, in nanoseconds.
    var wallOffsetMax: UInt64
    /// The maximum error of a wall clock after a jump, in nanoseconds.
    var jumpMax: UInt64
    /// Whether a restart resets the monotonic clock.
    var rebootsClock: Bool
    /// Whether both clocks stop while the process is paused, as in a suspended virtual machine.
    /// Leases are unsafe in that case.
    var stopWithProcess = false
    /// The maximum delay of a tick.
    var tickDelayMax: UInt64
}

/// Pauses between two steps of a turn.
package struct StallOptions: Sendable {
    /// One in this many steps stalls; 0 disables these stalls.
    var oneIn: UInt64
    /// Replaces `oneIn` for the steps of a read and its reply, during which a lease can expire.
    var readOneIn: UInt64
    var length: ClosedRange<UInt64>
}

/// The interval and the duration of a class of fault.
package struct Fault: Sendable {
    var interval: ClosedRange<UInt64>
    var length: ClosedRange<UInt64>
}

package struct FaultOptions: Sendable {
    var crash: Fault?
    var powerLoss: Fault?
    var pause: Fault?
    /// A network partition.
    var cut: Fault?
    /// Random links delay their frames.
    var clog: Fault?
    /// All links of some nodes are clogged, then released node by node.
    var swizzle: Fault?
    var slowDisk: Fault?
    var hungDisk: Fault?
    /// Writes fail for lack of space, without a warning, and the process exits.
    var fullDisk: Fault?
    /// The disk reports low space, or none; with none, writes block instead of failing.
    var lowDiskSpace: Fault?
    /// Stored data is corrupted.
    var damage: Fault?
    /// A whole disk is lost.
    var wipe: Fault?
    var membership: Fault?
    /// A leadership transfer.
    var transfer: Fault?
    /// A wall clock jumps, or a monotonic clock changes its speed.
    var clock: Fault?
    /// A step of a rolling upgrade. If set, the initial nodes start with the first release.
    var upgrade: Fault?
    /// The links to a running node are reset, or refused.
    var falseAlarm: Fault?
    /// The only node that takes a false alarm for a death; `nil` for any.
    var misledNode: Int?
}

package struct ClientOptions: Sendable {
    var count: Int
    var thinkTime: ClosedRange<UInt64>
    var timeout: ClosedRange<UInt64>
    var latency: ClosedRange<UInt64>
    var lossPermille: UInt64
    /// The probability of sending a request to a random node instead of the last known leader.
    var randomTargetPermille: UInt64
    var triesMax: Int
    var keys: Int
    var subjects: Int
    var valueBytesMax: Int
    /// The idle timeouts of sessions.
    var idle: ClosedRange<UInt64>
    /// The absolute timeouts of sessions.
    var life: ClosedRange<UInt64>
    var keyLife: ClosedRange<UInt64>
    /// The relative frequency of each `Workload.Kind`.
    var weights: [Int]
    /// The probability that a login limits the number of its subject's sessions.
    var capPermille: UInt64
}

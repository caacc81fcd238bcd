// Simulates an old store whose memory is short. History gives way, writes wait for snapshots,
// followers refuse entries, and a replica gives up its state while it loads a snapshot.
//
// A run is shorter than any tombstone must stay, so its first state has a past.

import Bytes
import Checkers
import Keyspace
import NodeCore
import RaftCore
import Replica
import StateMachine

extension Simulator {
    var isShortOfMemory: Bool { options.seed % 5 == 4 && options.faults.upgrade == nil }

    /// The sessions of the past: one that lives under its third id, one that has ended within its
    /// policy's REMEMBER, and some that may be forgotten.
    private static let rotated = 1_000_000
    private static let remembered = 1_000_003
    private static let ended = 1_000_004..<1_000_012

    func initialStateMachine() -> StateMachine {
        var machine = Work.initialStateMachine()
        guard isShortOfMemory else { return machine }
        func go(daysBack days: UInt64) {
            let time = NodeClock.trueTime(at: 0).before(.seconds(days * 86_400))
            machine.beginEntry(at: time, commandCount: 0, index: 0)
        }
        func apply(_ call: SessionCall) {
            guard case .write(let command) = Work.session(subject: Work.subjectsMax, call).request
            else { return }
            _ = machine.apply(command)
        }
        go(daysBack: 30)
        var policy = SessionPolicy(name: Work.name(ofSubject: Work.subjectsMax), revision: 1)
        policy.tombstoneRetention = .seconds(20 * 86_400)
        _ = machine.apply(.setPolicy(policy))
        for session in [Self.rotated, Self.remembered] + Self.ended {
            apply(
                .create(SessionCreate(session: session, idle: 0, life: 90 * 86_400 * Time.second))
            )
        }
        for old in [Self.rotated, Self.rotated + 1] { apply(.rotate(old, to: old + 1, grace: 0)) }
        for session in Self.ended { apply(.revoke(session)) }
        go(daysBack: 10)
        apply(.revoke(Self.remembered))
        return machine
    }

    /// Called before each tick.
    func shortenMemory(of process: Process) {
        guard isShortOfMemory else { return }
        process.neighbors.update(process.core, at: now, on: process.id, isFull: phase == .safety)
    }

    func checkPast(in replica: Replica) {
        guard isShortOfMemory else { return }
        counts[.trimmedRecords] = max(counts[.trimmedRecords], UInt64(replica.trimmedCount))
        if case .ended = replica.machine.liveness(of: [Work.handle(Self.rotated)], now: .zero)[0] {
            fail("an old id no longer leads to its session")
        }
        if replica.machine.application(of: Work.handle(Self.remembered)) == nil {
            fail("a tombstone is gone within its policy's REMEMBER")
        }
    }

    /// Passes a received snapshot to the replica, in these runs after a time without a state.
    func load(_ machine: StateMachine, at mark: SnapshotMark, _ node: SimNode, _ process: Process) {
        guard isShortOfMemory,
            process.replica.releaseState(for: mark, into: &process.group.effects) != nil
        else {
            return process.replica.snapshotReceived(mark, machine)
        }
        counts[.statesReleased] += 1
        let wait = node.diskRandom.logUniform(Time.millisecond...Time.second)
        queue.schedule(
            .input(node.number, epoch: node.epoch, .snapshotLoaded(mark, machine)),
            at: now + wait
        )
    }
}

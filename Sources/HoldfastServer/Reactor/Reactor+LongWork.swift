// Keeps long commands out of the event loop. The state is a value whose copy shares its pages, so
// another thread can work on a copy while the loop goes on.
//
// A reactor runs one long read at a time. A read takes its copy only when it starts: all entries
// applied since it was allowed are committed, so the state can only be newer.
//
// Each long read or command can copy about 100 MiB. If the machine has no room for two of them, a
// node runs one at a time. If it has no room for one, reads first wait for some.

import Bytes
import ClusterConfig
import Commands
import HoldfastWire
import Keyspace
import NIOConcurrencyHelpers
import NIOCore
import NodeCore
import RaftCore
import Replica
import Requests
import StateMachine
import Synchronization

/// The long reads that wait for their turn.
struct LongReads {
    typealias Work = @Sendable () -> RESPValue

    fileprivate struct Read {
        let target: ReplyTarget
        let tick: Int
        /// Returns the work; `nil` if the read was passed on instead.
        let start: () -> Work?
    }

    fileprivate var waiting = CircularBuffer<Read>()
    fileprivate var isRunning = false
    fileprivate var lastEndTick = 0
}

extension Reactor {
    /// Queues a read that its group has allowed.
    func readLater(_ request: GroupRequest, in group: LocalGroup, now: MachineTime) {
        let allowedAt = group.replica.applied
        readLater(for: request.target) { [unowned self] in
            // The replica may have been dropped meanwhile, or may be loading a snapshot.
            guard group.replica.applied >= allowedAt, group.replica.hasState else {
                submit(request)
                return nil
            }
            if case .read(let read, _) = request.action {
                return { [machine = group.replica.machine] in read(machine) }
            }
            let (action, keyspace) = (request.action, group.replica.machine.keyspace)
            return { action.read(keyspace, now: max(now, keyspace.time)) }
        }
    }

    func readLater(for target: ReplyTarget, _ start: @escaping () -> LongReads.Work?) {
        guard longReads.waiting.count < Limits.longReadsMax else { return refuseLongRead(target) }
        longReads.waiting.append(LongReads.Read(target: target, tick: ticks, start: start))
        continueLongReads()
    }

    /// Starts the next long read, if it may run. Also called each tick.
    func continueLongReads() {
        let timing = node.configuration.timing
        while let read = longReads.waiting.first,
            ticks - read.tick > timing.parkingTicks + timing.commitTicks
        {
            refuseLongRead(longReads.waiting.removeFirst().target)
        }
        // Give the clients time to take the replies that are waiting.
        guard !areClientsShortOfMemory || ticks - longReads.lastEndTick >= Limits.longReadPauseTicks
        else { return }
        while !longReads.isRunning, !core.isStopped, let read = longReads.waiting.first {
            let isDue = ticks - read.tick >= min(Limits.longReadRoomTicks, timing.parkingTicks)
            guard isDue || machineRoom >= Price.budget.reply else { return }
            longReads.waiting.removeFirst()
            let isGone = read.target.reactor == index && view.clients[read.target.connection] == nil
            guard !isGone, let work = read.start() else { continue }
            longReads.isRunning = true
            runLong(work) { [self] reply in
                longReads.isRunning = false
                longReads.lastEndTick = ticks
                core.send(reply, to: read.target)
                continueLongReads()
            }
        }
    }

    private func runLong<Value: Sendable>(
        _ work: @escaping @Sendable () -> Value,
        then finish: @escaping (Value) -> Void
    ) {
        let isShort = machineRoom < 2 * Price.budget.reply
        node.longWorkCount.add(1, ordering: .relaxed)
        Background.run(on: loop, serially: isShort, work) { [self] in
            measureProcess()
            node.longWorkCount.subtract(1, ordering: .relaxed)
            finish($0)
        }
    }

    private func refuseLongRead(_ target: ReplyTarget) {
        let error = ErrorReply.notDone(
            "OVERLOADED too many large reads wait",
            advice: ". Try later; read large keys in pages, with HSCAN or SSCAN"
        )
        core.send(RESPValue(error), to: target)
    }

    func run(_ command: LongCommand, of group: LocalGroup) {
        // In a box, so that no closure keeps the old state alive, and frees it in the loop.
        let box = NIOLockedValueBox<LongCommand?>(command)
        runLong({ box.withLockedValue { $0?.run() } }) { [self] _ in
            box.withLockedValue { command in
                if var finished = command.take() {
                    group.replica.finished(&finished)
                    command = finished
                }
                Background.release(&command, leaving: nil)
            }
            core.markDirty(group)
        }
    }
}

// Keeps long commands out of the event loop. The state is a value whose copy shares its pages, so
// another thread can work on a copy while the loop goes on.
//
// A reactor runs one long read at a time. A read takes its copy only when it starts: all entries
// applied since it was allowed are committed, so the state can only be newer.
//
// `MemoryGovernor` decides whether such work may run beside other, and whether a read first waits.

import Commands
package import HoldfastWire
import Keyspace
import NIOConcurrencyHelpers
import NIOCore
import RaftCore
import Replica
package import Requests
import StateMachine

/// The long reads that wait for their turn.
struct LongReads {
    fileprivate struct Read {
        let target: ReplyTarget
        let tick: Int
        let copiedBytes: Int?
        /// Returns the work; `nil` if the read was passed on instead.
        let start: () -> ReactorCore.LongRead?
    }

    fileprivate var waiting = CircularBuffer<Read>()
    fileprivate var isRunning = false
    fileprivate var lastEndTick = 0
    /// The last tick at which snapshots were about to make room.
    fileprivate var lastFreeingTick = 0
}

extension ReactorCore {
    package typealias LongRead = @Sendable () -> RESPValue

    /// Queues a read that its group has allowed.
    func readLater(_ request: GroupRequest, in group: LocalGroup, now: MachineTime) {
        let allowedAt = group.replica.applied
        let bytes =
            memory.limit == 0
            ? 0 : group.replica.inspect { request.action.copiedBytes(in: $0.machine) }
        readLater(for: request.target, copying: bytes) { [unowned self] in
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

    /// `bytes` is the most memory that the read copies; `nil` if that is not known.
    package func readLater(
        for target: ReplyTarget,
        copying bytes: Int?,
        _ start: @escaping () -> LongRead?
    ) {
        guard memory.longReads.waiting.count < Limits.longReadsMax else {
            return refuseLongRead(target)
        }
        memory.longReads.waiting.append(
            LongReads.Read(target: target, tick: ticks, copiedBytes: bytes, start: start)
        )
        continueLongReads()
    }

    /// Starts the next long read, if it may run. Also called each tick.
    func continueLongReads() {
        while let read = memory.longReads.waiting.first,
            ticks - read.tick > timeouts.parking + timeouts.commit
        {
            refuseLongRead(memory.longReads.waiting.removeFirst().target)
        }
        // Give the clients time to take the replies that are waiting.
        guard
            !memory.permissions.slowsClients
                || ticks - memory.longReads.lastEndTick >= Limits.longReadPauseTicks
        else { return }
        while !memory.longReads.isRunning, !isStopped, let read = takeLongRead() {
            let isGone = read.target.reactor == index && view.clients[read.target.connection] == nil
            guard !isGone, let work = read.start() else { continue }
            memory.longReads.isRunning = true
            runLong(work, copying: read.copiedBytes) { [self] reply in
                memory.longReads.isRunning = false
                memory.longReads.lastEndTick = ticks
                send(reply, to: read.target)
                continueLongReads()
            }
        }
    }

    /// Removes the first read that fits. A read that waits does not stop the writes, so it may find
    /// no room in time.
    private func takeLongRead() -> LongReads.Read? {
        guard !memory.longReads.waiting.isEmpty else { return nil }
        let permissions = shared.memory.withLockedValue(\.permissions)
        if permissions.groups.isFreeing { memory.longReads.lastFreeingTick = ticks }
        let since = memory.longReads.lastFreeingTick
        let first = memory.longReads.waiting.indices.prefix(Limits.passedLongReadsMax).first {
            let read = memory.longReads.waiting[$0]
            let isOverdue =
                ticks - max(read.tick, since) >= min(Limits.longReadRoomTicks, timeouts.parking)
            let allowed = isOverdue ? permissions.overdueReadBytes : permissions.readBytes
            return read.copiedBytes ?? .max <= allowed
        }
        return first.map { memory.longReads.waiting.remove(at: $0) }
    }

    private func runLong<Value: Sendable>(
        _ work: @escaping @Sendable () -> Value,
        copying bytes: Int?,
        then finish: @escaping (Value) -> Void
    ) {
        let isSerial = shared.memory.withLockedValue { $0.beginLongWork(copying: bytes) }
        host.runInBackground(work, serially: isSerial) { [self] in
            readProcess()
            shared.memory.withLockedValue { $0.endLongWork(copying: bytes) }
            finish($0)
        }
    }

    private func refuseLongRead(_ target: ReplyTarget) {
        let error = ErrorReply.notDone(
            "OVERLOADED too many large reads wait, or too little memory is free for this one",
            advice: ". Try later; read large keys in pages, with HSCAN or SSCAN"
        )
        send(RESPValue(error), to: target)
    }

    func run(_ command: LongCommand, of group: LocalGroup) {
        // In a box, so that no closure keeps the old state alive, and frees it in the loop.
        let box = NIOLockedValueBox<LongCommand?>(command)
        runLong({ box.withLockedValue { $0?.run() } }, copying: command.copiedBytes) { [self] _ in
            box.withLockedValue { command in
                if var finished = command.take() {
                    group.replica.finished(&finished)
                    command = finished
                }
                host.releaseInBackground(&command)
            }
            markDirty(group)
        }
    }
}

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
import Replica
package import Requests
import StateMachine

struct LongReads {
    /// The most memory that a read copies.
    fileprivate enum Size {
        case known(Int)
        /// Returns the work that finds it out. That is needed only while memory is short.
        case unknown(() -> @Sendable () -> Int)

        var bytes: Int? { if case .known(let bytes) = self { bytes } else { nil } }
    }

    fileprivate struct Read {
        let target: ReplyTarget
        let tick: Int
        var size: Size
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
        queueRead(for: request.target, size(of: request.action, in: group)) { [unowned self] in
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

    private func size(of action: Action, in group: LocalGroup) -> LongReads.Size {
        guard memory.limit > 0 else { return .known(0) }
        guard action.isSlowToPrice else {
            return .known(group.replica.inspect { action.copiedBytes(in: $0.machine) })
        }
        return .unknown { { [machine = group.replica.machine] in action.copiedBytes(in: machine) } }
    }

    /// Queues a read that needs little memory.
    package func readLater(for target: ReplyTarget, _ start: @escaping () -> LongRead?) {
        queueRead(for: target, .known(0), start)
    }

    private func queueRead(
        for target: ReplyTarget,
        _ size: LongReads.Size,
        _ start: @escaping () -> LongRead?
    ) {
        guard memory.longReads.waiting.count < Limits.longReadsMax else {
            return refuseLongRead(target)
        }
        memory.longReads.waiting.append(
            LongReads.Read(target: target, tick: ticks, size: size, start: start)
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
        while !memory.longReads.isRunning, !isStopped, var read = takeLongRead() {
            let isGone = read.target.reactor == index && view.clients[read.target.connection] == nil
            guard !isGone else { continue }
            if case .unknown(let pricing) = read.size,
                shared.memory.withLockedValue(\.permissions).readBytes < .max
            {
                runForRead(pricing(), copying: 0) { [self] bytes in
                    read.size = .known(bytes)
                    let waiting = memory.longReads.waiting
                    let place = waiting.firstIndex { $0.tick >= read.tick } ?? waiting.endIndex
                    memory.longReads.waiting.insert(read, at: place)
                }
            } else if let work = read.start() {
                runForRead(work, copying: read.size.bytes) { [self] reply in
                    memory.longReads.lastEndTick = ticks
                    send(reply, to: read.target)
                }
            }
        }
    }

    private func runForRead<Value: Sendable>(
        _ work: @escaping @Sendable () -> Value,
        copying bytes: Int?,
        then finish: @escaping (Value) -> Void
    ) {
        memory.longReads.isRunning = true
        runLong(work, copying: bytes) { [self] in
            memory.longReads.isRunning = false
            finish($0)
            continueLongReads()
        }
    }

    /// Removes the first read that fits, or whose size is unknown. A read that waits does not stop
    /// the writes, so it may find no room in time.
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
            return read.size.bytes ?? 0 <= allowed
        }
        if first == nil { shared.memory.withLockedValue { $0.hasWaitingRead = true } }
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

// Encodes a snapshot section by section from a frozen copy of the state machine, so that the caller
// can stream it to disk or to a peer at its own pace, even on another thread, while the group
// continues to apply entries. `SnapshotFormat.swift` describes the format.

import Bytes
import Keyspace

package struct SnapshotEncoder: Sendable {
    private let machine: StateMachine
    private var stage = SnapshotSection.header
    /// The next record, entry of the free stack, event chunk, sender or mark to encode,
    /// depending on `stage`.
    private var position = 0
    /// The wheel slot and the timer to encode next. A `nil` timer means the start of the slot.
    private var slot = 0
    private var timer: UInt32?
    /// The digest sum of the records written so far.
    private var digestSum: UInt64 = 0
    private var isDone = false
    /// The last section. Its storage serves the next, if the caller has released it.
    private var buffer = ByteWriter()

    private static let fullBytes = SnapshotFormat.frameBytes + Limits.snapshotSectionBytes

    /// Creates an encoder. Copying the state machine is cheap, because its pages are copy-on-write.
    package init(_ machine: StateMachine) { self.machine = machine }

    /// Whether the encoded records match the running digest; valid after the last section. If
    /// `false`, memory is corrupted and no node could load the snapshot.
    package var isIntact: Bool { digestSum == machine.records.digestSum }

    /// Returns the next framed section, or `nil` after the last. The snapshot is their
    /// concatenation.
    package mutating func next() -> [UInt8]? {
        guard !isDone else { return nil }
        let tag = stage
        var body = exchange(&buffer, with: ByteWriter())
        body.removeAll()
        body.write(tag.rawValue)
        // For the length and the checksum.
        body.write(UInt64(0))
        switch tag {
        case .header: writeHeader(&body)
        case .records: writeRecords(&body)
        case .free: writeFree(&body)
        case .timers: writeTimers(&body)
        case .events: writeEvents(&body)
        case .senders: writeSenders(&body)
        case .marks: writeMarks(&body)
        case .proxies: writeProxies(&body)
        case .end:
            body.write(machine.digest.rawValue)
            isDone = true
        }
        let seed = CRC32C.checksum(CollectionOfOne(tag.rawValue))
        let checksum = CRC32C.checksum(body.bytes[SnapshotFormat.frameBytes...], seed: seed)
        body.overwrite(UInt32(body.count - SnapshotFormat.frameBytes), at: 1)
        body.overwrite(checksum, at: 5)
        buffer = body
        return body.bytes
    }

    private mutating func writeHeader(_ body: inout ByteWriter) {
        if machine.level == .first {
            body.write(SnapshotFormat.firstVersion)
        } else {
            body.write(SnapshotFormat.version)
            body.write(machine.level.rawValue)
        }
        machine.keyspace.seed.encode(into: &body)
        body.writeVarint(machine.time.millisecondsSince1970)
        body.writeVarint(machine.nextSequence)
        for counter in machine.counters.words { body.writeVarint(counter) }
        body.writeCount(machine.records.slots)
        body.writeVarint(machine.records.wheel.current.millisecondsSince1970)
        body.writeCount(machine.records.wheel.pendingLevel)
        // Stored as the record number plus one; 0 if no sweep is running.
        body.writeVarint(machine.sweep.map { UInt64($0) + 1 } ?? 0)
        body.write(machine.events.lastID)
        body.write(machine.events.lastDroppedID)
        machine.policies.encode(into: &body)
        if machine.level > .first { machine.users.encode(into: &body) }
        if machine.level >= .third {
            body.write(machine.isTogether)
            for word in machine.keyspace.words { body.writeVarint(word) }
        }
        if machine.level >= .fourth {
            for word in machine.signals.words { body.writeVarint(word) }
            machine.applications.encode(into: &body)
        }
        if machine.level >= .seventh {
            body.write(machine.dateOffset.word)
            body.writeVarint(machine.signals.restoredAt.millisecondsSince1970)
        }
        machine.keyspace.sessionKeys.encodeHeader(into: &body)
        stage = .records
    }

    private mutating func writeRecords(_ body: inout ByteWriter) {
        while position < machine.records.slots, body.count < Self.fullBytes {
            let id = RecordID(position)
            let payload = machine.records.payload(id)
            body.writeLengthPrefixed(payload[...])
            if !payload.isEmpty {
                // Stored as the deadline plus one; 0 if there is no deadline.
                let deadline = machine.records.deadline(id)
                body.writeVarint(deadline.map { $0.millisecondsSince1970 + 1 } ?? 0)
                digestSum &+= DigestFunction.contribution(payload, deadline: deadline)
            }
            position += 1
        }
        guard position == machine.records.slots else { return }
        stage = .free
        position = 0
    }

    private mutating func writeFree(_ body: inout ByteWriter) {
        while position < machine.records.free.count, body.count < Self.fullBytes {
            body.writeVarint(UInt64(machine.records.free[position]))
            position += 1
        }
        guard position == machine.records.free.count else { return }
        stage = .timers
    }

    private mutating func writeTimers(_ body: inout ByteWriter) {
        let wheel = machine.records.wheel
        while slot < TimerWheel.slotCount, body.count < Self.fullBytes {
            let run = nextRun(in: wheel)
            guard !run.timers.isEmpty else { continue }
            body.writeCount(run.slot)
            body.writeCount(run.timers.count)
            for timer in run.timers { body.writeVarint(UInt64(timer)) }
        }
        guard slot == TimerWheel.slotCount else { return }
        stage = .events
        position = 0
    }

    private mutating func writeEvents(_ body: inout ByteWriter) {
        let chunks = machine.events.chunks
        while position < chunks.count, body.count < Self.fullBytes {
            body.writeLengthPrefixed(chunks[position].bytes[...])
            position += 1
        }
        guard position == chunks.count else { return }
        stage = machine.receipts[0].senders.isEmpty ? stageAfterSenders : .senders
        position = 0
    }

    private mutating func writeSenders(_ body: inout ByteWriter) {
        let senders = machine.receipts[0].senders
        while position < senders.count, body.count < Self.fullBytes {
            senders[position].encode(into: &body)
            position += 1
        }
        guard position == senders.count else { return }
        stage = stageAfterSenders
        position = 0
    }

    private var stageAfterSenders: SnapshotSection {
        machine.keyspace.sessionKeys.memoryBytes == 0 ? stageAfterMarks : .marks
    }

    private var stageAfterMarks: SnapshotSection { machine.receipts.count == 1 ? .end : .proxies }

    private mutating func writeMarks(_ body: inout ByteWriter) {
        let next = machine.keyspace.sessionKeys.encodeMarks(
            from: position,
            into: &body,
            bytes: Self.fullBytes
        )
        position = next ?? 0
        if next == nil { stage = stageAfterMarks }
    }

    /// Writes the table of one application.
    private mutating func writeProxies(_ body: inout ByteWriter) {
        position += 1
        for sender in machine.receipts[position].senders {
            body.write(machine.receipts[position].application?.number ?? 0)
            sender.encode(into: &body)
        }
        if position == machine.receipts.count - 1 { stage = .end }
    }

    /// Returns up to 4,096 timers of the current slot's list; moves to the next slot at the end of
    /// the list.
    private mutating func nextRun(in wheel: TimerWheel) -> (slot: Int, timers: [UInt32]) {
        let runSlot = slot
        var timers: [UInt32] = []
        var cursor = timer ?? wheel.first(inSlot: slot)
        while let next = cursor, timers.count < 4_096 {
            timers.append(next)
            cursor = wheel.timer(after: next)
        }
        timer = cursor
        if cursor == nil { slot += 1 }
        return (runSlot, timers)
    }
}

extension StateMachine {
    /// About the size of a snapshot. A record also has a length, a deadline and a timer.
    package var snapshotBytes: Int {
        1 + records.payloadBytes + 11 * records.count + events.byteCount
    }

}

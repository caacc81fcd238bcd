// Decodes a snapshot incrementally, from chunks of any size (see `SnapshotFormat`). The
// sections come in this order:
//
//     header    the cluster level (feature version), time, counters, policies and users
//     records   each session, tombstone (an ended session), user agent, key or member, by number
//     free      the unused record numbers, in the order of the free list
//     timers    for each slot of the timer wheel, the numbers of the records that expire in it
//     events    the event log
//     senders   the receipts of forwarded writes
//     marks     the marks of deleted session keys
//     proxies   the receipts of the proxies' writes
//     end       the state digest, a hash of the contents (`StateDigest`)
//
// The bytes come from a disk or a peer, and an inconsistent state machine would trap later. So
// besides the checksum of each section, the decoder checks that:
// - records are well formed, and their keys, handles and sequence numbers are unique
// - each record number that the header announces is either used or free
// - each session's deadline is the one that its timeouts imply
// - each shared user agent has sessions, and each reference leads to one
// - each timer is in a wheel slot that fits its deadline
// - the state digest matches

package import Bytes
import Keyspace

/// Builds a state machine from the sections of a snapshot.
package struct SnapshotDecoder: Sendable {
    /// Bytes of an incomplete section.
    private var buffer: [UInt8] = []
    private var lastSection = SnapshotSection.header
    private var machine: StateMachine?
    /// The number of records, used or free, that the header announced.
    private var announcedRecordCount = 0
    /// Sessions decoded so far, with the sequence numbers that order them.
    private var decodedSessions: [(sequence: UInt64, record: RecordID)] = []
    /// The sequence numbers of session ids that a rotation replaced, read from their tombstones.
    private var rotatedSequences: [UInt64] = []
    /// The state of each record number that was read so far.
    private var recordStates: [RecordState] = []
    /// The wheel slot whose list is being restored (-1 before the first), and the last timer added
    /// to that list.
    private var wheelSlot = -1
    private var lastTimer: UInt32?
    /// The digest from the last section; `nil` until that section is read.
    private var digest: StateDigest?

    /// Whether a record number is in use and, if not, whether the snapshot's free list contains it.
    private enum RecordState { case used, freeUnlisted, freeListed }

    package init() {}

    /// Decodes the next chunk of the snapshot, which may end within a section.
    package mutating func append(_ bytes: ArraySlice<UInt8>) throws(DecodeError) {
        buffer.append(contentsOf: bytes)
        var reader = ByteReader(buffer)
        var consumed = 0
        while reader.remaining >= SnapshotFormat.frameBytes {
            let byte = try reader.readUInt8()
            let length = Int(try reader.readUInt32())
            let checksum = try reader.readUInt32()
            guard let tag = SnapshotSection(rawValue: byte) else { throw .unknownTag(byte) }
            guard length <= Limits.sectionBytesMax else { throw .tooLarge(length) }
            guard reader.remaining >= length else { break }
            let body = try reader.readBytes(count: length)
            let seed = CRC32C.checksum(CollectionOfOne(byte))
            guard CRC32C.checksum(body, seed: seed) == checksum else { throw .checksumMismatch }
            try readSection(tag, ByteReader(body))
            consumed += SnapshotFormat.frameBytes + length
        }
        buffer.removeFirst(consumed)
    }

    /// Runs the final checks and returns the state machine. Call it after the last chunk.
    package consuming func finish() throws(DecodeError) -> StateMachine {
        guard buffer.isEmpty else { throw .truncated }
        guard let digest, var machine else { throw .truncated }
        guard recordStates.count == announcedRecordCount else {
            throw .invalid("fewer records than announced")
        }
        // Each record with a deadline must have a timer.
        let deadlineCount = (0..<machine.records.slots).count { index in
            machine.records.deadline(RecordID(index)) != nil
        }
        guard deadlineCount == machine.records.wheel.count else {
            throw .invalid("a timer is missing")
        }
        guard !recordStates.contains(.freeUnlisted) else {
            throw .invalid("a free record number is missing")
        }
        // Rebuild the subject index, which lists sessions in the order of their sequence numbers.
        decodedSessions.sort { $0.sequence < $1.sequence }
        for (index, session) in decodedSessions.enumerated() {
            let isAscending = index == 0 || decodedSessions[index - 1].sequence < session.sequence
            guard isAscending, session.sequence < machine.nextSequence else {
                throw .invalid("duplicate or unissued sequence number")
            }
            machine.restoreSubject(of: session.record)
            let view = SessionView(payload: machine.records.payload(session.record))
            try machine.agents.restoreUse(by: view, in: machine.records)
        }
        guard machine.agents.areAllUsed else { throw .invalid("a user agent without sessions") }
        try checkRotatedSequencesAreUnique()
        guard machine.keyspace.areMembersOwned else {
            throw .invalid("members do not match their keys")
        }
        machine.keyspace.restoreCounts()
        guard machine.events.isFullyRestored else { throw .invalid("events are missing") }
        guard machine.digest == digest else { throw .invalid("state digest mismatch") }
        return machine
    }

    /// Checks that no rotated id shares its sequence number with a session or another rotated id.
    /// `decodedSessions` must be sorted.
    private mutating func checkRotatedSequencesAreUnique() throws(DecodeError) {
        rotatedSequences.sort()
        var position = 0
        for (index, sequence) in rotatedSequences.enumerated() {
            while position < decodedSessions.count, decodedSessions[position].sequence < sequence {
                position += 1
            }
            let isSession =
                position < decodedSessions.count && decodedSessions[position].sequence == sequence
            guard !isSession, index == 0 || rotatedSequences[index - 1] < sequence else {
                throw .invalid("duplicate sequence number")
            }
        }
    }

    /// Checks that a section is in order, and decodes it.
    private mutating func readSection(
        _ tag: SnapshotSection,
        _ body: ByteReader
    ) throws(DecodeError) {
        guard digest == nil, tag >= lastSection else { throw .invalid("a section out of order") }
        // The header must come first, and only once.
        guard (tag == .header) == (machine == nil) else {
            throw .invalid("missing or duplicate header")
        }
        lastSection = tag
        var body = body
        switch tag {
        case .header: try readHeader(&body)
        case .records: while !body.isAtEnd { try readRecord(&body) }
        case .free: while !body.isAtEnd { try readFreeRecordNumber(&body) }
        case .timers: while !body.isAtEnd { try readTimers(&body) }
        case .events:
            while !body.isAtEnd {
                let chunk = try body.readLengthPrefixed(limit: body.remaining)
                try machine?.events.restore(chunk)
            }
        case .senders: while !body.isAtEnd { try machine?.receipts[0].restore(from: &body) }
        case .proxies:
            while !body.isAtEnd,
                let table = machine?.receiptTable(of: try ApplicationID(from: &body))
            {
                try machine?.receipts[table].restore(from: &body)
            }
        case .marks:
            while !body.isAtEnd { try machine?.keyspace.sessionKeys.restoreMark(from: &body) }
        case .end:
            digest = StateDigest(rawValue: try body.readUInt64())
            try body.expectEnd()
        }
    }

    /// Reads the header, and creates a state machine that has no records yet.
    private mutating func readHeader(_ body: inout ByteReader) throws(DecodeError) {
        let clusterLevel = try readClusterLevel(&body)
        let seed = try HashSeed(from: &body)
        var machine = StateMachine(seed: seed, level: clusterLevel)
        machine.time = try body.readTime()
        machine.nextSequence = try body.readVarint()
        // A real counter never reaches 2^63. Rejecting larger values prevents a later overflow.
        guard machine.nextSequence <= UInt64.max / 2 else {
            throw .invalid("sequence number out of range")
        }
        var counterValues: [UInt64] = []
        for _ in 0..<Counters.wordCount { counterValues.append(try body.readVarint()) }
        machine.counters = Counters(words: counterValues)
        announcedRecordCount = try body.readCount(limit: KeyspaceLimits.recordSlots)
        let wheelTime = try body.readTime()
        guard wheelTime <= machine.time else { throw .invalid("timer wheel ahead of machine time") }
        machine.records.wheel.current = wheelTime
        machine.records.wheel.pendingLevel = try body.readCount(limit: TimerWheel.levels - 1)
        // After a policy has changed, a sweep applies it to all sessions. This is the number of the
        // sweep's next record, plus one; 0 if no sweep is running.
        let sweep = try body.readCount(limit: announcedRecordCount + 1)
        machine.sweep = sweep == 0 ? nil : RecordID(sweep - 1)
        let lastEventID = try body.readEventID()
        machine.events = try EventLog(lastID: lastEventID, lastDroppedID: try body.readEventID())
        machine.events.keepsRareEvents = clusterLevel.has(.rareEvents)
        machine.policies = try PolicyTable(from: &body, at: clusterLevel)
        if clusterLevel > .first { machine.users = try UserTable(from: &body, at: clusterLevel) }
        if clusterLevel >= .third {
            machine.isTogether = try body.readFlag()
            try machine.keyspace.restoreWords(from: &body, slots: announcedRecordCount)
        }
        if clusterLevel >= .fourth {
            machine.signals = try Signals(from: &body)
            machine.applications = try ApplicationTable(from: &body)
            if clusterLevel >= .seventh {
                machine.keyspace.dateOffset = try DateOffset(from: &body)
                machine.signals.restoredAt = try body.readTime()
            }
            try machine.keyspace.sessionKeys.restoreHeader(from: &body)
        }
        try body.expectEnd()
        self.machine = machine
    }

    /// Reads the format version and the cluster level. The first version stores no level.
    private func readClusterLevel(_ body: inout ByteReader) throws(DecodeError) -> ClusterLevel {
        let version = try body.readUInt8()
        guard version != SnapshotFormat.firstVersion else { return .first }
        guard version == SnapshotFormat.version else { throw .unknownTag(version) }
        let level = ClusterLevel(rawValue: try body.readUInt8())
        guard level > .first else {
            throw .invalid("snapshot version does not match the cluster level")
        }
        guard level <= .latest else { throw .newerLevel(level) }
        return level
    }

    /// Reads the next record. A length of 0 marks a free record number.
    private mutating func readRecord(_ body: inout ByteReader) throws(DecodeError) {
        guard recordStates.count < announcedRecordCount else {
            throw .invalid("more records than announced")
        }
        let limit = ValueLayout.headerBytesMax + KeyspaceLimits.keyBytes + KeyspaceLimits.valueBytes
        let bytes = try body.readLengthPrefixed(limit: limit)
        guard !bytes.isEmpty else {
            machine?.records.restore(nil)
            recordStates.append(.freeUnlisted)
            return
        }
        // Stored as the deadline plus one; 0 if there is no deadline.
        let deadlinePlusOne = try body.readVarint()
        guard deadlinePlusOne <= MachineTime.latest.millisecondsSince1970 + 1 else {
            throw .invalid("deadline out of range")
        }
        let deadline =
            deadlinePlusOne == 0 ? nil : MachineTime(millisecondsSince1970: deadlinePlusOne - 1)
        let record = RecordID(recordStates.count)
        recordStates.append(.used)
        let sequence = try machine?.restore(record, payload: Array(bytes), deadline: deadline)
        if let sequence { decodedSessions.append((sequence, record)) }
        if bytes.first == RecordKind.tombstone.rawValue { try collectRotation(of: record) }
    }

    /// Collects the sequence number of a rotated id, if `tombstone` links to a successor. Throws if
    /// the successor's sequence number was never issued.
    private mutating func collectRotation(of tombstone: RecordID) throws(DecodeError) {
        guard let payload = machine?.records.payload(tombstone),
            let link = TombstoneView(payload: payload).link
        else { return }
        guard link.sequence < (machine?.nextSequence ?? 0) else {
            throw .invalid("a successor with an unissued sequence number")
        }
        rotatedSequences.append(link.rotatedSequence)
    }

    /// Reads the next entry of the free list.
    private mutating func readFreeRecordNumber(_ body: inout ByteReader) throws(DecodeError) {
        guard recordStates.count == announcedRecordCount else {
            throw .invalid("fewer records than announced")
        }
        let id = try body.readCount(limit: KeyspaceLimits.recordSlots)
        guard id < announcedRecordCount, recordStates[id] == .freeUnlisted else {
            throw .invalid("not a free record number")
        }
        recordStates[id] = .freeListed
        machine?.records.restoreFree(RecordID(id))
    }

    /// Reads a run of timers of one wheel slot. A long list is split into several runs.
    private mutating func readTimers(_ body: inout ByteReader) throws(DecodeError) {
        let slot = try body.readCount(limit: TimerWheel.slotCount - 1)
        guard slot >= wheelSlot else { throw .invalid("wheel slots out of order") }
        if slot != wheelSlot { lastTimer = nil }
        wheelSlot = slot
        let count = try body.readCount(limit: KeyspaceLimits.recordSlots)
        for _ in 0..<count {
            let id = UInt32(try body.readCount(limit: KeyspaceLimits.recordSlots))
            try machine?.records.wheel.restore(id, inSlot: slot, after: lastTimer)
            lastTimer = id
        }
    }
}

extension StateMachine {

    /// Appends a record; `record` must be the next number. Returns the sequence number of a
    /// session, and `nil` for other records.
    fileprivate mutating func restore(
        _ record: RecordID,
        payload: [UInt8],
        deadline: MachineTime?
    ) throws(DecodeError) -> UInt64? {
        guard let kind = RecordKind(rawValue: payload[0]) else { throw .unknownTag(payload[0]) }
        switch kind {
        case .value, .string, .hash, .set, .list, .member, .remains, .attachment:
            try keyspace.restore(payload, kind, deadline: deadline)
            return nil
        case .agent:
            guard level >= .fourth, SharedAgents.isWellFormed(payload, deadline: deadline) else {
                throw .invalid("malformed user agent")
            }
            records.restore((payload, nil))
            try agents.restore(record, in: keyspace)
            return nil
        case .devices:
            let known = try KnownDevices(payload)
            guard level >= .fourth, known.deadline == deadline,
                devicesRecord(of: known.subject, in: known.application) == nil
            else { throw .invalid("malformed devices") }
            records.restore((payload, deadline))
            sessionUsage.count(payload, sign: 1)
            deviceIndex.insert(record, hash: hash(known.subject, in: known.application))
            return nil
        case .session:
            guard SessionLayout.isWellFormedSession(payload) else {
                throw .invalid("malformed session")
            }
            let view = SessionView(payload: payload)
            guard view.timer == deadline else {
                throw .invalid("deadline does not match the session")
            }
            guard view.isWithinSizeLimit else { throw .tooLarge(view.bytes) }
            try restoreSessionOrTombstone(of: record, payload, deadline)
            return view.sequence
        case .tombstone:
            guard SessionLayout.isWellFormedTombstone(payload), deadline != nil else {
                throw .invalid("malformed tombstone")
            }
            try restoreSessionOrTombstone(of: record, payload, deadline)
            tombstones += 1
            return nil
        }
    }

    /// Appends the record, and indexes it by its handle.
    private mutating func restoreSessionOrTombstone(
        of record: RecordID,
        _ payload: [UInt8],
        _ deadline: MachineTime?
    ) throws(DecodeError) {
        let handle = SessionLayout.handle(of: payload)
        let hash = hash(handle)
        guard storedRecord(handle, hash: hash) == nil else { throw .invalid("duplicate handle") }
        guard level >= .fourth || ApplicationID(ofRecord: payload) == .default else {
            throw .invalid("an application below its level")
        }
        records.restore((payload, deadline))
        sessionUsage.count(payload, sign: 1)
        sessions.insert(record, hash: hash)
    }

    /// Adds a session to its subject's list. Must be called in order of sequence number.
    mutating func restoreSubject(of record: RecordID) {
        let session = SessionView(payload: records.payload(record))
        let hash = hash(session.subject, in: session.application)
        subjects.append(record, subject: session.subject, hash: hash, in: records)
    }
}

// A lock on a session, for work that must not run twice at the same time.
//
//     free -- LOCK --> held -- UNLOCK, or its lease expires --> free
//                        `---- LOCK by others --> they wait in a queue
//
// The lock is a lease, because its holder may crash. Each grant has a strictly increasing fencing
// number. A holder may be paused past the end of its lease without noticing, so it sends the number
// with each write made under the lock, and the target system rejects lower numbers. A free lock is
// reserved for the first caller in the queue, as long as that caller keeps polling.

import Bytes
package import Keyspace

/// Requests a session's lock, or polls for it while queued.
package struct LockSession: Equatable, Sendable {
    package var id: HashedID
    /// Identifies the caller across retries, so that it keeps its position in the queue.
    package var request: RequestID
    /// Maximum time to hold the lock; greater than zero.
    package var lease: Milliseconds
    /// Whether the caller queues if the lock is held. If `false`, the caller gives up its position
    /// in the queue.
    package var waits: Bool

    package init(id: HashedID, request: RequestID, lease: Milliseconds, waits: Bool) {
        self.id = id
        self.request = request
        self.lease = lease
        self.waits = waits
    }

    func encode(into writer: inout ByteWriter) {
        writer.write(id)
        writer.write(request)
        writer.writeVarint(lease.count)
        writer.write(waits)
    }

    init(from reader: inout ByteReader) throws(DecodeError) {
        id = try reader.readID()
        guard let request = try reader.readRequest() else {
            throw .invalid("a lock request without an id")
        }
        self.request = request
        lease = Milliseconds(try reader.readVarint())
        waits = try reader.readFlag()
    }
}

/// Releases a lock before its lease expires.
package struct UnlockSession: Equatable, Sendable {
    package var id: HashedID
    package var fence: UInt64

    package init(id: HashedID, fence: UInt64) {
        self.id = id
        self.fence = fence
    }

    func encode(into writer: inout ByteWriter) {
        writer.write(id)
        writer.writeVarint(fence)
    }

    init(from reader: inout ByteReader) throws(DecodeError) {
        id = try reader.readID()
        fence = try reader.readVarint()
    }
}

/// The holder of a session's lock, and the queue for it.
struct SessionLock: Equatable, Sendable {
    /// A caller's hold on the lock, or its position in the queue.
    struct Claim: Equatable, Sendable {
        var request: RequestID
        /// For the holder, the end of the lease. For a waiting caller, when it loses its position
        /// unless it retries.
        var until: MachineTime
    }

    /// The fencing number of the last grant; 0 before the first.
    var fence: UInt64 = 0
    var holder: Claim?
    /// Waiting callers, next one first.
    var queue: [Claim] = []

    mutating func removeExpired(at time: MachineTime) {
        if let holder, holder.until <= time { self.holder = nil }
        queue.removeAll { $0.until <= time }
    }
}

extension StateMachine {
    mutating func apply(_ lock: LockSession) -> Outcome {
        guard lock.lease > .zero else { return .refused(.zeroLifetime) }
        return withLiveSession(lock.id) { $0.lock($1, lock) }
    }

    mutating func apply(_ unlock: UnlockSession) -> Outcome {
        withLiveSession(unlock.id) { $0.unlock($1, unlock.fence) }
    }

    /// Grants the lock if it is free and no other caller is ahead. Otherwise queues the caller if
    /// it asked to wait and the queue is not full. A retry by the holder returns the same grant,
    /// without extending the lease.
    private mutating func lock(_ record: RecordID, _ request: LockSession) -> Outcome {
        let view = SessionView(payload: records.payload(record))
        var lock = view.lock
        lock.removeExpired(at: time)
        if let holder = lock.holder, holder.request == request.request {
            return .locked(fence: lock.fence, until: holder.until)
        }
        let position = lock.queue.firstIndex { $0.request == request.request }
        if lock.holder == nil, position == 0 || lock.queue.isEmpty {
            if position == 0 { lock.queue.removeFirst() }
            lock.fence += 1
            // A restored session may have had higher numbers, but fewer than microseconds have
            // passed.
            if view.createdAt <= signals.restoredAt {
                lock.fence = max(lock.fence, min(time.millisecondsSince1970, 1 << 50) * 1_000)
            }
            let until = time.advanced(by: request.lease)
            lock.holder = SessionLock.Claim(request: request.request, until: until)
            store(lock, in: record, view)
            return .locked(fence: lock.fence, until: until)
        }
        // A free lock is reserved for the first caller in the queue.
        let until = lock.holder?.until ?? lock.queue[0].until
        guard request.waits else {
            // A caller that no longer waits must not block the others.
            if let position {
                lock.queue.remove(at: position)
                store(lock, in: record, view)
            }
            return .lockHeld(until: until)
        }
        let claim = SessionLock.Claim(
            request: request.request,
            until: time.advanced(by: Limits.lockQueueTimeout)
        )
        if let position {
            lock.queue[position] = claim
        } else {
            guard lock.queue.count < Limits.lockQueueLength else { return .lockHeld(until: until) }
            lock.queue.append(claim)
        }
        store(lock, in: record, view)
        return .lockHeld(until: until)
    }

    /// Releases the lock if `fence` is that of the current grant. Returns 1 if so, otherwise 0.
    private mutating func unlock(_ record: RecordID, _ fence: UInt64) -> Outcome {
        let view = SessionView(payload: records.payload(record))
        var lock = view.lock
        lock.removeExpired(at: time)
        guard lock.holder != nil, lock.fence == fence else { return .integer(0) }
        lock.holder = nil
        store(lock, in: record, view)
        return .integer(1)
    }

    private mutating func store(_ lock: SessionLock, in record: RecordID, _ view: SessionView) {
        let payload = SessionLayout.payload(of: view, with: lock)
        store(SessionView(payload: payload), in: record)
    }
}

// MARK: Encoding

// The lock's part of a session record. It ends after `fence` if that is 0.
//
//     fence varint | is held u8 | number of claims, varint | request u64 | until varint | ...
//
// If the lock is held, the first claim is the holder's. The other claims are the queue.

extension SessionLayout {
    /// Encodes `session` with its lock state replaced.
    static func payload(of session: SessionView, with lock: SessionLock) -> [UInt8] {
        let bytes = session.payload
        var writer = ByteWriter(capacity: bytes.count + 40 + 16 * lock.queue.count)
        writer.write(bytes[..<session.lockStart])
        write(lock, to: &writer)
        writer.write(bytes[session.bindingStart...])
        return writer.bytes
    }

    static func write(_ lock: SessionLock, to writer: inout some FieldWriter) {
        writer.writeVarint(lock.fence)
        // Most sessions are never locked; they need only one byte.
        guard lock.fence > 0 else { return }
        let claims = (lock.holder.map { [$0] } ?? []) + lock.queue
        writer.write(lock.holder != nil)
        writer.writeCount(claims.count)
        for claim in claims {
            writer.write(claim.request.rawValue)
            writer.writeVarint(claim.until.millisecondsSince1970)
        }
    }

    static func readLock(_ reader: inout ByteReader) throws(DecodeError) -> SessionLock {
        var lock = SessionLock()
        lock.fence = try reader.readVarint()
        guard lock.fence > 0 else { return lock }
        guard lock.fence <= UInt64.max / 2 else { throw .invalid("fencing number out of range") }
        let isHeld = try reader.readFlag()
        let count = try reader.readCount(limit: Limits.lockQueueLength + 1)
        for _ in 0..<count {
            guard let request = RequestID(rawValue: try reader.readUInt64()) else {
                throw .invalid("a lock claim has request id 0")
            }
            lock.queue.append(SessionLock.Claim(request: request, until: try reader.readTime()))
        }
        if isHeld {
            guard !lock.queue.isEmpty else { throw .invalid("a lock holder is missing") }
            lock.holder = lock.queue.removeFirst()
        }
        guard lock.queue.count <= Limits.lockQueueLength else { throw .tooLarge(lock.queue.count) }
        return lock
    }
}

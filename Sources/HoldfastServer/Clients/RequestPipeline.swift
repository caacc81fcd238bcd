// Decides, for the requests of one connection, which one may start next, in which order the replies
// leave, and when to stop reading. It does no I/O: the connection supplies requests and replies.
//
//     waiting -> running -> answered; replies leave from the front
//
// A pipeline behaves as if its requests ran one after the other (docs/decisions/0003):
//
//   - reads run beside reads and writes beside writes; a read waits for the writes before it, and a
//     write for the reads;
//   - a read that may continue with a write runs only beside reads of other keys;
//   - a message waits for the writes to other slots, whose groups may commit them later;
//   - a request that several groups or the node itself answer waits for everything before it,
//     and if it writes, everything after it waits too.
//
// Memory stays bounded even if the client floods the connection or stops reading. A byte limit is
// checked before a request is added or started, so the last request, or the replies to those that
// are running, may exceed it.

import NIOCore

/// It is a class, because the compiler copies a struct of this size for each lookup.
final class RequestPipeline<Request> {
    /// What a request waits for.
    struct Rule: Hashable {
        var isWrite: Bool
        /// Waits until everything before it is answered.
        var isExclusive: Bool
        /// The slot, if the request is for one.
        var slot: UInt16?
        /// Whether this write is a PUBLISH.
        var isMessage = false
        /// Whether this read may continue with a write to its key.
        var mayWrite = false
        /// A hash of a read's only key; set only if some reads `mayWrite`.
        var key: Int?
    }

    struct Bounds {
        /// Maximum requests held, including answered ones.
        var requestsMax: Int
        /// Maximum bytes of the requests held.
        var requestBytesMax: Int
        /// Maximum concurrent requests.
        var runningMax: Int
        /// Maximum bytes of unsent replies.
        var replyBytesMax: Int
    }

    /// A running request that has not reached its leader, and will be submitted again.
    struct Postponed: Equatable {
        var target: ReplyTarget
        /// Whether the leader was too busy, as opposed to unknown or unreachable.
        var isBusy = false
    }

    /// One request and its state.
    private struct Entry {
        enum State {
            case waiting
            case running
            case answered(ByteBuffer)
        }

        /// `nil` if the request was answered without being started.
        var request: Request?
        var rule: Rule
        var byteCount: Int
        var state = State.waiting
    }

    var bounds: Bounds
    private var entries = CircularBuffer<Entry>()
    /// The sequence number of the request in front: each request has one, counted from 0.
    private(set) var front: UInt64 = 0
    /// The offset of the first entry that may be waiting: all before it have started.
    private var next = 0
    private var runningReads = 0
    private var runningWrites = 0
    /// The running reads that `mayWrite`.
    private var runningUpdates = 0
    private(set) var requestBytes = 0
    private(set) var replyBytes = 0
    private var postponed: [Postponed] = []

    init(bounds: Bounds) { self.bounds = bounds }

    var isEmpty: Bool { entries.isEmpty }
    var count: Int { entries.count }

    /// Whether the pipeline can accept another request.
    var hasCapacity: Bool {
        entries.count < bounds.requestsMax && requestBytes < bounds.requestBytesMax
    }

    /// Whether a request is waiting to start.
    var hasWaiting: Bool { next < entries.count }

    /// The next request, if it is waiting to start.
    var nextWaiting: Request? {
        guard next < entries.count, case .waiting = entries[offset: next].state else { return nil }
        return entries[offset: next].request
    }

    // MARK: Requests

    /// Adds a request of `byteCount` bytes at the end.
    func append(_ request: Request, _ rule: Rule, byteCount: Int) {
        requestBytes += byteCount
        entries.append(Entry(request: request, rule: rule, byteCount: byteCount))
    }

    /// Adds a request that is already answered. Its reply is sent in request order.
    func append(answered reply: ByteBuffer) {
        replyBytes += reply.readableBytes
        let rule = Rule(isWrite: false, isExclusive: false)
        entries.append(Entry(request: nil, rule: rule, byteCount: 0, state: .answered(reply)))
    }

    /// Starts the next request if it may run now. `unsentBytes` is the size of the written replies
    /// that wait for the socket.
    func startNext(unsentBytes: Int) -> (sequence: UInt64, request: Request)? {
        while next < entries.count, case .answered = entries[offset: next].state { next += 1 }
        guard next < entries.count, let request = entries[offset: next].request,
            mayRun(entries[offset: next].rule),
            runningReads + runningWrites < bounds.runningMax,
            // Buffered replies must not block the front request: they cannot be sent before its
            // reply.
            (next == 0 ? 0 : replyBytes) + unsentBytes < bounds.replyBytesMax
        else { return nil }
        if entries[offset: next].rule.isWrite { runningWrites += 1 } else { runningReads += 1 }
        if entries[offset: next].rule.mayWrite { runningUpdates += 1 }
        entries[offset: next].state = .running
        next += 1
        return (front + UInt64(next - 1), request)
    }

    private func mayRun(_ rule: Rule) -> Bool {
        if rule.isExclusive, next > 0 { return false }
        // Such a write submits its parts a few at a time.
        if runningWrites > 0, entries[offset: 0].rule.isExclusive { return false }
        if rule.mayWrite || runningUpdates > 0, sharesKeyWithUpdate(rule) { return false }
        if rule.isMessage, runningWrites > 0, hasRunningWrite(outside: rule.slot) { return false }
        // A write must not overtake one that is submitted again.
        return rule.isWrite ? runningReads == 0 && postponed.isEmpty : runningWrites == 0
    }

    private func hasRunningWrite(outside slot: UInt16?) -> Bool {
        (0..<next).contains { offset in
            guard case .running = entries[offset: offset].state else { return false }
            let other = entries[offset: offset].rule
            return !other.isMessage && other.slot != slot
        }
    }

    private func sharesKeyWithUpdate(_ rule: Rule) -> Bool {
        (0..<next).contains { offset in
            guard case .running = entries[offset: offset].state else { return false }
            let other = entries[offset: offset].rule
            return (rule.mayWrite || other.mayWrite)
                && (rule.key == other.key || rule.key == nil || other.key == nil)
        }
    }

    /// The request with this number; `nil` unless it is running.
    func running(_ sequence: UInt64) -> Request? {
        guard let offset = offset(of: sequence), case .running = entries[offset: offset].state
        else {
            return nil
        }
        return entries[offset: offset].request
    }

    /// Returns the latest write to the same slot that is still running before this write.
    func runningWrite(before sequence: UInt64) -> Request? {
        guard runningWrites > 1, let offset = offset(of: sequence) else { return nil }
        let rule = entries[offset: offset].rule
        for earlier in (0..<offset).reversed() {
            var other = entries[offset: earlier].rule
            other.isMessage = rule.isMessage
            if other == rule, let request = running(front + UInt64(earlier)) { return request }
        }
        return nil
    }

    /// Whether a later write for which `predicate` returns true has been started.
    func hasStartedWrite(after sequence: UInt64, where predicate: (UInt64, Request) -> Bool) -> Bool
    {
        guard let offset = offset(of: sequence) else { return false }
        return (offset + 1..<max(offset + 1, next)).contains { later in
            guard entries[offset: later].rule.isWrite, let request = entries[offset: later].request
            else { return false }
            return predicate(front + UInt64(later), request)
        }
    }

    private func offset(of sequence: UInt64) -> Int? {
        guard sequence >= front, sequence - front < UInt64(entries.count) else { return nil }
        return Int(sequence - front)
    }

    /// Drops the requests that have not started.
    func dropWaiting() {
        while entries.count > next { remove(entries.removeLast()) }
    }

    /// Keeps a running request for `takePostponed`. Until then no further write starts.
    func postpone(_ request: Postponed) { postponed.append(request) }

    /// Removes and returns the postponed requests, in the order in which they were postponed.
    func takePostponed() -> [Postponed] {
        defer { postponed.removeAll() }
        return postponed
    }

    // MARK: Replies

    /// Removes the request in front, whose reply is written already. Returns it if it was running.
    @discardableResult
    func removeFront() -> Request? {
        let entry = entries.removeFirst()
        remove(entry)
        front += 1
        next = max(0, next - 1)
        if case .running = entry.state { return entry.request }
        return nil
    }

    /// Buffers the reply to a running request until the request reaches the front.
    func finish(_ sequence: UInt64, with reply: ByteBuffer) {
        guard let offset = offset(of: sequence), case .running = entries[offset: offset].state
        else {
            return
        }
        endRunning(entries[offset: offset].rule)
        replyBytes += reply.readableBytes
        entries[offset: offset].state = .answered(reply)
    }

    /// Removes the request in front if its reply is ready, and returns the reply.
    func popReply() -> ByteBuffer? {
        guard let first = entries.first, case .answered(let reply) = first.state else { return nil }
        removeFront()
        return reply
    }

    private func remove(_ entry: Entry) {
        requestBytes -= entry.byteCount
        switch entry.state {
        case .waiting: break
        case .running: endRunning(entry.rule)
        case .answered(let reply): replyBytes -= reply.readableBytes
        }
    }

    private func endRunning(_ rule: Rule) {
        if rule.isWrite { runningWrites -= 1 } else { runningReads -= 1 }
        if rule.mayWrite { runningUpdates -= 1 }
    }
}

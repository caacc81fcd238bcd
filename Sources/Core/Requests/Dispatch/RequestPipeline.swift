// Decides, for the requests of one connection, which one may start next, in which order the replies
// leave, and when to stop reading. It does no I/O: the connection supplies requests and replies.
//
//     waiting -> running -> answered; replies leave from the front
//
// A request sees the writes before it, and none after it (docs/decisions/0003):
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

import HoldfastWire
package import NIOCore

package final class RequestPipeline {
    /// What a request waits for.
    struct Rule: Hashable {
        var isWrite: Bool
        /// Waits until everything before it is answered.
        var isExclusive: Bool
        var slot: UInt16?
        /// Whether this write is a PUBLISH.
        var isMessage = false
        /// Whether this read may continue with a write to its key.
        var mayWrite = false
        /// A hash of a read's only key; set only if some reads `mayWrite`.
        var key: Int?
    }

    package struct Bounds {
        /// Maximum requests held, including answered ones.
        package var requestsMax: Int
        /// Maximum bytes of the requests held.
        var requestBytesMax = Limits.bufferedRequestBytesMax
        /// Maximum concurrent requests.
        var runningMax = Limits.runningMax
        /// Maximum bytes of unsent replies.
        var replyBytesMax: Int

        package init(requestsMax: Int, replyBytesMax: Int) {
            self.requestsMax = requestsMax
            self.replyBytesMax = replyBytesMax
        }
    }

    package var bounds: Bounds
    /// A ring, by the low bits of the sequence number. `nil` is a request that needed no start.
    private var ring: [ClientRequest?] = [nil]
    /// The replies to those requests, by sequence number.
    private var immediateReplies: [UInt64: ByteBuffer] = [:]
    /// The sequence number of the request in front: each request has one, counted from 0.
    package private(set) var front: UInt64 = 0
    /// That of the first request that may be waiting: all before it have started.
    private var next: UInt64 = 0
    private var end: UInt64 = 0
    private var runningReads = 0
    private var runningWrites = 0
    /// The running reads that `mayWrite`.
    private var runningUpdates = 0
    package private(set) var requestBytes = 0
    package private(set) var replyBytes = 0

    init(bounds: Bounds) { self.bounds = bounds }

    private func cell(of sequence: UInt64) -> Int {
        Int(truncatingIfNeeded: sequence) & (ring.count - 1)
    }

    package var isEmpty: Bool { front == end }

    package var count: Int { Int(end - front) }

    /// Whether the pipeline can accept another request.
    package var hasCapacity: Bool {
        count < bounds.requestsMax && requestBytes < bounds.requestBytesMax
    }

    /// Whether the client sends faster than its writes are committed.
    package var hasManyWrites: Bool {
        runningWrites > 0 && requestBytes >= Limits.bytesBehindWriteMax
    }

    /// Whether a request may be waiting to start.
    package var hasWaiting: Bool { next < end }

    package var nextWaiting: ClientRequest? {
        while next < end {
            if let request = ring[cell(of: next)] { return request }
            next += 1
        }
        return nil
    }

    // MARK: Requests

    package func append(_ request: ClientRequest) {
        request.sequence = end
        requestBytes += request.frame.byteCount
        store(request)
    }

    /// Adds a request that is already answered. Its reply is sent in request order.
    package func append(answered reply: ByteBuffer) {
        replyBytes += reply.readableBytes
        immediateReplies[end] = reply
        store(nil)
    }

    private func store(_ request: ClientRequest?) {
        if count == ring.count {
            let old = ring
            ring = Array(repeating: nil, count: 2 * old.count)
            for case let held? in old { ring[cell(of: held.sequence)] = held }
        }
        ring[cell(of: end)] = request
        end += 1
    }

    /// Starts the next request if it may run now. `unsentBytes` is the size of the written replies
    /// that wait for the socket.
    func startNext(unsentBytes: Int, admitsWrites: Bool) -> ClientRequest? {
        guard let request = nextWaiting, mayRun(request.rule),
            admitsWrites || !request.rule.isWrite,
            runningReads + runningWrites < bounds.runningMax,
            // Buffered replies must not block the front request: they cannot be sent before its
            // reply.
            (next == front ? 0 : replyBytes) + unsentBytes < bounds.replyBytesMax
        else { return nil }
        countRunning(request.rule, 1)
        request.state = .running
        next += 1
        return request
    }

    private func mayRun(_ rule: Rule) -> Bool {
        guard next > front else { return true }
        if rule.isExclusive { return false }
        // Such a write submits its parts a few at a time.
        if runningWrites > 0, running(front)?.rule.isExclusive == true { return false }
        if rule.mayWrite || runningUpdates > 0, sharesKeyWithUpdate(rule) { return false }
        if rule.isMessage, runs({ !$0.isMessage && $0.slot != rule.slot }) { return false }
        return rule.isWrite ? runningReads == 0 : runningWrites == 0
    }

    private func sharesKeyWithUpdate(_ rule: Rule) -> Bool {
        runs { other in
            (rule.mayWrite || other.mayWrite)
                && (rule.key == other.key || rule.key == nil || other.key == nil)
        }
    }

    private func runs(_ matches: (Rule) -> Bool) -> Bool {
        (front..<next).contains { running($0).map { matches($0.rule) } == true }
    }

    /// The request with this number; `nil` unless it is running.
    package func running(_ sequence: UInt64) -> ClientRequest? {
        guard sequence >= front, sequence < next, let request = ring[cell(of: sequence)],
            request.state == .running
        else { return nil }
        return request
    }

    /// Returns the latest write to the same slot that is still running before this write.
    func runningWrite(before request: ClientRequest) -> ClientRequest? {
        guard runningWrites > 1 else { return nil }
        for sequence in (front..<request.sequence).reversed() {
            if let other = running(sequence), other.rule.slot == request.rule.slot { return other }
        }
        return nil
    }

    /// Returns the writes to the same slot that have started after this write.
    func writes(after request: ClientRequest) -> [ClientRequest] {
        guard request.rule.isWrite else { return [] }
        return (request.sequence + 1..<next).compactMap { ring[cell(of: $0)] }.filter {
            $0.rule.slot == request.rule.slot
        }
    }

    package func dropWaiting() {
        while end > next {
            end -= 1
            remove(end)
        }
    }

    // MARK: Replies

    /// Removes the request in front, whose reply is written already.
    package func removeFront() {
        remove(front)
        front += 1
        next = max(next, front)
    }

    /// Buffers the reply to a running request until the request reaches the front.
    package func finish(_ sequence: UInt64, with reply: ByteBuffer) {
        guard let request = running(sequence) else { return }
        countRunning(request.rule, -1)
        replyBytes += reply.readableBytes
        request.state = .answered
        request.reply = reply
    }

    /// Removes the request in front if its reply is ready, and returns the reply.
    package func popReply() -> ByteBuffer? {
        guard !isEmpty, let reply = ring[cell(of: front)]?.reply ?? immediateReplies[front] else {
            return nil
        }
        removeFront()
        return reply
    }

    private func remove(_ sequence: UInt64) {
        guard let request = ring[cell(of: sequence)].take() else {
            return replyBytes -= immediateReplies.removeValue(forKey: sequence)?.readableBytes ?? 0
        }
        requestBytes -= request.frame.byteCount
        replyBytes -= request.reply?.readableBytes ?? 0
        if request.state == .running { countRunning(request.rule, -1) }
        request.state = .answered
    }

    private func countRunning(_ rule: Rule, _ change: Int) {
        if rule.isWrite { runningWrites += change } else { runningReads += change }
        if rule.mayWrite { runningUpdates += change }
    }
}

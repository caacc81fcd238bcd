// Holds one client's requests, from the arrival of their bytes to their replies.
//
//     unparsed -> waiting -> in flight -> answered
//                    ^-----------┘  the link ends; a write is then in doubt
//
// `ProxyRequest` decides what a node's error means for a request, and when its time is over.

import HoldfastWire
import NIOCore

struct RequestTable {
    private var parser = RequestParser(limits: ProxyLimits.requests)
    /// For each tick with unparsed input, the number of all bytes up to its end.
    private var arrivals = CircularBuffer<(tick: Int, end: Int)>(initialCapacity: 1)
    private var receivedBytes = 0
    /// The first `sentCount` are in flight.
    private(set) var requests = CircularBuffer<ProxyRequest>(initialCapacity: 1)
    private(set) var sentCount = 0
    private(set) var answeredCount: UInt64 = 0
    private var requestBytes = 0

    var first: ProxyRequest? { requests.first }
    var isEmpty: Bool { requests.isEmpty }
    var unparsedBytes: Int { parser.bufferedBytes }
    var lastSent: ProxyRequest? { sentCount > 0 ? requests[offset: sentCount - 1] : nil }
    var nextToSend: ProxyRequest? { sentCount < requests.count ? requests[offset: sentCount] : nil }

    var hasCapacity: Bool {
        requests.count < ProxyLimits.requestsMax && requestBytes < ProxyLimits.requestBytesMax
    }

    /// A buffer can be half empty, and a request has a copy on its way to the node.
    var memoryBytes: Int {
        2 * unparsedBytes + 3 * requestBytes + requests.count * ProxyLimits.requestOverheadBytes
    }

    mutating func feed(_ bytes: inout ByteBuffer, at tick: Int) {
        receivedBytes += bytes.readableBytes
        if arrivals.last?.tick == tick { arrivals.removeLast() }
        arrivals.append((tick, receivedBytes))
        parser.feed(&bytes)
    }

    /// Returns the next request, with the tick at which it was complete.
    mutating func parse() -> (parsed: ParsedRequest, tick: Int)? {
        guard unparsedBytes > 0, hasCapacity else { return nil }
        let parsed = parser.next()
        // All arrivals but the latest are over if no request is complete.
        let end = receivedBytes - (parsed == nil ? 0 : unparsedBytes)
        while arrivals.count > 1, arrivals[offset: 0].end < end { arrivals.removeFirst() }
        return parsed.map { ($0, arrivals.first?.tick ?? 0) }
    }

    mutating func append(_ request: ProxyRequest) {
        requests.append(request)
        requestBytes += request.byteCount
    }

    mutating func noteSent() { sentCount += 1 }

    mutating func removeFirst() -> ProxyRequest {
        let request = requests.removeFirst()
        sentCount = max(0, sentCount - 1)
        requestBytes -= request.byteCount
        answeredCount += 1
        return request
    }

    /// Lets the requests in flight wait again.
    mutating func linkEnded() {
        for request in requests.prefix(sentCount) where request.isWrite { request.isInDoubt = true }
        sentCount = 0
    }
}

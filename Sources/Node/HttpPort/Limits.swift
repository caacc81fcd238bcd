// Limits and timeouts of the HTTP port.

package enum Limits {
    /// The time for an HTTP request to arrive, and again for its reply to be sent. Longer than a
    /// session check may wait.
    static let httpRequestMilliseconds: UInt64 = 15_000
    /// The time after which an idle HTTP connection is closed. Longer than proxies keep theirs (one
    /// or two minutes), so that they never send a request on a connection that is just closing.
    static let httpIdleMilliseconds: UInt64 = 300_000
    /// How long a call of the API waits for its command: longer than a request waits for a leader
    /// with the default timing, and shorter than `httpRequestMilliseconds`.
    static let apiTimeout = Duration.seconds(10)
    /// Maximum size of an HTTP request body, except in the API.
    static let httpBodyBytesMax = 16 * 1024
    /// Maximum size of a request without its body: as much as Chromium sends. Trailer fields may
    /// have as much again.
    static let httpHeadBytesMax = 256 * 1024
    /// Maximum size of the line before a chunk: far more than a signature in an extension needs.
    static let httpChunkLineBytesMax = 4 * 1024
    /// Maximum size of a request that is examined on an event loop: a millisecond or two at worst.
    static let httpRequestBytesOnLoop = 32 * 1024
    /// Maximum size of a reply that becomes JSON on an event loop. Escapes make its bytes more
    /// expensive than those of a request.
    static let httpReplyBytesOnLoop = 8 * 1024
    /// The threads for larger requests and replies. With two, one long reply delays no other.
    static let httpLargeWorkThreads = 2
    /// Maximum header fields of a request: ten times what Envoy and Apache allow.
    static let httpFieldsMax = 1_000
    /// After so many bytes of replies, a connection waits until its socket has taken them.
    static let httpUnwatchedBytesMax = 8 * 1024
    /// The header fields of a larger read are copied out of it.
    static let httpSharedInputBytesMax = 2 * 1024
    /// The bytes of an unfinished request that each connection may hold; no login is needed.
    static let httpSmallRequestBytes = 8 * 1024
    /// Maximum further bytes of the unfinished requests of all connections together, including the
    /// large requests that are not answered yet.
    static let httpLargeRequestsBytesMax = 32 * 1024 * 1024
    /// Maximum unparsed bytes that a connection reads ahead while it waits to be served.
    static let readAheadMax = 4 * 1024
    /// A larger body is sent in slices of this size, one in each turn of the reactor.
    static let sliceBytes = 60 * 1024
    /// Microseconds after which a request's turn has ended: a reactor's time for all its clients.
    static let servingMicroseconds: UInt64 = 2_000
    /// The timeout for connecting to a node, and again for its reply, so that the HTTP port answers
    /// within a second.
    package static let probeTimeout = Duration.milliseconds(450)
    /// The timeout for ending sessions from the dashboard: with the default timing, enough to wait
    /// for an election.
    static let revokeTimeout = Duration.seconds(3)
}

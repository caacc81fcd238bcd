// Limits of requests and replies, with their reasons.

package struct RequestLimits: Sendable {
    /// Maximum bytes in one argument. The default fits a value of 1 MiB plus overhead.
    package var argumentBytesMax: Int
    /// Maximum arguments in one request. Each costs 8 bytes of bookkeeping, allocated only as it
    /// arrives.
    package var argumentsMax: Int
    /// Maximum bytes in an inline command or a length line, as in Redis.
    package var inlineBytesMax: Int
    /// Maximum total bytes in one request. Bounds how much a connection can make the server buffer.
    package var requestBytesMax: Int

    /// Creates limits, which must all be positive. A request must stay below 2 GiB, because
    /// argument offsets have 32 bits.
    package init(
        argumentBytesMax: Int = 1024 * 1024 + 1024,
        argumentsMax: Int = 1_048_576,
        inlineBytesMax: Int = 64 * 1024,
        requestBytesMax: Int = 32 * 1024 * 1024
    ) {
        precondition(argumentBytesMax > 0 && argumentsMax > 0 && inlineBytesMax > 0)
        precondition((1...Int(Int32.max)).contains(requestBytesMax))
        self.argumentBytesMax = argumentBytesMax
        self.argumentsMax = argumentsMax
        self.inlineBytesMax = inlineBytesMax
        self.requestBytesMax = requestBytesMax
    }
}

package struct ReplyLimits: Sendable {
    /// Maximum bytes in one string: well above the largest value that a server stores.
    package var stringBytesMax: Int
    /// Maximum elements in one reply, including nested ones. Each takes up to about 60 bytes.
    package var elementsMax: Int
    /// Maximum nesting depth of aggregates. Redis's own replies reach about six.
    package var depthMax: Int
    /// Maximum bytes in a line: a status, an error, a number or a length.
    package var lineBytesMax: Int
    /// Maximum total bytes in one reply.
    package var replyBytesMax: Int

    /// Creates limits, which must all be positive.
    package init(
        stringBytesMax: Int = 64 * 1024 * 1024,
        elementsMax: Int = 2_097_152,
        depthMax: Int = 32,
        lineBytesMax: Int = 64 * 1024,
        replyBytesMax: Int = 256 * 1024 * 1024
    ) {
        precondition(stringBytesMax > 0 && elementsMax > 0 && depthMax > 0 && lineBytesMax > 0)
        precondition((1...Int(Int32.max)).contains(replyBytesMax))
        self.stringBytesMax = stringBytesMax
        self.elementsMax = elementsMax
        self.depthMax = depthMax
        self.lineBytesMax = lineBytesMax
        self.replyBytesMax = replyBytesMax
    }
}

/// Limits that need no configuration.
enum WireLimits {
    /// The longest argument that is skipped and answered with an error: `proto-max-bulk-len` of
    /// Redis. A greater length is a protocol error, which closes the connection.
    static let skippedBytesMax: Int64 = 512 * 1024 * 1024
    /// Maximum elements for which memory is reserved in advance; enough for most commands and
    /// replies.
    static let reservedElementsMax = 16
    /// A receive buffer is copied to a smaller one if its content plus this allowance is less than
    /// a quarter of its storage: many idle connections must not each keep a whole read buffer.
    static let idleBytesMax = 1024
    /// An empty receive buffer up to this size is kept for the next message.
    static let keptBytesMax = 512
    /// Maximum size of a read that is copied rather than retained. Up to this size, copying costs
    /// less than allocating another read buffer.
    static let copiedBytesMax = 4096
    /// A request is copied out of its buffer if more than this follows it: more than a usual read.
    static let sharedRestBytesMax = 256 * 1024
}

// Limits of the proxy, with their reasons. Times are in ticks, which stop while it is paused.

import HoldfastWire

package enum ProxyLimits {
    package static let tickMilliseconds = 50
    /// After this time a client may have given its request up; as at a node with default timing.
    static let patienceTicks = 5
    /// How long a request may wait without progress. Many applications take an error for a missing
    /// session, so the proxy outwaits most outages and clients.
    static let requestTicks = 1_180
    /// The same for HELLO. go-redis retries a request that times out and a HELLO whose connection
    /// closes, but not the reverse. With a timeout between the two limits, it outlasts any outage.
    static let helloTicks = 1_000
    /// How long a write in doubt is repeated: a group may forget an idle proxy after a minute.
    static let repeatTicks = 900
    /// How long a node or a client may stall: twice a node's default `timing.parking`.
    static let stallTicks = 200
    /// The pause after a failed attempt doubles up to this, so that repeats overload no node.
    static let backoffTicksMax = 10
    /// With those pauses, about ten seconds. Such a request is what the nodes cannot bear.
    static let setbacksMax = 24

    /// How often the nodes are asked, and how often while a request or a node is that late.
    static let pulseTicks = 20
    static let quickPulseTicks = 2
    /// A silent node is left before its groups have new leaders, at about 500 ms.
    static let silentTicks = 6
    /// After a partition, TCP may take minutes to resend, so a silent node gets a new connection.
    static let redialTicks = 40
    /// The least time between two such connections: a wrong password must not flood the nodes.
    static let redialPauseTicks = 10
    /// How long writes go without numbers after the cluster has refused one. A group keeps
    /// receipts for a limited number of senders.
    static let unnumberedTicks = 20

    /// How often the old Redis is asked, and when it counts as silent: later than most of its
    /// pauses end, and before the three seconds that a client should wait for a session.
    static let oldRedisPulseTicks = 10
    static let oldRedisSilentTicks = 40

    /// Beyond so many numbered writes without a reply, clients send one at a time. A group keeps
    /// their receipts, and searches them for each write.
    package static let openWritesMax = 1_024
    /// It also keeps those of all writes after the oldest open one. Beyond so many, new writes
    /// wait.
    package static let windowWrites = 16_384

    /// With replies after 2 ms, so many links carry more requests than one thread can pass on.
    package static let links = 128
    /// How many stalled ones are replaced at a time. Each costs a TLS handshake.
    static let extraLinksPerTick = 16
    /// About the memory of a link with TLS. Stalled ones are replaced only up to half of all
    /// memory.
    static let linkBytes = 96 * 1024
    static let plainLinkBytes = 16 * 1024
    /// How long a client keeps a link before it moves to the leader of its database. A move costs a
    /// short connection more than it saves, and a leader that fails its clients gets them seldom.
    static let awayTicks = 60
    /// Idle links count toward the nodes' `limits.clients`.
    static let idleLinkTicks = 1_200

    /// As many requests as a node runs at once, and their bytes before the last.
    static let requestsMax = 128
    static let requestBytesMax = 4 * 1024 * 1024
    /// What is read beyond that to see the end of the input: more than a socket's buffers.
    static let listenedBytesMax = 16 * 1024 * 1024
    /// The same for a client that sends its whole pipeline before it reads a reply.
    static let pipelineBytesMax = 64 * 1024 * 1024
    static let requestOverheadBytes = 384
    /// A larger reply is passed on as it arrives, and cannot be replaced by another node's.
    static let replyBytesMax = 1024 * 1024
    /// The limit for a reply that cannot be passed on so. Redis has the same for a subscriber.
    static let wholeReplyBytesMax = 32 * 1024 * 1024
    /// See `ProxyMemory`.
    static let heldBytesMax = 256 * 1024 * 1024
    static let smallBytes = 48 * 1024
    /// Applications have a few dozen scripts of a few kilobytes.
    static let scriptBytesMax = 4 * 1024 * 1024
    /// More watched keys than a node accepts. A client can name one key any number of times.
    static let watchedBytesMax = 32 * 1024 * 1024

    /// The nodes know their `limits.value-bytes`, and refuse a larger argument themselves.
    static let requests = RequestLimits(argumentBytesMax: RequestLimits().requestBytesMax)
    /// `wholeReplyBytesMax` bounds a list of keys.
    static let listings = RequestLimits(
        argumentBytesMax: 1 << 30,
        argumentsMax: 1 << 30,
        requestBytesMax: 1 << 30
    )
}

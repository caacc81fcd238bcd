// Resource limits and timeouts of a node.
//
// A reactor is an event loop with the Raft groups and connections that it runs. A turn is one pass
// of a reactor over its pending work: it starts client requests, advances its groups, and writes
// replies. A tick is the period of the Raft timer.

import HoldfastWire
import NIOCore

enum Limits {
    // MARK: Turns

    /// The pause between consecutive turns: long enough for the event loop to poll its sockets, but
    /// short compared to a turn.
    static let turnPause = TimeAmount.microseconds(50)
    /// Maximum steps (parsing or starting a request) for one connection before the next is served:
    /// 200 busy clients delay a new client by a few milliseconds.
    static let requestsInRow = 16
    /// Maximum nanoseconds for the steps of one `requestsInRow`. The last step may overrun.
    static let requestsInRowTime: UInt64 = 200_000

    /// Maximum subscriptions of a connection that end in the event loop, not on another thread.
    static let topicsPerStep = 64
    /// The same for the names in one command. It is higher, because that thread copies all others.
    static let namedTopicsPerStep = 1_024
    /// If that thread has to end the subscriptions of this many connections, new ones wait for it.
    static let waitingTopicEndsMax = 16

    // MARK: Memory of clients

    /// Ticks between two checks of the process's memory, and of the host's.
    static let memoryCheckTicks = 5
    static let hostMemoryTicks = 200
    /// What a connection holds is counted in these units, so that ordinary ones take no lock.
    static let uncountedBytes = 16 * 1024
    /// The memory of a request, and of a subscription, besides its arguments.
    static let requestBytes = 512
    static let topicBytes = 256
    /// An incomplete request from this size on waits its turn if memory is short: any login fits.
    static let largeRequestBytes = 128 * 1024
    /// Its client is closed if so many ticks, several retransmissions, bring fewer bytes than this.
    static let stalledRequestTicks = 40
    static let uploadStepBytes = 32 * 1024
    /// Ticks after which the stored values in a client's unsent replies count as its own: if it
    /// reads nothing, and if it reads.
    static let sharedReplyTicks = 20
    static let slowReplyTicks = 200
    /// A larger reply is encoded in slices.
    static let encodedBytesMax = 16 * 1024
    /// The size of a reply with more elements is estimated: each takes a miss of the cache.
    static let measuredElementsMax = 40_000
    /// With a last short element, a slice fits 64 KiB.
    static let sliceBytes = 60 * 1024
    /// A reply with more memory of its own is freed on another thread.
    static let releasedBytesMax = 2 * 1024 * 1024

    // MARK: Client connections

    /// Maximum unparsed bytes that a connection reads ahead while it waits to be served.
    static let readAheadMax = 4 * 1024
    /// Maximum bytes of an incomplete request, and of unsent replies, before a client has logged
    /// in. Redis allows as much for one argument; a login needs far less.
    static let beforeLoginBytesMax = 16 * 1024
    /// Maximum password checks that are running or queued on the node.
    static let passwordChecksMax = 16
    /// Replaces `passwordChecksMax` if the user does not exist or is disabled, so that such logins
    /// leave capacity for real users.
    static let unknownUserChecksMax = 4
    /// Maximum refused logins that a node remembers: one outdated password for each user.
    static let refusedLoginsKept = 1_024
    /// Maximum ticks that a connection may stay on trial.
    static let trialTicks = 20
    /// Maximum bytes of unsent replies per connection; beyond this, no further request starts. The
    /// socket has the same limit.
    static let unsentReplyBytesMax = 1024 * 1024
    /// If a client reads no reply for so many ticks, the node reads ahead, up to about the largest
    /// request. After `deadlockTicks` it closes a client from which it can read no more.
    static let unreadReplyTicks = 10
    static let pipelineBytesMax = 64 * 1024 * 1024
    static let deadlockTicks = 200
    /// What an idle connection costs, rounded up from docs/reference/memory.md.
    static let connectionBytes = (plain: 10 * 1024, tls: 40 * 1024)
    /// The capacity of the reply buffer that a connection retains between writes.
    static let replyBytesKept = 1024
    /// The initial buffer capacity for a single reply: enough for a typical session.
    static let replyBytesExpected = 512

    /// Maximum sources of scripts that a node remembers, and their size together.
    static let cachedScriptsMax = 1_024
    static let cachedScriptBytesMax = 8 * 1024 * 1024
    /// Maximum channels and patterns with subscribers at a node, for each application. The limit on
    /// the memory of clients bounds their sum.
    static let topicsMax = 100_000
    /// Maximum patterns among them. A message is matched against all of its application. Each takes
    /// 2 to 10 KiB, however many clients subscribe to it.
    static let patternsMax = 256
    /// Maximum bytes of messages that wait for one subscriber, which is closed beyond: four of the
    /// largest, or the events of 100,000 keys.
    static let unsentMessageBytesMax = 16 * 1024 * 1024
    /// Maximum messages that wait for their delivery: the events of several of the largest entries.
    static let queuedPublicationsMax = 262_144
    /// Maximum size of those messages.
    static let queuedMessageBytesMax = 64 * 1024 * 1024
    /// How long one of them may wait: it can be the news of a logout.
    static let messageDelayMilliseconds = 20_000

    // MARK: Peer connections

    /// Maximum unsent bytes on a peer's socket: two full windows of appends. Beyond this, messages
    /// are dropped until the peer catches up.
    static let peerOutstandingBytesMax = 16 * 1024 * 1024
    /// Maximum bytes that a peer connection buffers before its hello, which takes about a hundred.
    static let beforeHelloBytesMax = 16 * 1024
    /// The time after which an accepted peer connection without a hello is closed. A node sends its
    /// hello at once.
    static let helloTimeout = TimeAmount.seconds(10)
    /// Maximum buffer capacity that a peer link retains between writes.
    static let peerBytesKept = 64 * 1024
    /// How long a node waits for the end of a connection: many round trips within a region, and
    /// little for the requests behind it.
    static let listenMilliseconds: UInt64 = 20
    /// What a connection reads ahead to find the end of its input: more than two kernels buffer.
    static let listenedBytesMax = 16 * 1024 * 1024
    /// The Sentinel port needs no login, so it takes only small requests.
    static let sentinelRequests = RequestLimits(
        argumentBytesMax: 1_024,
        argumentsMax: 64,
        inlineBytesMax: 1_024,
        requestBytesMax: 8_192
    )
    /// Maximum subscriptions at the Sentinel port: more than Redis has channels there.
    static let sentinelSubscriptionsMax = 64
    /// Maximum patterns among them, and their length together. Clients use one, `*`.
    static let sentinelPatternsMax = 8
    static let sentinelPatternBytesMax = 256
    /// Requests of one such connection that are answered in a row.
    static let sentinelRequestsInRow = 8
    /// Maximum bytes of requests queued for forwarding. Beyond this, new requests are returned to
    /// the caller unsent.
    static let forwardedBytesMax = 16 * 1024 * 1024
    /// The size up to which forwarded requests are combined into one write.
    static let forwardedWriteBytes = 64 * 1024

    // MARK: Snapshots, disk and periodic work

    /// Ticks between checks for stalled snapshot transfers and for snapshots to re-encrypt: a few
    /// seconds.
    static let snapshotSweepTicks = 64
    /// Ticks between log messages that list the nodes a new cluster is waiting for.
    static let bootstrapReminderTicks = 200
    /// Ticks between checks of free space while the disk is idle, so that blocked batches resume
    /// soon after space is freed.
    static let spaceCheckTicks = 4

    /// The entries in one reply to a followed backup. Sealing them takes about a millisecond.
    static let (backupEntriesMax, backupEntryBytesMax) = (16_384, 1024 * 1024)

    /// Ticks between periodic `Notice` frames to a peer, which carry the clock: about a second.
    static let noticeTicks = 20
    /// Ticks between writes of the peers' progress: a minute, and a multiple of `publishTicks`.
    static let progressTicks = 1_200
    /// Ticks between checks of `LevelWatch`: about a second.
    static let levelCheckTicks = 20
    /// Ticks between updates of the `StatusBoard`.
    static let publishTicks = 5
    /// Each reactor wakes with each tick, and all share one thread for the log.
    static let defaultReactorsMax = 16
    /// File descriptors reserved for the node's own files, peer links and HTTP.
    static let filesReserved = 768
    /// The part of `filesReserved` for HTTP connections.
    static let filesReservedForHTTP = 384
    /// File descriptors that further HTTP connections leave free: enough for the RESP clients that
    /// connect before idle HTTP connections are closed for them, within a second.
    static let filesKeptForNewClients = 1_024

    // MARK: Startup and the service manager

    /// The time that each step of startup asks systemd for: three times the limit of a keys
    /// command, the longest step that reports no progress.
    static let startStepMilliseconds = 90_000
    /// The time that shutdown asks for beyond the configured ones: for the last requests, events
    /// and log lines.
    static let stopMarginMilliseconds = 10_000
    /// The pause between questions to the joining nodes that a new cluster waits for.
    static let joinerPollInterval = Duration.milliseconds(250)

    // MARK: Refused attempts: unknown session ids ("guesses") and denied requests

    /// Maximum client addresses per minute for which refused attempts are counted.
    static let guessSourcesMax = 4_096
    /// Maximum addresses with refused attempts that INFO lists.
    static let guessSourcesReported = 10
    /// The number of unknown session ids, or of denied requests, per address and minute that
    /// triggers a warning. A browser with a stale cookie sends only one unknown id.
    static let guessesToWarn = 100

    /// The number of unknown session ids per address and minute that triggers an event. Fewer are
    /// assumed to be stale cookies.
    static let guessesToReport = 10
    /// Maximum sources of refused attempts that a node reports individually each minute. Three
    /// nodes then add less than 5 KB per minute to the event log, so it takes most of a day to
    /// evict unread events.
    static let refusalSourcesReported = 16
    /// Maximum other events, such as key changes, that are queued for the node's next report.
    static let queuedEventsMax = 16
    /// How long group 0 may lag behind another group with a change of members before that change
    /// gets an event of its own. `holdfast members` asks each group again five times a second.
    static let loneChangeDelay = TimeAmount.seconds(2)

    // MARK: Statistics

    /// The SLOWLOG threshold in microseconds; the default of Redis.
    static let slowLogThreshold: UInt64 = 10_000
    /// Maximum SLOWLOG entries; the default of Redis.
    static let slowRequestsKept = 128

    // MARK: HTTP

    /// The memory of the large HTTP replies that are not sent yet, above which large reads are
    /// refused.
    static let httpLargeRepliesBytesMax = 64 * 1024 * 1024
    /// An event loop without a tick for this long counts as stuck.
    static let stuckMilliseconds: UInt64 = 10_000

    // MARK: Dashboard

    /// The pause after each reading of the dashboard's events. It limits the work for many viewers.
    static let recentEventsPause = Duration.milliseconds(400)
    /// After this time a reading asks no more groups. A page may wait for two, and gives up at 5 s.
    static let recentEventsTime = Duration.milliseconds(1_300)

    // MARK: Log output

    /// Maximum bytes of log lines queued for standard error: a few thousand lines. The writer
    /// thread may hold the same amount again.
    static let logBytesMax = 512 * 1024
    /// The memory that a queued log line uses in addition to its text.
    static let logLineOverheadBytes = 64
    /// Maximum nanoseconds that an exiting process waits to flush its log lines: enough for a slow
    /// reader, but well below a supervisor's timeout. After a fatal error, other threads may keep
    /// running during this time.
    static let logFlushTimeout: UInt64 = 1_000_000_000
    /// The time that a script has from `can-stop --wait` to the node's signal.
    static let announcedStopSeconds: Int64 = 20
}

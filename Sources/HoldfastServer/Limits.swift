// Limits on the resources that one client or one peer can use on a node, and time limits.

import NIOCore
import SessionMachine

enum Limits {
    /// Nanoseconds of a turn for reading and starting clients' requests, for ending the turns of
    /// groups, and for writing replies. A turn that uses all three takes a tenth of the heartbeat
    /// interval.
    static let servingTime: UInt64 = 2_000_000
    static let groupTime: UInt64 = 4_000_000
    static let answerTime: UInt64 = 4_000_000
    /// The pause between two turns in a row: long enough that the event loop does not run the
    /// second one at once, but short compared to a turn.
    static let turnPause = TimeAmount.microseconds(50)
    /// Steps of one connection, reading or starting a request, before the next one is served: 200
    /// busy clients delay a new one by some milliseconds.
    static let servingShare = 16
    /// Nanoseconds for these steps. The last step may take longer.
    static let servingShareTime: UInt64 = 200_000
    /// Requests of one connection that run at a time: limits the replies that can arrive while the
    /// client does not read.
    static let runningMax = 128
    /// A connection that waits for its turn reads on while it has fewer unparsed bytes than this.
    static let readAheadMax = 4 * 1024
    /// User passwords that are checked or wait for a check, on the whole node; and for names that
    /// do not exist.
    static let passwordChecksMax = 16
    static let unknownUserChecksMax = 4
    /// Connections of nodes and operators that one reactor accepts beyond the limit of clients:
    /// each reactor of six other nodes has two, and each command of an operator has one.
    static let reservedConnections = 64
    /// Connections of one reactor that may wait to identify themselves for such a place, and for
    /// how many ticks.
    static let trialsMax = 32
    static let trialTicks = 20
    /// Bytes of requests that a connection holds before it stops reading: enough for the longest
    /// request that the parser accepts, and one more.
    static let heldBytesMax = 64 * 1024 * 1024
    /// Bytes of a connection's replies that the socket has not taken yet: beyond it no further
    /// request is started. The socket's own limit is the same.
    static let unsentReplyBytesMax = 1024 * 1024
    /// The capacity that a connection keeps for its next replies.
    static let replyBytesKept = 1024
    /// The first capacity for a single reply: enough for a usual session.
    static let replyBytesExpected = 512
    /// Bytes passed to a peer's socket and not written yet: above this the peer is too slow, and
    /// messages are dropped until it has caught up. Two full windows of appends.
    static let peerOutstandingBytesMax = 16 * 1024 * 1024
    /// The capacity that a link keeps for its next messages.
    static let peerBytesKept = 64 * 1024
    /// Forwarded requests that wait for replies on one connection: enough to keep a peer busy, and
    /// few enough for the next client's request to be answered soon.
    static let forwardedMax = 64
    /// Bytes of forwarded requests that wait to be sent: above it, new ones are returned as not
    /// done.
    static let forwardedBytesMax = 16 * 1024 * 1024
    /// Bytes of forwarded requests that are written at once.
    static let forwardedWriteBytes = 64 * 1024
    /// Snapshots that the node sends at a time, over all its groups. Two keep a disk and a gigabit
    /// link busy; each further one slows all of them down, and the clients too.
    static let snapshotStreamsMax = 2
    /// Nanoseconds for which a stalled stream may keep its place: far longer than a healthy
    /// follower takes to store a piece.
    static let snapshotStreamTimeout: UInt64 = 5_000_000_000
    /// Ticks between two checks for such streams: some seconds.
    static let snapshotSweepTicks = 64
    /// Ticks between two log messages about the nodes that a new cluster waits for.
    static let bootstrapReminderTicks = 200
    /// Payload of the batches in one store; the last one may exceed it. After a while on a full
    /// disk all groups may have much to store, and it must fit into the reserve of the disk.
    static let storeBytesMax = 8 * 1024 * 1024
    /// Ticks between two checks of the free space while nothing is written: batches that wait for
    /// space continue soon after there is some.
    static let spaceCheckTicks = 4
    /// Nanoseconds between two checks while something is written: a disk of 1 GB/s fills by 10 MB,
    /// a third of the usual reserve.
    static let spaceCheckInterval: UInt64 = 10_000_000
    /// Nanoseconds between two counts of the unused bytes in the log's file, while the disk has
    /// enough free space.
    static let reusableCountInterval: UInt64 = 1_000_000_000
    /// Nanoseconds before a snapshot that could not be stored is requested again.
    static let snapshotRetryPause: Int64 = 5_000_000_000
    /// Nanoseconds between two slices of cleaning while something is stored, unless the cleaner
    /// would fall behind. Commits that arrive during a slice wait for it, some 2 ms.
    static let cleaningInterval: UInt64 = 50_000_000
    /// Nanoseconds for which an incomplete snapshot of a leader is kept without a new piece: longer
    /// than a transfer waits for its turn. It takes space, and may need an old key.
    static let snapshotReceivingTimeout: UInt64 = 600_000_000_000
    /// The niceness of the thread that writes snapshots.
    static let snapshotNice: CInt = 10
    /// Bytes of a snapshot's file in one reply to a backup: as much as a connection may have
    /// unsent.
    static let backupPieceBytes = 1024 * 1024
    /// Logged events of peers that are remembered: two kinds for more peers than a cluster has.
    static let reportsMax = 64
    /// Nanoseconds between two log messages about the same repeated event of a peer.
    static let reportInterval: UInt64 = 60_000_000_000

    /// Ticks between two notices to a peer: some seconds.
    static let noticeTicks = 100
    /// Microseconds before startup repeats a failed read: a disk that is reached through a network
    /// may be unavailable for a moment.
    static let rereadDelay: UInt32 = 1_000_000
    /// Open files that are reserved for the node: its own, the links to peers, and HTTP.
    static let filesReserved = 768

    /// Addresses for which unknown ids are counted, in each minute.
    static let guessSourcesMax = 4_096
    /// How many of these addresses INFO reports.
    static let guessSourcesReported = 10
    /// Unknown ids from one address in a minute that cause a warning: a browser with an old cookie
    /// sends one.
    static let guessesToWarn = 100

    /// Unknown ids from one address in a minute that cause an event: fewer are old cookies.
    static let guessesToReport = 10
    /// Sources of refused attempts that a node reports individually, once a minute. Three nodes use
    /// less than 5 KB a minute of the event log for them, so it takes most of a day to push out
    /// events that no reader has fetched yet.
    static let refusalSourcesReported = 16
    /// Other events of a node that wait for the same report.
    static let ownEventsMax = 16

    /// Errors are counted by their first word, up to this many words.
    static let errorWordsMax = 64
    static let errorWordBytesMax = 32
    /// Microseconds from which a request is slow, and how many of them SLOWLOG keeps: the defaults
    /// of Redis.
    static let slowTime: UInt64 = 10_000
    static let slowRequestsKept = 128

    /// Connections to the HTTP port: some monitors and browsers, with a few each.
    static let httpConnectionsMax = 128
    /// The time limit for a request and its reply, and for the pause between two requests.
    static let httpTimeout = TimeAmount.seconds(15)
    static let httpBodyBytesMax = 16 * 1024
    static let httpHeaderBytesMax = 16 * 1024
    /// The time limit for connecting to a node, and again for its answer, if the HTTP port has to
    /// answer within a second.
    static let probeTimeout = Duration.milliseconds(450)
    /// The time limit for requests of a reverse proxy: each page waits for them.
    static let gatewayMilliseconds: UInt64 = 140
    static let gatewayTime = Duration.milliseconds(gatewayMilliseconds)
    /// Requests of reverse proxies that run at a time.
    static let gatewayRequestsMax = 128
    /// An event loop without a tick for this long counts as stuck.
    static let stuckMilliseconds: UInt64 = 10_000

    /// Bytes of log lines that wait to be written to standard error: some thousand lines. The
    /// thread that writes them may hold the same amount again.
    static let logBytesMax = 512 * 1024
    /// What a line in the queue takes besides its text.
    static let logLineOverheadBytes = 64
    /// Nanoseconds for which the end of the process waits until the log is written: enough for a
    /// slow reader, and short compared to what a supervisor allows. After a fatal error, other
    /// threads may continue for as long.
    static let logFlushTimeout: UInt64 = 1_000_000_000
}

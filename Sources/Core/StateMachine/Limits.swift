// The limits and tuning constants of the state machine. Decoders enforce the size limits on
// untrusted bytes; the RESP layer checks them earlier and returns a better error text.

package import Keyspace

package enum Limits {
    /// Maximum length of a session's subject (user id), which is stored with each session and
    /// hashed at each login.
    package static let subjectBytes = 1_024
    /// Maximum length of an IP address, device label or list of authentication methods. These are
    /// short texts for display.
    package static let labelBytes = 256
    /// Maximum length of a user agent. Real ones are shorter than 1 KiB; the RESP layer truncates
    /// longer ones.
    package static let agentBytes = 1_024
    /// Maximum length of a revocation's reason and actor, which are kept in the tombstone.
    package static let reasonBytes = 256
    /// Maximum number of fields per session. Sessions are not meant for bulk data.
    package static let fields = 256
    /// Maximum length of a field name.
    package static let fieldNameBytes = 256
    /// Maximum total length of a session's strings, including its fields and the values cached for
    /// retries. Records must stay small: each renewal copies one, and so does a touch during a
    /// snapshot.
    package static let sessionBytes = 64 * 1024
    /// Maximum number of replies that a session caches for retries. Exceeds the requests that a
    /// browser can have in flight in two tabs (six connections each).
    package static let requestsRemembered = 16
    /// Maximum number of requests waiting for a session's lock. They all come from one user.
    package static let lockQueueLength = 64
    /// How long a waiting request keeps its position in the lock queue without being retried:
    /// several times the duration of an election.
    package static let lockQueueTimeout = Milliseconds.seconds(5)
    /// Maximum grace period of a rotated id. The id's tombstone must outlive the grace period.
    package static let rotationGrace = tombstoneFloor
    /// The grace period of a rotation or a refresh, unless the request or the policy sets one:
    /// enough for requests that were in progress.
    package static let defaultGrace = Milliseconds.seconds(30)
    /// How long a request's key gets the same new id again: longer than any client retries.
    package static let retryWindow = tombstoneFloor
    /// The lifetime of an id that comes with a refresh token, unless the policy sets one.
    package static let defaultIDLifetime = Milliseconds.seconds(900)
    /// How long after its login a session can be bound, and after that the binding be retried.
    static let bindWindow = Milliseconds.seconds(60)
    /// Chromium refreshes early, and signs only six times in nine minutes for one site.
    static let boundIDLifetimeMin = Milliseconds.seconds(600)
    /// The maximum of that lifetime. A record stores it as 32 bits of milliseconds.
    package static let idLifetime = Milliseconds.seconds(30 * 86_400)
    /// Maximum size of the sessions that one SETALL changes, which takes some tens of milliseconds.
    /// A subject's 4,096 sessions fit if they have 2 KiB and a dozen fields each.
    package static let subjectChangeBytes = 16 * 1024 * 1024
    /// What each field adds to that size, for the work of decoding and comparing it.
    package static let bytesPerFieldChange = 128
    /// Maximum number of old ids that lead to a session. Each has a tombstone until the absolute
    /// timeout, and each use of an old id may walk the whole chain of tombstones.
    package static let rotations: UInt32 = 1_024
    /// Maximum length of a user name.
    package static let userNameBytes = 64
    /// Maximum length of a password hash.
    package static let verifierBytes = 128
    /// Maximum number of users per cluster. A user represents an application, not a person.
    package static let users = 1_000
    /// Maximum replaced passwords that a user remembers. The tool needs a slow hash for each.
    static let replacedPasswords = 8
    /// Maximum length of a policy name.
    package static let policyNameBytes = 64
    /// Maximum number of policies per cluster. A policy covers a class of applications, and lookup
    /// is linear. From cluster level 2 on, `default` does not count.
    package static let policies = 64
    /// Default timeouts, used if neither the request nor the policy sets them: 30 minutes idle, 12
    /// hours absolute.
    package static let defaultIdle = Milliseconds.seconds(1_800)
    package static let defaultLifetime = Milliseconds.seconds(43_200)
    /// Number of records per step of the sweep that applies a policy change: about 0.2 ms.
    package static let sweepStepsPerEntry = 2_048
    /// How long a device key challenge stays valid.
    package static let challengeLifetime = Milliseconds.seconds(60)
    /// An open challenge is reused only if more than this much of its lifetime remains.
    package static let challengeReuseThreshold = Milliseconds.seconds(30)
    /// Minimum interval between mismatch events for the same session. Also how far a renewal must
    /// move a deadline to cause a `renewed` event.
    package static let reportInterval = Milliseconds.seconds(60)
    /// Maximum number of `Misuse` reports per command: enough for one iteration of the event loop.
    package static let misusesPerCommand = 16_384
    /// Maximum size of a group's event log: about 40,000 events. A reader that polls every second
    /// keeps up with that many events per second.
    package static let eventLogBytes = 4 * 1024 * 1024
    /// The age at which an event is dropped, from cluster level 4 on.
    package static let eventLifetime = Milliseconds.seconds(30 * 86_400)
    /// Events go up to this much later, so that an idle group needs few entries for that.
    static let eventExpiryBatch = Milliseconds.seconds(3_600)
    /// How many chunks the use of an ended id searches for its subject: some hundred events.
    static let chunksPerLookup = 4
    /// Size at which an event chunk is closed.
    package static let eventChunkBytes = 4 * 1024
    /// Maximum number of events in a node's report: one per source of refused requests, plus
    /// headroom.
    package static let eventsPerReport = 64
    /// Maximum number of events per reply.
    package static let eventsPerRead = 1_000
    /// Maximum length of an encrypted secret. Version, nonce, ciphertext and tag take 75 bytes.
    package static let sealedSecretBytes = 128
    /// Maximum number of live sessions per subject: revoking them all is one log entry and must
    /// take only milliseconds.
    package static let sessionsPerSubject = 4_096
    /// Maximum number of live sessions with the same parent.
    package static let children = 16
    /// The most sessions that a login's first use ends: more than a phone's retries in an outage.
    static let rivals = 16
    /// A session keeps so much of the address of its last refresh. IPv6 needs 45 bytes.
    static let refreshAddressBytes = 64
    /// Maximum size of an outcome that a group keeps for repeats: the largest value's.
    static let receiptBytes = KeyspaceLimits.valueBytes + 64 * 1024
    /// How long an idle sender's receipts are kept at least: the maximum of `timing.parking`.
    static let receiptLifetime = Milliseconds.seconds(60)
    /// Maximum number of handles per touch: enough for one iteration of the event loop.
    package static let handlesPerTouch = 16_384
    /// Maximum number of digests per `Attestation`: one for each member of the largest possible
    /// group.
    package static let votesPerAttestation = 16
    /// Maximum number of commands per entry: enough for one iteration of the event loop.
    package static let commandsPerEntry = 65_536

    /// Base budget of timer steps (removals, or moves to a lower wheel level) per entry: about 0.1
    /// ms. Remaining work is deferred to later entries.
    package static let timerStepsPerEntry = 512
    /// Additional steps for each command of the entry. A record costs at most one removal (two for
    /// a session) and about one move per wheel level that its lifetime spans, so removal keeps up
    /// with creation at any batch size.
    package static let timerStepsPerCommand = 8

    /// How long an expired session is reported as `expired` instead of `unknown`: longer than a
    /// request can be in flight.
    package static let expiredGrace = Milliseconds.seconds(60)
    /// Minimum lifetime of a revoked or rotated id's tombstone: longer than any client retries a
    /// create, so that a late duplicate cannot recreate a short-lived session.
    package static let tombstoneFloor = Milliseconds.seconds(600)
    /// Maximum touch granularity (`TouchRule`), which bounds how long a session can outlive its
    /// idle timeout.
    package static let touchGranularity = Milliseconds.seconds(60)

    /// Memory of a subject in the index: its list (8) and an index entry (13).
    static let subjectOverheadBytes = 21
    /// The smallest array, which a subject with several sessions needs in addition.
    static let subjectArrayBytes = 48

    /// Maximum number of user agents that a group shares. If each has only one session, they take
    /// half a MiB more than the texts would. Part of the rules of cluster level 4.
    static let sharedAgents = 4_096
    /// The lengths of agents that are shared; a reference to a shorter one would save too little.
    static let sharedAgentLengths = 16...agentBytes
    /// Memory of a shared agent besides its record: its count of uses, in a half-full table.
    static let sharedAgentOverheadBytes = 24

    /// Maximum length of a place's label. The text of each address is shorter.
    package static let placeBytes = 64
    /// The places that a session remembers: two holders, each with IPv4 and IPv6.
    static let places = 4
    /// The time within which a session must alternate to be in two places.
    static let placeWindow = Milliseconds.seconds(600)
    /// A session logs so many changes of its place at once, and then one in each interval. A pool
    /// of addresses would otherwise turn each read into a write.
    static let visitBurst: UInt64 = 6
    static let visitInterval = Milliseconds.seconds(15)
    /// The devices that a subject's record has, and how long each counts after its last login.
    static let devices = 16
    static let deviceLifetime = Milliseconds.seconds(90 * 86_400)

    /// Size at which a snapshot section is closed. A section holds at least one record.
    package static let snapshotSectionBytes = 256 * 1024
    /// Maximum section size that the decoder accepts: the target above plus the largest record and
    /// its varints.
    package static let sectionBytesMax =
        snapshotSectionBytes + KeyspaceLimits.valueBytes + KeyspaceLimits.keyBytes + 64
}

struct ReceiptLimits {
    let senders: Int
    /// A new sender replaces the idlest one only after this time: its repeats would look new.
    let idleTime: Milliseconds
    /// Maximum receipts of a sender, and of all. A sender has some hundred writes in flight; more
    /// receipts pile up only while it retries an early one.
    let perSender: Int
    let total: Int
    /// An outcome up to this size is always kept, and larger ones up to `outcomeBytes` together.
    let smallOutcomeBytes: Int
    let outcomeBytes: Int

    /// For twice the event loops of 30 large nodes. Each restart adds new senders.
    static let nodes = ReceiptLimits(
        senders: 4_096,
        idleTime: .zero,
        perSender: 16_384,
        total: .max,
        smallOutcomeBytes: 1_024,
        outcomeBytes: Limits.receiptBytes
    )

    /// For the proxies of one application, which choose their own numbers.
    static let proxies = ReceiptLimits(
        senders: 1_024,
        idleTime: Limits.receiptLifetime,
        perSender: 32_768,
        total: 32_768,
        smallOutcomeBytes: 64,
        outcomeBytes: 8 * 1024 * 1024
    )
}

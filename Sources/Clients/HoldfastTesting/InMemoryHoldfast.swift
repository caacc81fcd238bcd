// An in-process Holdfast for unit tests, with a clock that the test controls.
// It uses the cluster's own command parser and state machine, not an imitation: it is one shard
// group without a log, a disk or a network.
//
// It must never: read a clock, or answer a session, value or policy command differently from a
// cluster. Commands about nodes and backups get an error.

public import HoldfastClient
import Keyspace
import NIOConcurrencyHelpers

/// An in-memory session store for tests.
///
/// ```swift
/// let store = InMemoryHoldfast()
/// let session = try await store.client.sessions.create(for: "alice")
/// store.advance(by: .seconds(1_900))
/// #expect(try await store.client.sessions.validate(session.token) == .expired)
/// ```
public final class InMemoryHoldfast: Sendable {
    private let group: NIOLockedValueBox<InMemoryGroup>

    /// The client of this store; its calls work as with a cluster.
    public let client: HoldfastClient

    /// Creates an empty store.
    ///
    /// - Parameter start: The initial time. It changes only by ``advance(by:)``.
    public init(startingAt start: Timestamp = Timestamp(millisecondsSince1970: 1_700_000_000_000)) {
        let now = MachineTime(millisecondsSince1970: UInt64(max(0, start.millisecondsSince1970)))
        let group = NIOLockedValueBox(InMemoryGroup(now: now))
        self.group = group
        client = HoldfastClient { arguments in
            group.withLockedValue { $0.handleRequest(arguments) }
        }
    }

    /// Advances the store's time.
    ///
    /// - Parameter duration: At least zero, rounded down to milliseconds.
    public func advance(by duration: Duration) {
        precondition(duration >= .zero, "the time cannot go back")
        let (seconds, attoseconds) = duration.components
        let milliseconds = UInt64(seconds) * 1_000 + UInt64(attoseconds / 1_000_000_000_000_000)
        group.withLockedValue { $0.now = $0.now.advanced(by: Milliseconds(milliseconds)) }
    }

    /// The store's time.
    public var now: Timestamp {
        let now = group.withLockedValue { $0.now }
        return Timestamp(millisecondsSince1970: Int64(clamping: now.millisecondsSince1970))
    }

    /// Whether calls succeed. If `false`, calls fail as with a cluster without a quorum, to test
    /// how an application handles that. Set `deadline` on such calls, or they are retried for ten
    /// seconds.
    public var isReachable: Bool {
        get { group.withLockedValue { $0.isReachable } }
        set { group.withLockedValue { $0.isReachable = newValue } }
    }
}

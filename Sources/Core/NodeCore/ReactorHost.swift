// The border between a `ReactorCore` and the process around it: the server's event loop, or the
// simulator. The host has the clocks, sockets, disk and threads. It executes what the core decides.

package import Commands
package import HoldfastWire
package import Keyspace
package import RaftCore
package import Replica
package import Requests

package protocol ReactorHost: RequestHost {
    var core: ReactorCore { get }
    var timeOfDay: HostTime { get }

    // MARK: Turns

    /// Whether the time of a phase is used up.
    func isPast(_ deadline: Instant) -> Bool
    /// Arranges one call of `ReactorCore.turn`. With `afterPause`, the sockets are polled first.
    func requestTurn(afterPause: Bool)
    /// Records for how long a turn has advanced its groups.
    func recordGroupTime(since start: Instant)
    /// Sends the posted messages to the peers, and the turn's batches to the disk.
    func sendToPeersAndDisk()
    /// Sends the forwarded requests to other nodes.
    func sendForwards()
    /// Arranges a call of `ReactorCore.process` at another reactor.
    func pass(_ outbox: ReactorCore.Outbox, to reactor: Int)

    // MARK: Groups

    /// Executes the effects of a group's turn, except its messages, answers and long commands.
    func executeEffects(of group: LocalGroup)
    /// Returns the program's reply, or the error for which its effects must be discarded.
    func run(_ program: Program, in sandbox: inout Sandbox) -> Result<RESPValue, ErrorReply>
    func serve(_ step: BackupStep, _ target: ReplyTarget, _ group: LocalGroup)
    func recordUnknownID(from address: ArraySlice<UInt8>)

    // MARK: Memory

    func readProcess() -> ProcessReading
    /// Closes a client of any reactor, later.
    func evict(_ client: ClientID, limit: Int)
    /// Runs `work` on another thread, and then `finish` on this one. All of a node's work that runs
    /// `serially` shares one thread.
    func runInBackground<Value: Sendable>(
        _ work: @escaping @Sendable () -> Value,
        serially: Bool,
        then finish: @escaping (Value) -> Void
    )
    /// Takes a finished command, and frees its state on another thread.
    func releaseInBackground(_ command: inout LongCommand?)

    // MARK: Peers

    /// Queues a message for the next `sendToPeersAndDisk`.
    func post(_ message: Message, of group: GroupID)
    func sendVitals()
    /// Lets the links and forwarders do their periodic work.
    func tickLinks()
    func hasAddress(of node: NodeID) -> Bool
    func name(of node: NodeID) -> String
    /// Returns the writes that wait to be forwarded to their clients; with `nil`, those of all.
    func withdrawForwardedWrites(of clients: Set<UInt64>?)
    /// Returns the requests that wait for a peer.
    func stopWaiting(for peer: NodeID)

    // MARK: Subscribers

    var hasSubscribers: Bool { get }
    /// Delivers messages for at most about `time` nanoseconds, and returns what remains.
    func deliverMessages(for time: UInt64) -> QueueLength
}

extension ReactorHost {
    package var agreedTime: HostTime { core.hostsTime.corrected(at: now) }

    package func lookUp(_ request: ClientRequest, in group: GroupID, suitsFollower: Bool) -> Bool {
        core.lookUp(request, in: group, suitsFollower: suitsFollower)
    }

    package func submit(_ request: GroupRequest) { core.submit(request) }
    package func withdrawWrites(of clients: Set<UInt64>) { core.withdrawWrites(of: clients) }
    package func scheduleTurn() { core.scheduleTurn() }
}

package enum QueueLength {
    case empty, short
    /// Clients must slow down, or the queue would overflow.
    case long
}

/// A connection whose replies leave when a turn ends.
package protocol ReplySender: AnyObject {
    func flush()
}

// The border between this module and a reactor (event loop) of the server, or the simulator.
//
//     bytes -> `ClientState` -> `RequestPipeline` -> `Plan` -> `Dispatcher` -> `GroupRequests`
//              may it run?      when?                which     where, and   -> `ForwardQueue`
//                                                    steps?    how often?
//
// In: `NodeView`, and the questions of `RequestHost`. Out: its commands, and `DispatchClient`.
// The module must never read a clock, draw a random number, or depend on the order of a dictionary.

package import Bytes
package import Commands
package import HoldfastWire
package import RaftCore
package import Replica
package import Routing
package import StateMachine

/// What the clients of one reactor share. The reactor keeps it up to date.
package final class NodeView {
    package let groupCount: Int
    package let clients: ClientTable
    package let index: Int
    /// The cluster's number in the cursors of events.
    let cluster: UInt64
    /// Ticks for which a request may wait for a leader.
    let parkingTicks: Int
    /// Ticks after which a client may have given a request up.
    let patienceTicks: Int
    let tickMilliseconds: Int

    /// Ticks since the start.
    package var ticks = 0
    /// The work of this reactor's event loop since the start, in `Steps`.
    package var steps = 0
    /// That of the default application.
    package private(set) var reader: RequestReader
    /// Those of the others, by number, as far as they were needed.
    private var readers: [RequestReader?] = []
    /// Whether there is any application besides the default one.
    package private(set) var hasApplications = false
    package private(set) var quotas: [Quota] = []
    /// `limits.expire-slack`, in milliseconds.
    package var expireSlack = 0
    package var access = AccessPolicy(.starting, .users)
    /// Whether database 0 is together; `nil` until that is known.
    package var isTogether: Bool?
    /// Whether groups are on chosen nodes, as of the last tick.
    package var isPlaced = false
    package var reserve = ConnectionReserve()
    /// The highest level of any group, as of the last tick.
    package var level = ClusterLevel.floor
    var forwardNumbers: [GroupID: ForwardNumbers] = [:]

    package init(
        reactor index: Int,
        cluster: UInt64,
        groupCount: Int,
        parkingTicks: Int,
        patienceTicks: Int,
        tickMilliseconds: Int,
        reader: RequestReader
    ) {
        self.index = index
        self.cluster = cluster
        self.groupCount = groupCount
        self.parkingTicks = parkingTicks
        self.patienceTicks = patienceTicks
        self.tickMilliseconds = tickMilliseconds
        self.reader = reader
        clients = ClientTable(
            PauseWatch(patience: patienceTicks, tickMilliseconds: tickMilliseconds)
        )
    }

    /// This reactor's copy of the first group's table.
    package var applications: ApplicationTable {
        get { reader.applications }
        set { if newValue != applications { use(reader, for: newValue) } }
    }

    /// Replaces the reader, when its bounds have changed.
    package func use(_ reader: RequestReader) { use(reader, for: applications) }

    private func use(_ base: RequestReader, for table: ApplicationTable) {
        (reader, readers) = (base.reader(for: .default, in: table), [])
        (hasApplications, quotas) = (!table.isSingle, table.quotas)
    }

    package func reader(for id: ApplicationID) -> RequestReader {
        id.isDefault ? reader : reader(forOther: id)
    }

    @inline(never)
    private func reader(forOther id: ApplicationID) -> RequestReader {
        if readers.isEmpty { readers = Array(repeating: nil, count: ApplicationID.count) }
        if let known = readers[id.index] { return known }
        let new = reader.reader(for: id, in: applications)
        readers[id.index] = new
        return new
    }

    /// Whether a request that arrived at `tick` may wait no longer: for a leader, the list of
    /// users, or the place of database 0.
    package func isOverdue(since tick: Int) -> Bool { ticks - tick > parkingTicks }

    /// With `replicas`, only the databases in group 0 have key events: every node holds that group.
    package func hasKeyEvents(in database: UInt8) -> Bool {
        let scope = KeyScope(
            database: database,
            isTogether: isTogether == true,
            groupCount: groupCount
        )
        return !isPlaced || scope.homeSlot == 0
    }

    func group(ofSlot slot: UInt16) -> GroupID {
        GroupID(UInt16(HashSlot.group(of: slot, groupCount: groupCount)))
    }
}

/// The rest of a node. A command may deliver its result before it returns.
package protocol RequestHost: AnyObject {
    var now: Instant { get }
    /// The time of this host, unless the others outvote it.
    var agreedTime: HostTime { get }
    /// Whether the next tick comes too soon to notice the end of a connection before it.
    var isTickNear: Bool { get }
    /// The leaders of all groups, also of those that other reactors run.
    var leaders: GroupDirectory { get }
    var scriptSources: any ScriptSources { get }
    func subscriberCount(of channel: ArraySlice<UInt8>, in application: ApplicationID) -> Int

    /// Returns the result of `GroupRequests.lookUp`; `false` if this reactor has no such replica.
    func lookUp(_ request: ClientRequest, in group: GroupID, suitsFollower: Bool) -> Bool
    /// Passes a step to this node's replica. Its result goes to `Dispatcher.receive`.
    func submit(_ request: GroupRequest)
    /// Passes a step to another node. Its result goes to `Dispatcher.forwarded`.
    func forward(_ forward: Forward)
    /// Returns the writes of these clients that wait in a `ForwardQueue`, or for a leader.
    func withdrawWrites(of clients: Set<UInt64>)
    /// Runs `work` on another thread, and answers the request with its result.
    func reply(to target: ReplyTarget, with work: @escaping @Sendable () -> RESPValue)
    /// Asks for a call of `ClientTable.beginTurn`.
    func scheduleTurn()
    func recordRefusedCommand(by user: [UInt8], from address: String)
}

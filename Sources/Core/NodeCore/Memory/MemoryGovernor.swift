// Decides what fits into a node's memory. It is the only owner of that question.
//
// The process must stay below nine tenths of its host. `room` is how much it may still grow, from
// one reading of the process and what was counted since. Data comes first, then the backlog
// (`LogBudget`), then long work, and last the clients:
//
//     permission                 is given
//     large writes               while the backlog is within its budget, which shrinks with `room`,
//                                and a majority is less than a quarter beyond its own
//     snapshots with pauses      while a quarter of that budget is free
//     a follower's appends       until a quarter beyond it; if the majority needs them, until both
//                                the budget and `room` are used up, and then only small ones
//     catching up                in each turn, by a group's part of the budget or of `room`
//     small writes               until a quarter beyond the budget, however little `room` there is
//     a long command or read     if its copies fit the `room` that other long work leaves
//     an overdue read            if its copies fit that and the margin; unlike a committed command,
//                                it can be refused
//     long work side by side     if the largest long work would still fit
//     clients' buffers           up to their limit, within the `room` that long work leaves
//
// It must never let work wait forever: every user keeps a minimum.

import Keyspace
package import Replica

/// What the host measures.
package struct ProcessReading: Sendable {
    package var residentBytes = 0
    /// The part of that which the allocator keeps between the allocations.
    package var unusedBytes = 0
    /// The memory of the host, or the least limit of the process's control groups.
    package var hostBytes = Int.max
    /// What the unfinished snapshots have yet to write.
    package var unwrittenBytes = 0
    package var spareDiskBytes = Int.max

    package init() {}
}

package struct Permissions: Equatable, Sendable {
    package internal(set) var groups = GroupPermissions()
    package internal(set) var hurriesSnapshots = false
    /// How many bytes of records may move out of sparse pages.
    package internal(set) var movedBytes = 0
    /// How much a long read may copy; `.max` if the largest fits.
    package internal(set) var readBytes = Int.max
    /// The same for a read that has waited, and for which snapshots can free no more.
    package internal(set) var overdueReadBytes = Int.max
    /// What all clients may hold together.
    package internal(set) var clientBytes = 0
    /// Whether clients that hold much must wait.
    package internal(set) var slowsClients = false
}

package struct MemoryGovernor: Sendable {
    /// `limits.max-memory`; 0 for none.
    package var limit = 0
    /// The sums over all groups.
    package private(set) var use = MemoryUse()
    package var clients = ClientMemory()
    package private(set) var reading = ProcessReading()
    private var countedAtReading = 0
    private var budget: LogBudget?
    /// What the long work that has begun may copy.
    private var promised = 0
    /// Whether a long read has found no room since the last reading.
    var hasWaitingRead = false
    /// By group number.
    private var logs: [LogUse]
    /// The logs together may have this size before their cost decides on a snapshot.
    private let logFloor: Int
    /// The unit of all sizes below. The simulator takes a smaller one, and so needs little data.
    private let mebibyte: Int

    package init(groupCount: Int, logFloor: Int, mebibyte: Int = 1 << 20) {
        logs = Array(repeating: LogUse(), count: groupCount)
        (self.logFloor, self.mebibyte) = (logFloor, mebibyte)
    }

    // MARK: Sizes

    /// The host that the manual asks for.
    package static func hostBytes(forLimit limit: Int, mebibyte: Int = 1 << 20) -> Int {
        max(2 * limit, 512 * mebibyte)
    }

    /// A larger host changes nothing, because the manual promises twice the limit.
    private func hostBytes(for data: Int) -> Int {
        min(reading.hostBytes, Self.hostBytes(forLimit: max(limit, data), mebibyte: mebibyte))
    }

    /// For the program, its connections and its queues.
    private var overhead: Int { 128 * mebibyte }
    /// For what arrives between two readings, and what is freed but has not left the process yet.
    private var margin: Int { 44 * mebibyte }
    /// The part of that for entries on their way, and for reads that need not wait.
    private var inFlight: Int { 16 * mebibyte }
    private var largestRead: Int { Price.budget.reply / (1 << 20) * mebibyte }
    /// The largest reply always fits, unless `room` is short.
    private var clientBytesMax: Int {
        limit == 0 ? 1_024 * mebibyte : max(128 * mebibyte, limit / 4)
    }
    private var clientBytesKept: Int { clientBytesMax / 4 }

    /// The unused memory beyond what the end of each log leaves between the records.
    private var fragments: Int { max(0, reading.unusedBytes - max(24 * mebibyte, use.data / 8)) }
    private var counted: Int { use.data + use.freeable + clients.bytes }

    private var room: Int {
        let resident = reading.residentBytes + max(0, counted - countedAtReading)
        return hostBytes(for: use.data) / 10 * 9 - margin - resident
    }

    /// A client that does not read must not stop the writes of the others: it gives way instead.
    private var roomForBacklog: Int { room + max(0, clients.bytes - clientBytesKept) }

    /// The budget of a backlog that has all the `room` it needs. The allocator rounds a size up by
    /// at most a quarter. On too small a host, snapshots must still have something to free.
    private var wholeBudget: Int {
        let data = min(limit, use.data + fragments)
        return max((hostBytes(for: 0) - overhead) / 5 * 4 - data, 32 * mebibyte, data / 16)
    }

    // MARK: Inputs

    /// Called each tick, and after long work.
    package mutating func read(_ new: ProcessReading) {
        (reading, countedAtReading) = (new, counted)
        guard limit > 0 else { return budget = nil }
        let bytes = min(wholeBudget, max(wholeBudget / 2, use.freeable + roomForBacklog))
        if budget == nil { budget = LogBudget() }
        // Writes of a quarter of the data fit beside a snapshot, with the values that they pin.
        let reserve = use.wanted > 0 || hasWaitingRead ? bytes : use.data / 2
        hasWaitingRead = false
        budget?.update(
            bytes: bytes,
            reserve: reserve,
            backlog: use.backlog,
            unwritten: new.unwrittenBytes
        )
    }

    /// Replaces a group's part of `use`.
    package mutating func count(_ new: MemoryUse, insteadOf old: MemoryUse) {
        use.data += new.data - old.data
        use.backlog += new.backlog - old.backlog
        use.freeable += new.freeable - old.freeable
        use.wanted += new.wanted - old.wanted
    }

    mutating func record(_ log: LogUse, ofGroup number: Int) { logs[number] = log }

    /// `bytes` is what the work may copy; `nil` if that is not known. Returns whether it must wait
    /// for other long work.
    mutating func beginLongWork(copying bytes: Int?) -> Bool {
        promised += bytes ?? largestRead
        return permissions.groups.copiedBytes < largestRead
    }

    mutating func endLongWork(copying bytes: Int?) { promised -= bytes ?? largestRead }

    // MARK: Decisions

    package var permissions: Permissions {
        var result = Permissions()
        result.clientBytes = clientBytesMax
        result.slowsClients = clients.bytes > clientBytesMax / 2
        result.movedBytes = fragments > 0 ? .max : 0
        guard limit > 0, let budget else { return result }
        let logBytes = budget.room(backlog: use.backlog + use.wanted)
        let quarter = budget.bytes / 4
        result.groups.logBytes = logBytes
        // The leader must stop before this node refuses appends, which also stops small writes.
        let untilRefusal = max(logBytes - quarter / 2, roomForBacklog - inFlight)
        result.groups.followerBytes = max(0, min(logBytes + quarter, untilRefusal))
        // All groups may catch up at once, and an entry can pin as much as it brings.
        result.groups.catchUpBytes = max(logBytes, roomForBacklog) / 2 / logs.count
        result.hurriesSnapshots = logBytes < quarter
        if logBytes < -quarter { result.groups.appends = .ifNeeded }
        if logBytes < 0, roomForBacklog < 0 { result.groups.appends = .never }
        result.groups.allowsSmallWrites =
            budget.room(backlog: use.backlog) - budget.bytes + wholeBudget / 4 * 5 >= -inFlight
        result.groups.smallAppendBytes = result.groups.allowsSmallWrites ? mebibyte / 16 : 0
        let copiedBytes = room - promised
        result.groups.copiedBytes = copiedBytes
        result.groups.isFreeing = use.freeable > budget.urgentBytes
        result.groups.followingBytes = inFlight / 4
        result.readBytes = readBytes(within: copiedBytes)
        result.overdueReadBytes = readBytes(within: copiedBytes + margin)
        let clientRoom = clients.bytes + copiedBytes - use.wanted
        // Their minimum comes out of the margin, of which the backlog may have taken a part.
        let kept = min(clientBytesKept, clients.bytes + room + margin / 4 * 3)
        result.clientBytes = min(clientBytesMax, max(clientBytesKept / 2, kept, clientRoom))
        // A snapshot may pin the old copies.
        result.movedBytes = min(result.movedBytes, max(0, logBytes / 2))
        return result
    }

    private func readBytes(within bytes: Int) -> Int {
        bytes < largestRead ? max(bytes, inFlight) : .max
    }

    /// The number of the group that should take a snapshot.
    var groupToShrink: Int? {
        // With a limit on memory, the budget has its own bound.
        let hasRoom =
            reading.spareDiskBytes / 4 > use.data && (limit > 0 || reading.hostBytes / 4 > use.data)
        return (budget ?? LogBudget()).largestOverBudget(logs, floor: logFloor, hasRoom: hasRoom)
    }
}

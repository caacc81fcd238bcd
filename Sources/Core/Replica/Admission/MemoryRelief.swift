// Decides what gives way to logins when a node or an application is short of memory:
//
//     what                            keeps, of the limit
//     events                          a sixteenth: a logout is still reported
//     tombstones, known devices       half of that each, and what `Trim` must never remove
//     the marks of an import          an eighth; then the import ends, and can bring no key back
//
// The driver divides that among the groups. Each frees at most an eighth of a kind with one entry.

import Keyspace
import RaftCore
package import StateMachine

extension HistoryBytes {
    /// What all groups together keep within a limit.
    package init(keptIn limit: Int) {
        self.init()
        (events, tombstones, devices) = (limit / 16, limit / 32, limit / 32)
    }
}

struct MemoryRelief: Sendable {
    /// The last entry of the log when a command was queued. The next waits for its effect.
    var lastIndex: LogIndex?
    /// The last tick at which nothing was to be freed.
    var idleTick = -1
    /// The limit whose last search has left many more records.
    private(set) var relieved: Allowance?
    private var search: (records: TrimSearch, allowance: Allowance)?
    /// The tick from which each application, or the node, may search again.
    private var nextSearchTicks: [ApplicationID?: Int] = [:]

    /// Events go in chunks, and a reader needs the latest.
    private static let keptBytesMin = 32 * 1024
    /// So much of an import's marks belongs to each copied key. An import that only lacks room must
    /// continue once the limit is raised.
    private static let markBytesPerKey = 320

    var isSearching: Bool { search != nil }

    /// Returns the next command for the limits that are short, if it has one yet.
    mutating func next(
        for short: [Allowance],
        keeping parts: [ApplicationID?: HistoryBytes],
        groupCount: Int,
        tick: Int,
        now: MachineTime,
        in machine: borrowing StateMachine
    ) -> Command? {
        // Those that have searched least recently go first.
        let order = short.sorted { nextSearchTick(of: $0) < nextSearchTick(of: $1) }
        for allowance in order where search == nil {
            let kept = parts[allowance.scope?.id] ?? HistoryBytes(keptIn: allowance.limit)
            let history = machine.history(of: allowance.scope)
            let events = Self.surplus(
                of: history.events,
                keeping: max(kept.events, Self.keptBytesMin)
            )
            if events > 0 {
                var trim = Trim()
                trim.eventBytes = history.events - events
                return .trim(trim)
            }
            if tick >= nextSearchTick(of: allowance) {
                beginSearch(in: history, of: allowance, keeping: kept, machine)
            }
            if search == nil, let end = Self.endOfLargeImport(in: allowance, machine) { return end }
        }
        guard let allowance = search?.allowance else {
            relieved = nil
            idleTick = tick
            return nil
        }
        guard let trim = search?.records.step(in: machine, at: now) else { return nil }
        let hasMore = search.take()?.records.hasMore == true
        relieved = hasMore ? allowance : nil
        // While little can go, all groups together search for about four steps in a tick.
        let pause =
            hasMore
            ? 0 : 1 + groupCount * machine.keyspace.records.slots / (4 * TrimSearch.recordsPerStep)
        nextSearchTicks[allowance.scope?.id] = tick + pause
        return trim.records.isEmpty ? nil : .trim(trim)
    }

    private func nextSearchTick(of allowance: Allowance) -> Int {
        nextSearchTicks[allowance.scope?.id] ?? 0
    }

    /// Returns how much of a kind goes now. Small amounts are not worth an entry.
    private static func surplus(of bytes: Int, keeping kept: Int) -> Int {
        bytes - bytes / 8 > kept ? bytes / 8 : 0
    }

    private mutating func beginSearch(
        in history: HistoryBytes,
        of allowance: Allowance,
        keeping kept: HistoryBytes,
        _ machine: borrowing StateMachine
    ) {
        let tombstones = Self.surplus(of: history.tombstones, keeping: kept.tombstones)
        let devices = Self.surplus(of: history.devices, keeping: kept.devices)
        guard tombstones + devices > 0 else { return }
        let kinds: [RecordKind] =
            (tombstones > 0 ? [.tombstone] : []) + (devices > 0 ? [.devices] : [])
        let records = TrimSearch(
            kinds,
            of: allowance.scope?.id,
            bytes: tombstones + devices,
            seed: machine.counters.commands
        )
        search = (records, allowance)
    }

    // MARK: Imports

    private static func importMarks(in allowance: Allowance, _ machine: borrowing StateMachine)
        -> [(database: UInt8, bytes: Int)]
    {
        machine.keyspace.marks.filter {
            (allowance.scope ?? .whole).databases.contains($0.database)
        }
    }

    /// A nearly empty group ends no import.
    private static func areFew(_ markBytes: Int, in allowance: Allowance) -> Bool {
        markBytes <= allowance.limit / 1_024
    }

    /// This waits for no refusal, because the refused logins may belong to other groups.
    private static func endOfLargeImport(in allowance: Allowance, _ machine: borrowing StateMachine)
        -> Command?
    {
        guard allowance.isNearlyFull, !machine.keyspace.isFlushing else { return nil }
        var marks = importMarks(in: allowance, machine)
        for index in marks.indices {
            let copies = machine.keyspace.keyCounts[Int(marks[index].database)] * markBytesPerKey
            marks[index].bytes = max(0, marks[index].bytes - copies)
        }
        let bytes = marks.reduce(0) { $0 + $1.bytes }
        guard let largest = marks.max(by: { $0.bytes < $1.bytes }), bytes > allowance.own / 8,
            !areFew(bytes, in: allowance)
        else { return nil }
        return Call.endingImport(into: largest.database).map(Command.call)
    }

    /// A logout is never refused, and during an import it must leave a mark. Returns whether so
    /// many more bytes of marks exceed the limit too far, so that the import must end instead.
    static func hasNoRoom(
        forMarks bytes: Int,
        in allowance: Allowance,
        _ machine: borrowing StateMachine
    ) -> Bool {
        guard allowance.limit > 0, allowance.room - bytes < -allowance.headroom else {
            return false
        }
        return !areFew(
            importMarks(in: allowance, machine).reduce(bytes) { $0 + $1.bytes },
            in: allowance
        )
    }
}

// The plan of HOLDFAST APPS. It first asks all groups what they store. From that it answers LIST,
// or checks a change before the first group gets it, or empties an application in each group.
//
// Each node checks its clients with its own copy of the table. One that is frozen or cut off would
// still admit a database's previous owner. So a change of databases is stored only if all nodes
// have the old ones, and succeeds only when all have the new ones.

import Bytes
package import HoldfastWire
package import StateMachine

package final class ApplicationsPlan: Plan {
    /// A change that sets the databases of an application.
    private struct Handover {
        let change: ApplicationChange
        let name: String
        let databases: [UInt8]
    }

    private enum Step {
        case usage(group: Int)
        case prepare(node: UInt64, Handover)
        case change(Handover?)
        case confirm(node: UInt64)
        case recordEmptying(ApplicationID)
        case end(ApplicationID, group: Int)
        case flush
    }

    private let request: ApplicationsRequest
    private let groupCount: Int
    /// A limit applies to each node.
    private var groupsByNode: [UInt64: [Int]] = [:]
    private let write: (ApplicationChange) -> KeyedOperation
    private let recordEmptying: (String) -> KeyedOperation
    private var steps: [Step] = []
    private var answeredCount = 0
    private var usage: [Usage]
    private var table = ApplicationTable()
    private var failure: ErrorReply?

    /// `write` returns the step that stores a change, and `recordEmptying` that of an event.
    package init(
        _ request: ApplicationsRequest,
        groupCount: Int,
        write: @escaping (ApplicationChange) -> KeyedOperation,
        recordEmptying: @escaping (_ name: String) -> KeyedOperation
    ) {
        (self.request, self.groupCount) = (request, groupCount)
        self.write = write
        self.recordEmptying = recordEmptying
        usage = Array(repeating: .zero, count: groupCount)
    }

    package func start() -> PlanMove {
        .fork((0..<groupCount).map { begin(.usage(group: $0), "USAGE", at: $0, [], .usage) })
    }

    package func next(after reply: RESPValue, toStep number: Int) -> PlanMove {
        answeredCount += 1
        switch (steps[number], reply) {
        case (.recordEmptying(let id), .ok): return empty(id)
        case (.change(let handover?), .ok):
            return askNodes(whether: handover.name, has: handover.databases, Step.confirm)
        case (.change, _), (.recordEmptying, _): return .reply(reply)
        case (.usage(let group), .bulk(let bytes)): record(bytes, of: group)
        case (.end(let id, let group), .integer(let next)):
            if next > 0 { return .fork([end(id, in: group, from: Int(clamping: next))]) }
        case (.flush, .ok), (.prepare, .integer(1)), (.confirm, .integer(1)): break
        case (.prepare(let node, _), _):
            failure = ErrorReply(
                "ERR node \(node) does not answer or is behind, or another command has just "
                    + "changed these databases. All nodes must know a database's owner: check "
                    + "'holdfast status' and 'holdfast apps list', then try again"
            )
        case (.confirm(let node), _):
            failure = .unknown(
                "the change is stored, but node \(node) has not confirmed it",
                detail: "another command has changed these databases since, or that node may "
                    + "admit their previous owner until it catches up"
            )
        case (.usage, _): failure = reply.asError ?? .unexpectedReply
        case (.end, _), (.flush, _):
            failure = .unknown("not all groups have answered", detail: reply.asError?.cause ?? "")
        }
        guard answeredCount == steps.count else { return .fork([]) }
        if let failure { return .reply(RESPValue(failure)) }
        if case .prepare(_, let handover) = steps[number] {
            return store(handover.change, handover)
        }
        guard case .usage = steps[number] else { return .reply(.ok) }
        do { return try decide() } catch { return .reply(RESPValue(error)) }
    }

    private func record(_ bytes: ArraySlice<UInt8>, of group: Int) {
        var reader = ByteReader(bytes)
        do {
            usage[group] = try Usage(from: &reader)
            for _ in 0..<(try reader.readCount(limit: bytes.count)) {
                groupsByNode[try reader.readVarint(), default: []].append(group)
            }
            if group == 0 { table = try ApplicationTable(from: &reader) }
        } catch {
            failure = .unexpectedReply
        }
    }

    private var total: Usage { usage.reduce(.zero, +) }

    private func bytesOnFullestNode(of scope: ApplicationScope) -> Int {
        let byGroup = usage.map { $0.memoryBytes(of: scope) }
        return groupsByNode.values.map { $0.reduce(0) { $0 + byGroup[$1] } }.max() ?? 0
    }

    private func decide() throws(ErrorReply) -> PlanMove {
        switch request {
        case .list: return .reply(list)
        case .empty(let name):
            // First, so that nothing is deleted without its event.
            steps.append(.recordEmptying(try table.require(name)))
            return .fork([recordEmptying(name)])
        case .change(let change, let isForced):
            var changed = table
            let id = try changed.apply(change)
            try check(id, in: changed, isForced: isForced)
            let (old, new) = (table[id]?.databases ?? [], changed[id]?.databases ?? [])
            // The repeat of a change that was not confirmed must wait for the nodes too.
            let isSet =
                if case .set(let settings) = change { settings.databases != nil } else { false }
            guard isSet || new != old else { return store(change, nil) }
            let handover = Handover(change: change, name: changed.name(of: id), databases: new)
            return askNodes(whether: handover.name, has: old) { .prepare(node: $0, handover) }
        }
    }

    private func store(_ change: ApplicationChange, _ handover: Handover?) -> PlanMove {
        steps.append(.change(handover))
        return .fork([write(change)])
    }

    private func askNodes(whether name: String, has databases: [UInt8], _ step: (UInt64) -> Step)
        -> PlanMove
    {
        let list = databases.map(String.init).joined(separator: ",")
        let words = ["HOLDFAST", "APPS", "HAS", name, list].map { Array($0.utf8) }
        // Only the frame is sent. The action says that it may be repeated.
        var operation = KeyedOperation(
            slot: 0,
            action: .usage,
            frame: RequestFrame(arguments: words)
        )
        operation.isPoll = true
        let nodes = groupsByNode.keys.sorted()
        steps += nodes.map(step)
        return .fork(
            nodes.map { node in
                operation.reach = .node(node)
                return operation
            }
        )
    }

    private func empty(_ id: ApplicationID) -> PlanMove {
        let flushes = table.scope(of: id).databases.flushes(groupCount: groupCount)
        steps += flushes.map { _ in .flush }
        return .fork(flushes + (0..<groupCount).map { end(id, in: $0, from: 0) })
    }

    /// Refuses a change that would take data from an application, or fill it at once.
    private func check(_ id: ApplicationID, in changed: ApplicationTable, isForced: Bool)
        throws(ErrorReply)
    {
        let total = total
        let (name, old) = (changed.name(of: id), table[id]?.databases ?? [])
        guard let new = changed[id] else {
            let (sessions, keys) = (total.sessions(of: id), total.keys(of: table.scope(of: id)))
            guard sessions.count + keys.count > 0 else { return }
            throw ErrorReply(
                "ERR '\(name)' has \(sessions.count) sessions and \(keys.count) keys; 'holdfast "
                    + "apps empty \(name)' deletes them, and 'holdfast apps set \(name) "
                    + "--databases \"\" --force' gives the keys to 'default'"
            )
        }
        for database in old where !isForced && total.databases[Int(database)].count > 0 {
            guard new.databases.contains(database) else {
                throw ErrorReply(
                    "ERR database \(database) has keys, which the default application would get; "
                        + "flush it first, or add --force"
                )
            }
            guard database != old.first || database == new.databases.first else {
                throw ErrorReply(
                    "ERR the clients of '\(name)' start in database \(database), which has keys; "
                        + "keep it first in the list, or add --force"
                )
            }
        }
        let stored = bytesOnFullestNode(of: changed.scope(of: id))
        let isNoFuller =
            new.memoryBytesMax == table[id]?.memoryBytesMax
            && stored <= bytesOnFullestNode(of: table.scope(of: id))
        guard new.memoryBytesMax > 0, new.memoryBytesMax < stored, !isNoFuller else { return }
        let amount =
            new.databases == old
            ? "stores \(stored) bytes" : "would store \(stored) bytes with these databases"
        throw ErrorReply(
            "ERR '\(name)' \(amount), more than the limit of \(new.memoryBytesMax); "
                + "choose a higher one, or delete data first"
        )
    }

    private var list: RESPValue {
        let total = total
        let applications = table.ids.map { id -> RESPValue in
            let (scope, application) = (table.scope(of: id), table[id])
            let databases = id == .default ? scope.databases.numbers : application?.databases ?? []
            return .map([
                .init("name", .text(table.name(of: id))),
                .init("databases", .array(databases.map { .number($0) })),
                .init("sessions", .number(total.sessions(of: id).count)),
                .init("keys", .number(total.keys(of: scope).count)),
                .init("memory", .number(total.memoryBytes(of: scope))),
                .init("fullest-node", .number(bytesOnFullestNode(of: scope))),
                .init("max-memory", .number(application?.memoryBytesMax ?? 0)),
            ])
        }
        let databases = total.databases.enumerated().filter { $0.element.count > 0 }.map {
            number,
            stored -> RESPValue in
            .map([
                .init("database", .number(number)),
                .init("app", .text(table.name(of: table.owner(ofDatabase: UInt8(number))))),
                .init("keys", .number(stored.count)), .init("memory", .number(stored.bytes)),
            ])
        }
        return .map([.init("apps", .array(applications)), .init("databases", .array(databases))])
    }

    private func end(_ id: ApplicationID, in group: Int, from position: Int) -> KeyedOperation {
        begin(
            .end(id, group: group),
            "SWEEP",
            at: group,
            [id.index, position],
            .end(id, from: position)
        )
    }

    private func begin(
        _ step: Step,
        _ name: String,
        at group: Int,
        _ numbers: [Int],
        _ action: Action
    )
        -> KeyedOperation
    {
        steps.append(step)
        let slot = HashSlot.range(ofGroup: group, groupCount: groupCount).lowerBound
        let words = ["HOLDFAST", "APPS", name, "\(slot)"] + numbers.map(String.init)
        let frame = RequestFrame(arguments: words.map { Array($0.utf8) })
        return KeyedOperation(slot: slot, action: action, frame: frame, reach: .anyNode)
    }
}

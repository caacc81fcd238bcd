// Splits a request for several groups into parts, each for one group, and joins their replies. The
// parts are independent, so the request as a whole is not atomic.
//
//     command             parts
//     MGET, DEL, EXISTS   one per hash slot; beyond some hundreds, each after a reply
//     DBSIZE, FLUSHDB     one per served group
//     KEYS                for each served group, one per page of its SCAN
//     SCAN                one, for the cursor's group or the next one that is served
//     policies, level     one per group: each stores its own copy
//     events              one per group: each has its own event log
//     users               one, for group 0
//     a login with FROM   up to three, one after the other (`GuestLogin`)
//
// Each part has the request that means it to another node, in case that node leads the group.

package import Bytes
package import HoldfastWire
package import Keyspace
package import StateMachine

/// A request that may involve several groups.
package enum MultiGroupOperation: Sendable {
    case keys(Call)
    /// DBSIZE of a spread database. At a cluster port it counts the groups that the node leads.
    case count(Call)
    case scan(ScanCursor, Call)
    /// KEYS.
    case list(Call)
    /// Any other command on a whole database.
    case database(Call)
    case policy(PolicyCommand)
    case sessionKeys(SessionKeysRequest)
    case events(EventCursor, EventQuery)
    case raiseLevel(ClusterLevel)
    case users(UsersRequest)
    case login(GuestLogin)
    /// Runs as an `AlivePlan`.
    case alive(AliveRequest)
    /// Runs as an `ApplicationsPlan`.
    case applications(ApplicationsRequest)

    package var isWrite: Bool {
        switch self {
        case .sessionKeys(let request): request.action.isWrite
        case .keys(let call), .database(let call): call.command.isWrite
        case .alive(let request): request.touches
        case .applications(let request): request != .list
        case .policy(.set), .policy(.end), .raiseLevel, .users(.command), .login: true
        case .count, .scan, .list, .policy, .events, .users: false
        }
    }
}

/// The parts of a request, and their replies so far.
package struct Join: Sendable {
    /// What a join must know about the cluster.
    package struct Groups: Sendable {
        var count: Int
        /// The groups that DBSIZE and SCAN cover.
        var served: [Int]
        /// Whether the keys of a request may be in several slots.
        var allowsManySlots: Bool
        /// The cluster's number in the cursors of events.
        var cluster: UInt64
        /// The only group of the client's database; `nil` if that is spread.
        var home: Int?
        /// Those of the client's application.
        package var databases = DatabaseSet.all

        package init(
            count: Int,
            served: [Int],
            allowsManySlots: Bool,
            cluster: UInt64,
            scope: KeyScope = KeyScope()
        ) {
            let home = scope.homeSlot.map { HashSlot.group(of: $0, groupCount: count) }
            (self.count, self.allowsManySlots, self.cluster, self.home) = (
                count, allowsManySlots, cluster, home
            )
            self.served = served.filter { $0 == home ?? $0 }
        }
    }

    package private(set) var operation: MultiGroupOperation
    package var parts: [KeyedOperation] = []
    private let groups: Groups
    /// For each slot of a request on keys, the positions of its keys among all keys.
    private var positions: [[Int]] = []
    private var slots: [UInt16] = []
    /// By part. Above `KeyspaceLimits.replyBytes`, only whether a part has replied is kept.
    private var replies: [Int: RESPValue] = [:]
    private var replyBytes = 0
    /// The names that KEYS has found so far.
    private var pages: [[RESPValue]] = []
    private var listedCount = 0

    /// About the memory of the parts and their replies.
    package var memoryBytes: Int {
        let bytes =
            min(replyBytes, KeyspaceLimits.replyBytes) + 512 * parts.count
            + listedCount * MemoryLayout<RESPValue>.stride
        return ReplyFootprint.memory(bytes, inCopies: listedCount)
    }

    /// Maximum parts of a request on keys that wait for a reply. All would take 50 ms to make.
    private static let openPartsMax = 256

    private var isTooLarge: Bool {
        replyBytes > KeyspaceLimits.replyBytes || listedCount > KeyspaceLimits.listedKeys
    }

    /// A new policy gets `revision`: the time of day, so that the later of two changes wins.
    package init(
        _ operation: MultiGroupOperation,
        _ frame: RequestFrame,
        in groups: Groups,
        revision: UInt64
    ) throws(ErrorReply) {
        (self.operation, self.groups) = (operation, groups)
        var arguments: [[UInt8]] { (0..<frame.count).map { frame.bytes($0) } }
        switch operation {
        case .alive, .applications: preconditionFailure("it has a plan of its own")
        case .keys(let call): try split(call)
        case .count(let call):
            for group in groups.served { add(group, Action(call), arguments, .thisNode) }
        case .scan(let cursor, let call): try scan(cursor, call)
        case .list(let call):
            for group in groups.served {
                list(call, from: [UInt8(ascii: "0")], at: slot(of: group))
            }
        case .database(let call)
        where call.command.handling == .allDatabases && groups.databases != .all:
            parts = groups.databases.flushes(groupCount: groups.count, options: call.dropFirst())
        case .database(let call):
            let all = call.command.handling == .allDatabases ? nil : groups.home.map { [$0] }
            for group in call.command.isWrite ? all ?? Array(0..<groups.count) : groups.served {
                parts.append(.pinned(to: slot(of: group), Action(call)))
            }
        case .login(let login): add(login: login.first)
        case .users(let request): add(0, request.action, arguments)
        case .policy(var command):
            var arguments = arguments
            if case .set(var policy) = command, policy.revision == 0 {
                policy.revision = revision
                command = .set(policy)
                arguments += Self.bytes("REVISION \(policy.revision)")
            }
            for group in 0..<groups.count {
                add(group, command.action, arguments)
            }
        case .sessionKeys(let request):
            for group in 0..<groups.count { add(group, request.action, arguments) }
        case .raiseLevel(let level):
            let arguments = Self.bytes("HOLDFAST UPGRADE FINALIZE LEVEL \(level)")
            for group in 0..<groups.count {
                add(group, .write(.raiseLevel(level)) { $0.reply }, arguments)
            }
        case .events(let cursor, let query):
            for group in 0..<groups.count {
                let position = cursor.position(
                    of: group,
                    groupCount: groups.count,
                    cluster: groups.cluster
                )
                add(group, query.action(after: position), Self.bytes(query.text(after: position)))
            }
        }
    }

    /// Adds a step of a login. The steps have different leaders.
    private mutating func add(login step: KeyedOperation) {
        parts.append(step)
        parts[parts.count - 1].reach = .anyNode
    }

    private func slot(of group: Int) -> UInt16 {
        HashSlot.range(ofGroup: group, groupCount: groups.count).lowerBound
    }

    private mutating func list(_ call: Call, from cursor: ArraySlice<UInt8>, at slot: UInt16) {
        let words = Self.bytes("SCAN 0 COUNT \(KeyspaceLimits.scanKeys) MATCH").map { $0[...] }
        guard var scan = Call([words[0], cursor] + words[2...] + [call[1]]) else { return }
        scan.database = call.database
        parts.append(.pinned(to: slot, Action(scan)))
    }

    private static func bytes(_ words: String) -> [[UInt8]] {
        words.utf8.split(separator: UInt8(ascii: " ")).map(Array.init)
    }

    /// Adds a part without keys. If any node may get it, its request names a slot of the group.
    private mutating func add(
        _ group: Int,
        _ action: Action,
        _ arguments: [[UInt8]],
        _ reach: KeyedOperation.Reach = .anyNode
    ) {
        let slot = slot(of: group)
        let frame = RequestFrame(
            arguments: arguments + (reach == .anyNode ? Self.bytes("SLOT \(slot)") : [])
        )
        parts.append(KeyedOperation(slot: slot, action: action, frame: frame, reach: reach))
    }

    /// Adds a part that is `call` with other arguments.
    private mutating func add(slot: UInt16, _ call: Call, _ arguments: [[UInt8]]) {
        let frame = RequestFrame(arguments: arguments)
        var part = Call(call.command, frame, valueBytesMax: call.valueBytesMax)
        part.database = call.database
        parts.append(
            groups.home == nil
                ? KeyedOperation(slot: slot, action: Action(part), frame: frame)
                : .pinned(to: slot, Action(part))
        )
    }

    private mutating func split(_ call: Call) throws(ErrorReply) {
        var partOfSlot: [UInt16: Int] = [:]
        for (number, position) in call.keyPositions.enumerated() {
            let slot = HashSlot.of(call[position])
            if partOfSlot[slot] == nil {
                partOfSlot[slot] = slots.count
                slots.append(slot)
                positions.append([])
            }
            positions[partOfSlot[slot, default: 0]].append(number)
        }
        guard slots.count > 1 else {
            return parts.append(KeyedOperation(slot: slots[0], action: Action(call)))
        }
        guard groups.allowsManySlots, call.command.flags.contains(.splits) else {
            throw groups.allowsManySlots ? .crossSlotWithAdvice : .crossSlot
        }
        for _ in slots.prefix(Self.openPartsMax) { addNextSlot(of: call) }
    }

    private mutating func addNextSlot(of call: Call) {
        let keys = call.command.syntax.shape.keys
        let own = positions[parts.count].flatMap { number in
            let start = keys.first + number * keys.step
            return call[start..<start + keys.step]
        }
        add(slot: slots[parts.count], call, ([call[0]] + own).map(Array.init))
    }

    private mutating func scan(_ given: ScanCursor, _ call: Call) throws(ErrorReply) {
        guard given.group < groups.count else { throw ScanCursor.invalid }
        var cursor = given
        if !cursor.isSingleGroup, !groups.served.contains(cursor.group) {
            guard let next = start(after: cursor.group) else { return }
            cursor = next
        }
        operation = .scan(cursor, call)
        // If the part is forwarded, the other node must not continue with its next group.
        cursor.isSingleGroup = true
        var arguments = call.map(Array.init)
        arguments[1] = Array(cursor.text.utf8)
        add(slot: slot(of: cursor.group), call, arguments)
    }

    private func start(after group: Int) -> ScanCursor? {
        groups.served.first { $0 > group }.map { ScanCursor(group: $0, position: 0) }
    }

    // MARK: Replies

    /// Stores the reply to a part, unless it has one. That may add a part.
    package mutating func record(_ reply: RESPValue, ofPart index: Int) {
        guard parts.indices.contains(index), replies[index] == nil else { return }
        if case .list(let call) = operation, let page = reply.page {
            for case .bulk(let key) in page.keys { replyBytes += key.count }
            pages.append(page.keys)
            listedCount += page.keys.count
            replies[index] = .null
            guard !page.cursor.elementsEqual("0".utf8), !isTooLarge else { return }
            return list(call, from: page.cursor, at: parts[index].slot)
        }
        if case .array(let values) = reply {
            for case .bulk(let value) in values { replyBytes += value.count }
        }
        replies[index] = isTooLarge ? .null : reply
        // After an error the remaining keys would only delay the refusal.
        if reply.asError != nil || isTooLarge {
            slots.removeLast(max(0, slots.count - parts.count))
        }
        if case .keys(let call) = operation, parts.count < slots.count { addNextSlot(of: call) }
        if case .login(let login) = operation, let next = login.step(after: values) {
            add(login: next)
        }
    }

    private var values: [RESPValue] { parts.indices.compactMap { replies[$0] } }

    package var isComplete: Bool { replies.count == parts.count }

    /// Whether making the reply, and freeing the parts, takes too long for an event loop.
    package var isLong: Bool {
        parts.count > Self.openPartsMax || listedCount > 16 * Self.openPartsMax
    }

    /// The reply to the whole request; `nil` until all parts have replied.
    package var reply: RESPValue? {
        guard isComplete else { return nil }
        guard !isTooLarge else { return RESPValue(listedCount == 0 ? .replyLimit : .listLimit) }
        let values = values
        if case .login(let login) = operation, let reply = login.reply(after: values) {
            return reply
        }
        if let error = values.lazy.compactMap(\.asError).first {
            // One group's "nothing was done" is wrong if another group has executed its part.
            // The end of an import makes no such claim, and no retry can help.
            let isImport = parts.first?.action.call?.command.flags.contains(.imports) == true
            guard operation.isWrite, !isImport || error.code != "ERR",
                values.contains(where: { $0.asError != error && $0.asError?.effect != .notDone })
            else {
                return RESPValue(error)
            }
            return RESPValue(.unfinished(by: error))
        }
        return joined(values)
            ?? RESPValue(.unexpectedReply)
    }

    private func joined(_ values: [RESPValue]) -> RESPValue? {
        switch operation {
        case .sessionKeys(let request): return request.joined(values)
        case .policy(.list): return PolicyCommand.joined(values)
        case .policy(.preview): return PolicyCommand.sum(values)
        case .policy, .raiseLevel, .users: return values.first
        case .login, .alive, .applications: return nil
        case .events: return EventCursor.joined(values, of: groups.cluster)
        case .scan(let cursor, _): return page(values.first, from: cursor)
        case .list: return .array(Array(pages.joined()))
        case .database(let call) where call.command.flags.contains(.random):
            let keys = values.filter { $0 != .null }
            return keys.isEmpty ? .null : keys[Int(call.seed >> 8) % keys.count]
        case .keys, .count, .database:
            // Counts add up, and arrays have one element for each key.
            if case .array? = values.first, values.count > 1 { return inOrderOfKeys(values) }
            var sum: Int64 = 0
            for value in values {
                guard case .integer(let count) = value else { return value }
                sum &+= count
            }
            return .integer(sum)
        }
    }

    private func inOrderOfKeys(_ values: [RESPValue]) -> RESPValue? {
        var all = [RESPValue](repeating: .null, count: positions.reduce(0) { $0 + $1.count })
        for (value, positions) in zip(values, positions) {
            guard case .array(let found) = value, found.count == positions.count else { return nil }
            for (element, position) in zip(found, positions) { all[position] = element }
        }
        return .array(all)
    }

    /// Returns one group's page, with a cursor that continues across groups.
    private func page(_ reply: RESPValue?, from cursor: ScanCursor) -> RESPValue? {
        guard let reply else { return .array([.text("0"), .array([])]) }
        // Another node returns a whole cursor, a local group only a position, which parses as one.
        guard let page = reply.page,
            let position = ScanCursor(String(decoding: page.cursor, as: UTF8.self))?.position
        else { return nil }
        var next: ScanCursor? = cursor
        next?.position = position
        if position == 0 { next = cursor.isSingleGroup ? nil : start(after: cursor.group) }
        return .array([.text(next?.text ?? "0"), .array(page.keys)])
    }
}

extension RESPValue {
    /// The reply to SCAN.
    fileprivate var page: (cursor: ArraySlice<UInt8>, keys: [RESPValue])? {
        guard case .array(let page) = self, page.count == 2, case .bulk(let cursor) = page[0],
            case .array(let keys) = page[1]
        else { return nil }
        return (cursor, keys)
    }
}

extension ReplyFootprint {
    /// Adds the header and padding of each string that has an allocation of its own. They alone
    /// never take a reply beyond what the clients of the smallest node may hold.
    package static func memory(_ bytes: Int, inCopies count: Int) -> Int {
        max(bytes, min(bytes + 40 * count, 112 * 1024 * 1024))
    }
}

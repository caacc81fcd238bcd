// Serves requests that span several groups, such as MGET, DEL, DBSIZE and SCAN: the request is
// split into parts, each for one group, and `Join` combines the replies. The parts are independent,
// so the request as a whole is not atomic.
//
//     command             parts on the standalone port        parts on the cluster port
//     MGET, DEL, EXISTS   one per hash slot                   one; several slots are CROSSSLOT
//     DBSIZE              one per group that this node        one per group that this node leads
//                         leads, and one per other leader
//     SCAN                one, for the cursor's group         one; skips groups that others lead
//
// `+Groups` creates the parts of the commands without keys, such as those for policies and users.
//
// Such a request starts only when all earlier ones are answered. So it is always at the front of
// the connection's pipeline, and a connection needs only one `Join`.
//
// Even the reply of a local group is rendered as RESP and parsed again: replies from other nodes
// and reactors arrive as RESP, so all parts take one path.

import ClusterConfig
import Commands
import HoldfastWire
import NIOCore
import RaftCore
import StateMachine

/// The parts of a request, and the replies so far.
struct Join {
    /// How the replies to the parts are combined.
    enum Kind {
        /// DEL, EXISTS.
        case sum
        /// DBSIZE: a part counts one group of this node, or all groups that another node leads.
        case count
        /// MGET: for each part, the positions of its values among all keys.
        case positions([[Int]])
        /// One page of SCAN, which began at this cursor.
        case scan(ScanCursor)
        /// A write to each group that returns no value.
        case done
        /// Each group's copy of the policies.
        case policies
        /// A page of each group's events.
        case events
        /// One group's reply, unchanged.
        case single

        /// Whether a part whose group another node leads is forwarded even on the cluster port,
        /// which otherwise replies MOVED.
        var isAlwaysForwarded: Bool {
            switch self {
            case .sum, .count, .positions, .scan: false
            case .done, .policies, .events, .single: true
            }
        }
    }

    var kind: Kind
    var parts: [Part]
    /// The reply to each part; `nil` until it arrives.
    var values: [RESPValue?]
    var pendingCount: Int
    /// Size of the parts' replies. Above the limit, replies are dropped as they arrive.
    private var replyBytes = 0
    var isTooLarge: Bool { replyBytes > RequestBounds.replyBytesMax }

    /// Whether the parts are writes. If one of them fails, others may still have taken effect.
    var isWrite: Bool { parts.first?.isWrite == true }

    init(kind: Kind, parts: [Part]) {
        self.kind = kind
        self.parts = parts
        values = Array(repeating: nil, count: parts.count)
        pendingCount = parts.count
    }

    /// Stores a part's reply. Returns `false` if there already is one.
    mutating func record(_ value: RESPValue, _ byteCount: Int, at index: Int) -> Bool {
        guard index < values.count, values[index] == nil else { return false }
        replyBytes += byteCount
        pendingCount -= 1
        values[index] = value
        if isTooLarge {
            for other in values.indices where values[other] != nil { values[other] = .null }
        }
        return true
    }
}

extension ClientConnection {
    var groupCount: Int { reactor.node.configuration.groupCount }

    func start(_ operation: MultiGroupOperation, _ frame: RequestFrame) {
        switch operation {
        case .keys(let command, let keys): startKeys(command, keys)
        case .count: startCount()
        case .scan(let cursor, let scan): startScan(cursor, scan, frame)
        case .policy(let command): start(command, frame)
        case .events(let cursor, let count, let includesAdminEvents):
            start(cursor, count: count, includesAdminEvents: includesAdminEvents)
        case .raiseLevel(let level): startRaisingLevel(to: level)
        case .users(let request): start(request, frame)
        }
    }

    /// Fails the request at the front of the pipeline.
    func fail(_ text: String) {
        join = nil
        writer.error(text)
        finishFront()
    }

    // MARK: Many keys

    /// Splits a multi-key command into one part per hash slot.
    private func startKeys(_ command: MultiKeyCommand, _ keys: [Key]) {
        var bySlot: [UInt16: Int] = [:]
        var parts: [(slot: UInt16, keys: [Key], positions: [Int])] = []
        for (position, key) in keys.enumerated() {
            let slot = HashSlot.of(key.bytes)
            let index = bySlot[slot] ?? parts.count
            if index == parts.count {
                bySlot[slot] = index
                parts.append((slot, [], []))
            }
            parts[index].keys.append(key)
            parts[index].positions.append(position)
        }
        guard port == .standalone || parts.count == 1 else {
            return fail("CROSSSLOT Keys in request don't hash to the same slot")
        }
        let kind: Join.Kind =
            switch command {
            case .get: .positions(parts.map(\.positions))
            case .delete, .exists: .sum
            }
        begin(
            kind,
            parts.map { part in
                let arguments = [Array(command.name.utf8)] + part.keys.map { Array($0.bytes) }
                return Part(
                    slot: part.slot,
                    action: command.action(part.keys),
                    frame: RequestFrame(arguments: arguments)
                )
            }
        )
    }

    /// Submits the parts of the request at the front of the pipeline.
    func begin(_ kind: Join.Kind, _ parts: [Part]) {
        join = Join(kind: kind, parts: parts)
        let sequence = pipeline.front
        for index in parts.indices { submit(target(of: sequence, part: index)) }
    }

    // MARK: All groups

    private func part(of group: Int, _ read: ReadAction, _ frame: RequestFrame) -> Part {
        Part(
            slot: HashSlot.range(ofGroup: group, groupCount: groupCount).lowerBound,
            action: .read(read),
            frame: frame
        )
    }

    /// Starts DBSIZE. The cluster port counts the groups that this node leads, as each Redis
    /// Cluster node counts its own keys; the standalone port counts all.
    private func startCount() {
        let status = reactor.node.board.snapshot()
        let ledGroups = status.indices.filter { status[$0].role == .leader }
        let frame = RequestFrame(arguments: [Array("DBSIZE".utf8)])
        var parts = ledGroups.map { part(of: $0, .keyCount, frame) }
        let localCount = parts.count
        var remoteLeaders: [NodeID] = []
        if port == .standalone {
            for group in status where group.role != .leader {
                guard let leader = group.leader, leader != reactor.node.id else {
                    return fail("UNAVAILABLE a shard group has no leader; try again")
                }
                if !remoteLeaders.contains(leader) { remoteLeaders.append(leader) }
            }
        }
        // Group 0 is a placeholder: each of these nodes counts all groups that it leads.
        parts += remoteLeaders.map { _ in part(of: 0, .keyCount, frame) }
        guard !parts.isEmpty else {
            writer.integer(0)
            return finishFront()
        }
        join = Join(kind: .count, parts: parts)
        let sequence = pipeline.front
        for index in 0..<localCount { submit(target(of: sequence, part: index)) }
        for (index, leader) in remoteLeaders.enumerated() {
            let target = target(of: sequence, part: localCount + index)
            forward(frame, target, .init(peer: leader, isForWrites: false))
        }
    }

    /// Starts SCAN, which returns one page of one group at a time, group after group; on the
    /// cluster port only groups that this node leads.
    private func startScan(_ cursor: ScanCursor, _ scan: ScanAction, _ frame: RequestFrame) {
        guard cursor.group < groupCount else { return fail("ERR invalid cursor") }
        var cursor = cursor
        var scan = scan
        if port == .cluster, !cursor.isSingleGroup {
            guard let group = ledGroup(from: cursor.group) else {
                return finish(scan: [], next: nil)
            }
            if group != cursor.group {
                cursor = ScanCursor(group: group, position: 0)
                scan.position = 0
            }
        }
        var arguments = (0..<frame.count).map { frame.bytes($0) }
        // If the part is forwarded, the other node must not continue with its next group.
        let single = ScanCursor(
            group: cursor.group,
            position: cursor.position,
            isSingleGroup: true
        )
        arguments[1] = Array(String(single.rawValue).utf8)
        let part = part(of: cursor.group, .scan(scan), RequestFrame(arguments: arguments))
        begin(.scan(cursor), [part])
    }

    /// Returns the lowest group from `first` on that this node leads.
    private func ledGroup(from first: Int) -> Int? {
        let status = reactor.node.board.snapshot()
        return status.indices.first { $0 >= first && status[$0].role == .leader }
    }

    // MARK: Joining

    /// Records the RESP3 reply to one part.
    func complete(part index: Int, with bytes: ByteBuffer) {
        // Changed in place: a copy of the join would copy all values for each part.
        guard join?.record(RESPValue(encoded: bytes), bytes.readableBytes, at: index) == true,
            join?.pendingCount == 0, let completed = join
        else { return }
        finish(completed)
    }

    /// Answers the client once all parts have replied. An error in any part fails the request.
    private func finish(_ completed: Join) {
        join = nil
        let values = completed.values.map { $0 ?? .null }
        if completed.isTooLarge { return fail("ERR \(RequestBounds.tooLargeReply)") }
        for case .error(let text) in values {
            // One group's "nothing was done" is wrong if another group has executed its part.
            let isUnanimous = values.allSatisfy { $0 == .error(text) }
            guard completed.isWrite, !isUnanimous else { return fail(text) }
            // Quote only the cause: the text after a semicolon, such as "nothing was done", does
            // not apply to the whole request.
            let cause = text.prefix { $0 != ";" }
            return fail(
                "UNAVAILABLE not all groups have answered; the outcome is unknown "
                    + "(one group replied: \(cause))"
            )
        }
        switch completed.kind {
        case .sum, .count:
            var sum: Int64 = 0
            for case .integer(let count) in values { sum = sum &+ count }
            writer.integer(sum)
            finishFront()
        case .positions(let positions):
            finishMultiGet(values, at: positions)
        case .done:
            writer.status("OK")
            finishFront()
        case .single: finish(values.first)
        case .policies: finish(GroupReplies.policies(values))
        case .events:
            let cluster = reactor.node.configuration.cluster
            finish(GroupReplies.events(values, of: cluster.low))
        case .scan(let cursor): finishScanPage(values.first, from: cursor)
        }
    }

    /// Answers SCAN with one group's `reply`, and a cursor that continues across groups.
    private func finishScanPage(_ reply: RESPValue?, from cursor: ScanCursor) {
        guard case .array(let page)? = reply, page.count == 2,
            case .bulk(let next) = page[0], case .array(let keys) = page[1],
            let raw = UInt64(String(decoding: next, as: UTF8.self))
        else { return fail("ERR unexpected reply to a part of SCAN") }
        // Another node returns a whole cursor, a local group only a position. Both parse as a
        // cursor, and only the position is used.
        let position = ScanCursor(rawValue: raw)?.position ?? 0
        finish(scan: keys, next: self.next(after: cursor, position: position))
    }

    /// Answers MGET: puts the values of all parts back into the order of the keys.
    private func finishMultiGet(_ values: [RESPValue], at positions: [[Int]]) {
        var all = [RESPValue](repeating: .null, count: positions.reduce(0) { $0 + $1.count })
        for (part, value) in values.enumerated() {
            guard case .array(let found) = value, found.count == positions[part].count else {
                return fail("ERR unexpected reply to a part of MGET")
            }
            for (index, position) in positions[part].enumerated() { all[position] = found[index] }
        }
        writer.array(all.count)
        for value in all { writer.value(value) }
        finishFront()
    }

    /// Returns the cursor of the next SCAN page; `nil` after the last group. A `position` of 0
    /// means that the cursor's group is finished.
    private func next(after cursor: ScanCursor, position: UInt64) -> ScanCursor? {
        if position != 0 {
            return ScanCursor(
                group: cursor.group,
                position: position,
                isSingleGroup: cursor.isSingleGroup
            )
        }
        if cursor.isSingleGroup { return nil }
        let following =
            port == .cluster ? ledGroup(from: cursor.group + 1) : cursor.group + 1
        guard let following, following < groupCount else { return nil }
        return ScanCursor(group: following, position: 0)
    }

    private func finish(scan keys: [RESPValue], next: ScanCursor?) {
        writer.array(2)
        writer.bulk(String(next?.rawValue ?? 0))
        writer.array(keys.count)
        for key in keys { writer.value(key) }
        finishFront()
    }
}

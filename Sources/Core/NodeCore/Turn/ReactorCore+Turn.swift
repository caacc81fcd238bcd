// Runs a reactor's turns. A turn is one pass over the pending work, in the order of `TurnPhase`.
// Input that causes at most a reply to a peer needs no such turn (`TurnLength`).
//
// The phases have time limits, and leftover work waits for the next turn. Between turns the host
// polls its sockets and runs the Raft timer, so busy clients do not hold back heartbeats.
//
// While groups, answers or messages are left over, new requests get very little time. This finishes
// started requests first and bounds memory use.

import NIOCore
import RaftCore
import Replica
import Requests

package enum TurnPhase: CaseIterable, Sendable {
    /// The clock is read, and the writes of clients that have left are withdrawn.
    case begin
    /// Connections parse and start requests, in rotation, and scripts run.
    case requests
    /// Groups process their input. Their messages go to peers, and their log writes to the disk.
    case groups
    /// The groups' answers are rendered as replies, and their messages for subscribers.
    case answers
    /// Replies go to clients and to other reactors.
    case replies
}

struct TurnState {
    var isScheduled = false
    var isRunning = false
    var start = Instant.zero
    /// Whether the last turn has left groups, answers or many messages.
    var isBehind = false
    var hasMessages = false
    /// Whether the last turn had no time left for scripts.
    var areScriptsDue = false
    /// Whether the last turn has served connections rather than a paced link.
    var hasServedConnections = true
}

extension ReactorCore {
    /// Whether no turn runs or is scheduled.
    package var isBetweenTurns: Bool { !turns.isScheduled && !turns.isRunning }

    /// A running turn checks at its end whether another one is needed.
    package func scheduleTurn() {
        guard isBetweenTurns, !isStopped else { return }
        turns.isScheduled = true
        host.requestTurn(afterPause: false)
    }

    package func turn() {
        var next = run(.begin)
        while let phase = next { next = run(phase) }
    }

    /// Runs one phase of a turn, and returns the next. The simulator pauses between them.
    package func run(_ phase: TurnPhase) -> TurnPhase? {
        switch phase {
        case .begin:
            turns.isScheduled = false
            guard !isStopped else { return nil }
            (turns.isRunning, turns.start) = (true, host.now)
            memory.unaskedInput = UnaskedInput()
            checkForPause(at: turns.start)
            view.clients.beginTurn(of: host)
            return .requests
        case .requests:
            takeNewWork()
            return .groups
        case .groups:
            turns.isBehind = !endTurns()
            host.sendToPeersAndDisk()
            return .answers
        case .answers:
            writeAnswers()
            let messages = host.deliverMessages(for: Limits.deliveryTime)
            turns.hasMessages = messages != .empty
            if !answeringGroups.isEmpty || messages == .long { turns.isBehind = true }
            return .replies
        case .replies:
            sendReplies()
            turns.isRunning = false
            // Without a pause, busy clients would starve the messages from peers.
            turns.isScheduled = hasWork
            if turns.isScheduled { host.requestTurn(afterPause: true) }
            return nil
        }
    }

    private var hasWork: Bool {
        !turnOrder.isEmpty || turns.isBehind || !dirtyGroups.isEmpty || !scriptOrder.isEmpty
            || !unflushed.isEmpty || view.clients.needsTurn || !pacedLinks.isEmpty
            || turns.hasMessages
    }

    // MARK: Requests

    /// Serves connections and runs scripts, or encodes a large append. Each of the three can copy
    /// megabytes beyond its time limit, and then has the turn to itself.
    private func takeNewWork() {
        if turns.hasServedConnections, let link = pacedLinks.popFirst() {
            turns.hasServedConnections = false
            if link.serve(at: turns.start) { pacedLinks.append(link) }
            return
        }
        turns.hasServedConnections = true
        if !turns.areScriptsDue {
            let time = turns.isBehind ? Limits.servingTimeWhenBehind : Limits.servingTime
            serveConnections(until: turns.start.advanced(by: time))
        }
        guard !scriptOrder.isEmpty else { return }
        turns.areScriptsDue =
            !turns.areScriptsDue && host.isPast(turns.start.advanced(by: 2 * Limits.servingTime))
        if !turns.areScriptsDue { runScripts(until: host.now.advanced(by: Limits.scriptTime)) }
    }

    /// Lets connections read and start a few requests each.
    func serveConnections(until end: Instant) {
        while let connection = turnOrder.next() {
            if connection.serve(at: host.now) { turnOrder.add(connection, isBusy: true) }
            if turnOrder.isEmpty || host.isPast(end) { return }
        }
    }

    /// Runs at least one script. The groups take turns.
    private func runScripts(until end: Instant) {
        while let scripts = scriptOrder.popFirst() {
            scripts.runNext()
            if host.isPast(end) { return }
        }
    }

    // MARK: Groups

    /// Lets the groups that received input process it (`Replica.endTurn`), and executes their
    /// effects. Returns `false` if time ran out first.
    private func endTurns() -> Bool {
        // An unfinished group is marked again while this runs: it waits for the next turn.
        let count = dirtyGroups.count
        guard count > 0 else { return true }
        let start = host.now
        let (hasSubscribers, hostsTime) = (host.hasSubscribers, hostsTime)
        var processed = 0
        repeat {
            let group = dirtyGroups[processed]
            processed += 1
            group.isDirty = false
            // Of placed groups only the first is on every node.
            group.replica.publishes = hasSubscribers && (!view.isPlaced || group.id.rawValue == 0)
            limitMemory(of: group)
            group.replica.endTurn(
                hostsTime: hostsTime,
                monotonicTime: host.now,
                into: &group.effects
            )
            countMemory(of: group)
            view.steps &+= group.replica.inspect { $0.turnSteps }
            executeEffects(of: group)
        } while processed < count && !host.isPast(start.advanced(by: Limits.groupTime))
        dirtyGroups.removeFirst(processed)
        host.recordGroupTime(since: start)
        return processed == count
    }

    private func executeEffects(of group: LocalGroup) {
        if !group.effects.answers.isEmpty, !group.requests.hasAnswers {
            answeringGroups.append(group)
        }
        group.requests.endTurn(of: &group.replica, &group.effects)
        for message in group.effects.send { host.post(message, of: group.id) }
        host.executeEffects(of: group)
        for command in group.effects.longCommands { run(command, of: group) }
        if group.effects.leadership?.leader != nil {
            foundLeader()
            for other in outgoing.indices where other != index {
                outgoing[other].hasNewLeader = true
            }
        }
        let isUnfinished = group.effects.isUnfinished
        group.effects.removeAll()
        if isUnfinished { markDirty(group) }
    }

    // MARK: Answers and replies

    private func writeAnswers() {
        guard !answeringGroups.isEmpty else { return }
        let end = host.now.advanced(by: Limits.answerTime)
        while let group = answeringGroups.popFirst() {
            while answerNext(of: group) {
                guard host.isPast(end) else { continue }
                if group.requests.hasAnswers { answeringGroups.append(group) }
                return
            }
        }
    }

    /// Sends replies to clients, forwarded requests to other nodes, and the rest to other reactors.
    private func sendReplies() {
        host.sendForwards()
        // If the socket accepts a write immediately, the connection may queue another flush.
        let end = unflushed.isEmpty ? .zero : host.now.advanced(by: Limits.flushTime)
        var count = 0
        while count < unflushed.count {
            let connection = unflushed[count]
            connection.flush()
            count += 1
            if count.isMultiple(of: 4), host.isPast(end) { break }
        }
        unflushed.removeFirst(count)
        for number in outgoing.indices where !outgoing[number].isEmpty {
            host.pass(exchange(&outgoing[number], with: Outbox()), to: number)
        }
    }
}

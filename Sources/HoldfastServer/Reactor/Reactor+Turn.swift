// Runs a reactor's turns. A turn is one pass over the pending work:
//
//     1. Connections parse and start requests, in rotation, and scripts run.
//     2. Groups process their input.
//     3. The groups' messages go to peers, and their log writes to the disk thread.
//     4. The groups' answers are rendered as replies, and their messages for subscribers.
//     5. Replies go to clients and to other reactors.
//
// Input that causes at most a reply to a peer needs no such turn (`TurnLength`).
//
// All but step 3 have time limits, and leftover work waits for the next turn. Between turns the
// loop polls its sockets and runs the Raft timer, so busy clients do not hold back heartbeats.
//
// While groups, answers or messages have a backlog, step 1 gets very little time. This finishes
// started requests first and bounds memory use.

import ClusterStatus
import Commands
import HoldfastWire
import Keyspace
import Logging
import NIOConcurrencyHelpers
import NIOCore
import NodeBasics
import NodeStorage
import RaftCore
import Replica
import Requests
import StateMachine

extension Reactor {
    func turn() {
        isTurnScheduled = false
        guard !isStopped else { return }
        isInTurn = true
        unaskedInput = UnaskedInput()
        let start = MonotonicClock.now()
        measureTurn(at: start)
        clock.read(wall: WallClock.now(), at: start)
        checkForPause(at: start)
        view.clients.beginTurn(of: self)
        takeNewWork(at: start)
        let isComplete = endTurns(at: clock.time)
        sendToPeersAndDisk()
        writeAnswers(at: clock.time)
        if !messages.isEmpty {
            deliverMessages(until: MonotonicClock.now().advanced(by: Limits.deliveryTime))
        }
        isBehind = !isComplete || !answeringGroups.isEmpty || messages.isLong
        sendToClients()
        isInTurn = false
        guard
            !turnOrder.isEmpty || isBehind || !dirtyGroups.isEmpty || !scriptOrder.isEmpty
                || !unflushed.isEmpty || view.clients.needsTurn || !pacedLinks.isEmpty
                || !messages.isEmpty
        else { return }
        // The event loop drains its task queue before it polls sockets. Without a pause, busy
        // clients would starve the messages from peers.
        isTurnScheduled = true
        loop.scheduleTask(in: Limits.turnPause) { self.turn() }
    }

    /// Marks the boundary between two turns, for `longest_turn_cpu_usec`.
    func measureTurn(at now: Instant) {
        guard let used = turnWatch.measure(at: now) else { return }
        node.longestTurn.withLockedValue { $0 = max($0, used) }
    }

    /// Serves connections and runs scripts, or encodes a large append. Each of the three can copy
    /// megabytes beyond its time limit, and then has the turn to itself.
    private func takeNewWork(at start: Instant) {
        if hasServedLast, let link = pacedLinks.popFirst() {
            hasServedLast = false
            if link.sendLargeAppend() { pacedLinks.append(link) }
            return
        }
        hasServedLast = true
        if !areScriptsDue {
            serveConnections(
                until: start.advanced(by: isBehind ? Limits.backlogServingTime : Limits.servingTime)
            )
        }
        guard !scriptOrder.isEmpty else { return }
        let now = MonotonicClock.now()
        areScriptsDue = !areScriptsDue && now > start.advanced(by: 2 * Limits.servingTime)
        if !areScriptsDue { runScripts(until: now.advanced(by: Limits.scriptTime)) }
    }

    // MARK: Clients

    /// Lets connections read and start requests, up to `Limits.servingShare` steps each.
    func serveConnections(until end: Instant) {
        var now = MonotonicClock.now()
        repeat {
            guard let connection = turnOrder.next() else { return }
            if connection.serve(at: now) {
                turnOrder.add(connection, isBusy: true)
            }
            now = MonotonicClock.now()
        } while now < end
    }

    // MARK: Groups

    /// Lets the groups that received input process it (`Replica.endTurn`), and executes their
    /// effects. Returns `false` if time ran out first.
    private func endTurns(at now: MachineTime) -> Bool {
        // An unfinished group is marked again while this runs: it waits for the next turn.
        let count = dirtyGroups.count
        guard count > 0 else { return true }
        let start = MonotonicClock.now()
        let publishesSince = node.subscribers.withLockedValue(\.isEmpty) ? nil : startTime
        var processed = 0
        while processed < count {
            let clockNow = MonotonicClock.now()
            if processed > 0, clockNow >= start.advanced(by: Limits.groupTime) { break }
            let group = dirtyGroups[processed]
            processed += 1
            group.isDirty = false
            // A leader writes the clock's time into its log, so from now on the clock must not
            // jump.
            if !clock.isSteady, group.replica.inspect({ $0.isLeader }) { clock.markSteady() }
            // Of placed groups only the first is on every node.
            group.replica.publishesSince = isPlaced && group.id.rawValue > 0 ? nil : publishesSince
            group.replica.memoryLimit = memoryLimit(of: group)
            updateQuotas(of: group)
            group.replica.endTurn(wallTime: now, monotonicTime: clockNow, into: &group.effects)
            countMemory(of: group)
            clock.catchUp(to: group.replica.inspect { $0.machine.time })
            executeEffects(of: group)
        }
        dirtyGroups.removeFirst(processed)
        let microseconds = MonotonicClock.now().microseconds(since: start)
        meter.counts.withLockedValue { $0.turns.add(microseconds: microseconds) }
        return processed == count
    }

    private func executeEffects(of group: LocalGroup) {
        if let reason = group.effects.stop { stop(reason, group) }
        if !group.effects.answers.isEmpty, !group.requests.hasAnswers {
            answeringGroups.append(group)
        }
        group.requests.endTurn(of: &group.replica, &group.effects)
        for message in group.effects.send { peers.post(message, group.id) }
        if let batch = group.effects.persist {
            diskBatches.append(DiskBatch(reactor: self, group: group.id, batch: batch))
        }
        for command in group.effects.longCommands { run(command, of: group) }
        for database in group.effects.endedImports {
            node.logger.warning(
                "ended an import, because the memory has no room for its marks of written keys",
                metadata: ["group": "\(group.id.rawValue)", "database": "\(database)"]
            )
        }
        collectPublications(of: group)
        if let membership = group.effects.membership { membershipChanged(membership, group) }
        // A change of users or applications must take effect on this node before its reply is sent.
        if group.id.rawValue == 0,
            group.replica.inspect({ $0.machine.userList }) != node.users.all
                || group.replica.inspect({ $0.machine.applications }) != view.applications
        {
            publish(group)
        }
        checkRemoval(from: group)
        if let leadership = group.effects.leadership { report(leadership, group) }
        if let index = group.effects.dispute { report(disputeAt: index, group) }
        if let loss = group.effects.loss { report(loss, group) }
        answerChanges(group)
        startSnapshotJobs(group)
        answerBackups(group)
        let isUnfinished = group.effects.isUnfinished
        group.effects.removeAll()
        if isUnfinished { markDirty(group) }
    }

    // MARK: Answers

    /// Passes the groups' answers on.
    private func writeAnswers(at now: MachineTime) {
        guard !answeringGroups.isEmpty else { return }
        let end = MonotonicClock.now().advanced(by: Limits.answerTime)
        while let group = answeringGroups.popFirst() {
            while answerNext(of: group, at: now) {
                guard MonotonicClock.now() >= end else { continue }
                if group.requests.hasAnswers { answeringGroups.append(group) }
                return
            }
        }
    }

    /// Runs at least one script. The groups take turns.
    private func runScripts(until end: Instant) {
        while let runner = scriptOrder.popFirst() {
            runner.runNext()
            if MonotonicClock.now() >= end { return }
        }
    }

    // MARK: Sockets and disk

    private func sendToPeersAndDisk() {
        peers.flush()
        guard !diskBatches.isEmpty else { return }
        node.disk.submit(diskBatches)
        diskBatches.removeAll(keepingCapacity: true)
    }

    /// Sends replies to clients, forwarded requests to other nodes, and the rest to other reactors.
    private func sendToClients() {
        for forwarder in peers.forwarders.values { forwarder.flush() }
        // If the socket accepts a write immediately, the connection may queue another flush.
        let end = unflushed.isEmpty ? .zero : MonotonicClock.now().advanced(by: Limits.flushTime)
        var count = 0
        while count < unflushed.count {
            let connection = unflushed[count]
            connection.flush()
            count += 1
            if count.isMultiple(of: 4), MonotonicClock.now() >= end { break }
        }
        unflushed.removeFirst(count)
        for number in outgoing.indices where !outgoing[number].isEmpty {
            let outbox = outgoing[number]
            outgoing[number] = Outbox()
            let other = reactors[number]
            other.loop.execute { other.process(outbox) }
        }
    }

    // MARK: Reports

    private func report(disputeAt index: LogIndex, _ group: LocalGroup) {
        node.logger.error(
            """
            replicas differ, and no majority agrees on the state: start the nodes that are down \
            before you replace any
            """,
            metadata: ["group": "\(group.id.rawValue)", "entry": "\(index.rawValue)"]
        )
    }

    private func report(_ loss: Loss, _ group: LocalGroup) {
        group.wasRepairing = true
        node.logger.error(
            """
            the disk contains less than this node has acknowledged, as an outdated copy of it \
            would: this node does not vote until it has the rest again from the leader
            """,
            metadata: [
                "group": "\(group.id.rawValue)", "acknowledged": "\(loss.acknowledged.rawValue)",
                "durable": "\(loss.durable.rawValue)",
            ]
        )
    }

    private func stop(_ reason: StopReason, _ group: LocalGroup) -> Never {
        let text = "group \(group.id.rawValue): \(reason)"
        switch reason {
        case .diverged, .memoryCorrupted: fatal(.diverged(text))
        case .violation, .undecodableEntry: fatal(.violation(text))
        case .newerLevel: fatal(.refused(text))
        }
    }
}

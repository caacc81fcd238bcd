// Turns the answers of a group's replica into RESP replies. The client's connection may belong to
// another reactor (event loop); the reply then travels there through an outbox.
//
// A leader may answer a read without a quorum while its lease lasts. The process can be paused at
// any point, so the lease is checked after the reply is encoded, but before it is sent. If the
// lease has ended by then, the reply is discarded and the read is submitted again.

import Bytes
import ClusterConfig
import Commands
import HoldfastWire
import NIOCore
import RaftCore
import Replica
import StateMachine

/// The result of writing a reply that may depend on a lease.
enum ReplyStatus {
    /// The reply was written, or is no longer needed because the client or request is gone.
    case done
    /// The lease expired before the reply was complete, so the reply was discarded.
    case leaseExpired
}

extension Reactor {
    // MARK: Answers

    /// Replies to `request` with the replica's answer. If the answer's lease expires first, adds
    /// the request to `group.lateReads` instead.
    func reply(
        with answer: Answer,
        to request: GroupRequest,
        _ group: LocalGroup,
        _ now: MachineTime
    ) {
        // The guards on `request.action` only unpack it: a replica answers `applied` to writes,
        // `readable` to reads and backups, and `validated` to validations.
        switch answer {
        case .redirect(let leader):
            if request.action.isBackup {
                // A backup is not redirected: its client reads the snapshot from the node that it
                // asked, so it must ask the leader itself.
                writeReply(to: request.target) {
                    $0.error("UNAVAILABLE node \(leader.rawValue) leads the group")
                }
            } else {
                sendToOwningReactor(.redirect(leader), to: request.target)
            }
        case .applied(let outcome):
            guard case .write(_, let format) = request.action else { return }
            // Count an unknown id as a possible guess. The end user's address is not known here.
            if case .sessionNotFound = outcome { node.guesses.record([], at: MonotonicClock.now()) }
            writeReply(to: request.target) { $0.writeOutcome(outcome, as: format) }
        case .readable where request.action.isBackup:
            // The lease is not checked again: a backup needs only the writes that were acknowledged
            // before its request, and this leader has applied those.
            beginBackup(request.target, group)
        case .readable(let validUntil):
            guard case .read(let read) = request.action else { return }
            let status = writeReply(to: request.target, validUntil: validUntil) { writer in
                group.replica.withMachine { writer.writeReadResult(read, from: $0, now: now) }
            }
            if status == .leaseExpired { group.lateReads.append(request) }
        case .validated(let validation, let validUntil):
            guard case .validate(let validate) = request.action else { return }
            let status = writeReply(to: request.target, validUntil: validUntil) {
                $0.writeValidation(validation, for: validate, now: now)
            }
            if status == .leaseExpired {
                group.lateReads.append(request)
            } else if case .unknown = validation.status {
                // Count an unknown id as a possible guess. SESSION GET has no address to count by.
                node.guesses.record(validate.client.ip, at: MonotonicClock.now())
            }
        case .noLeader where hasTimedOutInQueues(request, group):
            reply(with: .overloaded, to: request, group, now)
        case .noLeader, .overloaded, .noSpace, .noMemory, .levelTooLow, .levelUnsupported, .unknown:
            guard let text = errorText(of: answer, slot: request.slot) else { return }
            writeReply(to: request.target) { $0.error(text) }
        }
    }

    /// Whether a request used up its time behind other requests, while its group had a leader. Such
    /// a request fails at the shortest gap, such as a leadership transfer, which is not the cause.
    private func hasTimedOutInQueues(_ request: GroupRequest, _ group: LocalGroup) -> Bool {
        let limit = node.configuration.timing.parkingTicks
        guard request.ticksWaited >= limit, let lastLed = group.lastLedTick else { return false }
        return ticks - lastLed < limit / 2
    }

    /// Returns the error reply for `answer`; `nil` if the answer is not an error. The texts for
    /// `noLeader` and `unknown` name only the usual cause; `Answer` lists the others.
    private func errorText(of answer: Answer, slot: UInt16) -> String? {
        switch answer {
        case .redirect, .applied, .readable, .validated: return nil
        case .noLeader: return "UNAVAILABLE no leader for slot \(slot); nothing was done"
        case .overloaded: return "OVERLOADED too many requests wait; nothing was done, try later"
        case .noSpace:
            return "OOM the disk of node \(node.localNode.name) has no space for this; "
                + "nothing was done"
        case .noMemory:
            return "OOM the memory of node \(node.localNode.name) is full (limits.max-memory); "
                + "nothing was done. End sessions, or raise the limit on every node"
        case .levelTooLow(let needed): return Self.oldLevelError(needing: needed)
        case .levelUnsupported(let nodes):
            let names = nodes.map { "\($0.rawValue)" }.joined(separator: ", ")
            return
                "OLDNODES these nodes are not connected, or do not understand the level: \(names). "
                + "Upgrade or start them, or remove them from the cluster"
        case .unknown: return "UNAVAILABLE no quorum answered in time; the outcome is unknown"
        }
    }

    static func oldLevelError(needing level: ClusterLevel) -> String {
        "OLDLEVEL this needs cluster level \(level); nothing was done. When all nodes run this "
            + "release, 'holdfast upgrade finalize' raises the level"
    }

    /// Resubmits the reads whose lease expired before the reply was complete.
    func resubmitLateReads(of group: LocalGroup) {
        guard !group.lateReads.isEmpty else { return }
        let reads = group.lateReads
        group.lateReads.removeAll()
        for request in reads { submit(request) }
    }

    // MARK: Delivery

    /// Writes a reply with `body`: directly into the connection's output if this reactor owns the
    /// connection, otherwise into the outbox for its reactor. Discards the reply if the lease has
    /// ended (`validUntil`) by the time the reply is complete.
    @discardableResult
    func writeReply(
        to target: ReplyTarget,
        validUntil: Instant? = nil,
        _ body: (inout ReplyWriter) -> Void
    ) -> ReplyStatus {
        if target.reactor == index {
            guard let connection = connections[target.connection] else { return .done }
            return connection.complete(target, validUntil: validUntil, body)
        }
        var writer = ReplyWriter(
            buffer: ByteBufferAllocator().buffer(capacity: Limits.replyBytesExpected),
            version: target.version
        )
        body(&writer)
        if let validUntil, MonotonicClock.now() >= validUntil { return .leaseExpired }
        outgoing[target.reactor].replies.append((target, .bytes(writer.buffer)))
        scheduleTurn()
        return .done
    }

    /// Sends a finished reply or a redirect to the reactor that owns the client's connection, which
    /// may be this one.
    func sendToOwningReactor(_ reply: GroupReply, to target: ReplyTarget) {
        guard target.reactor != index else { return deliverLocally(reply, to: target) }
        outgoing[target.reactor].replies.append((target, reply))
        scheduleTurn()
    }

    /// Passes a reply to a connection of this reactor. Drops the reply if the client is gone.
    func deliverLocally(_ reply: GroupReply, to target: ReplyTarget) {
        guard let connection = connections[target.connection] else { return }
        switch reply {
        case .bytes(let bytes): connection.complete(target) { $0.append(bytes) }
        case .redirect(let leader): connection.redirected(target, to: leader)
        }
    }
}

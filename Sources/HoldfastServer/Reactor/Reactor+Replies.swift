// Turns the answers of a group's replica into RESP, for this reactor or another one.
//
// A leader may answer a read without a quorum while its lease lasts. The process can be paused at
// any point, so the lease is checked after the reply is written. If the lease has ended by then,
// the reply is removed and the read is submitted again.

import ClusterConfig
import Commands
import HoldfastWire
import NIOCore
import RaftCore
import Replica
import SessionMachine

/// The result of writing a reply that may depend on a lease.
enum Completion {
    /// The reply was written, or is no longer needed because the client or request is gone.
    case written
    /// The lease expired before the reply was complete, so the reply was discarded.
    case late
}

extension Reactor {
    /// Turns a replica's answer into a reply. If the client's connection is on this reactor, the
    /// reply is written directly into its output.
    func reply(
        with answer: Answer,
        to request: GroupRequest,
        _ group: LocalGroup,
        _ now: MachineTime
    ) {
        switch answer {
        case .redirect(let leader):
            if case .backup = request.action {
                render(request.target) {
                    $0.error("UNAVAILABLE node \(leader.rawValue) leads the group")
                }
                return
            }
            route(.redirect(leader), to: request.target)
        case .applied(let outcome):
            guard case .write(_, let reply) = request.action else { return }
            // The session id is unknown and may be a guess. It is counted without an address.
            if case .sessionNotFound = outcome { node.guesses.record([], at: MonotonicClock.now()) }
            render(request.target) { $0.writeOutcome(outcome, as: reply) }
        case .readable(let validUntil):
            if case .backup = request.action { return beginBackup(request.target, group) }
            let completion = render(request.target, validUntil: validUntil) { writer in
                guard case .read(let read) = request.action else { return }
                group.replica.withMachine { writer.writeReadResult(read, from: $0, now: now) }
            }
            if case .late = completion { group.lateReads.append(request) }
        case .validated(let validation, let validUntil):
            guard case .validate(let validate) = request.action else { return }
            let completion = render(request.target, validUntil: validUntil) {
                $0.writeValidation(validation, for: validate, now: now)
            }
            if case .late = completion { return group.lateReads.append(request) }
            if case .unknown = validation.status, validate.purpose == .use {
                node.guesses.record(validate.client.ip, at: MonotonicClock.now())
            }
        case .noLeader, .overloaded, .noSpace, .noMemory, .levelTooLow, .levelUnsupported, .unknown:
            guard let text = errorText(of: answer, slot: request.slot) else { return }
            render(request.target) { $0.error(text) }
        }
    }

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
        case .levelTooLow(let needed):
            return "OLDLEVEL this needs cluster level \(needed); nothing was done. When all nodes "
                + "run this release, 'holdfast upgrade finalize' raises the level"
        case .levelUnsupported(let nodes):
            let names = nodes.map { "\($0.rawValue)" }.joined(separator: ", ")
            return
                "OLDNODES these nodes are not connected, or do not understand the level: \(names). "
                + "Upgrade or start them, or remove them from the cluster"
        case .unknown: return "UNAVAILABLE no quorum answered in time; the outcome is unknown"
        }
    }

    /// Resubmits the reads whose lease expired before the reply was complete.
    func repeatLateReads(of group: LocalGroup) {
        guard !group.lateReads.isEmpty else { return }
        let reads = group.lateReads
        group.lateReads.removeAll()
        for request in reads { submit(request) }
    }

    /// Writes a reply with `body`: to the connection, or to the outbox for its reactor. Discards
    /// the reply if the lease has ended (`validUntil`) by the time it is complete.
    @discardableResult
    func render(
        _ target: ReplyTarget,
        validUntil: Instant? = nil,
        _ body: (inout ReplyWriter) -> Void
    ) -> Completion {
        if target.reactor == index {
            guard let connection = connections[target.connection] else { return .written }
            return connection.complete(target, validUntil: validUntil, body)
        }
        var writer = ReplyWriter(
            buffer: ByteBufferAllocator().buffer(capacity: Limits.replyBytesExpected),
            version: target.version
        )
        body(&writer)
        if let validUntil, MonotonicClock.now() >= validUntil { return .late }
        outgoing[target.reactor].replies.append((target, .bytes(writer.buffer)))
        scheduleTurn()
        return .written
    }

    /// Sends a reply to the reactor that owns the client's connection.
    func route(_ reply: GroupReply, to target: ReplyTarget) {
        guard target.reactor != index else { return deliver(reply, to: target) }
        outgoing[target.reactor].replies.append((target, reply))
        scheduleTurn()
    }

    /// Passes a reply to a connection of this reactor.
    func deliver(_ reply: GroupReply, to target: ReplyTarget) {
        guard let connection = connections[target.connection] else { return }
        switch reply {
        case .bytes(let bytes): connection.complete(target) { $0.append(bytes) }
        case .redirect(let leader): connection.redirected(target, to: leader)
        }
    }
}

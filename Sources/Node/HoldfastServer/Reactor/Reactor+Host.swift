// Gives a reactor's core and its dispatchers what they ask of the node and the event loop.

import ClusterConfig
import ClusterStatus
import Commands
import HoldfastWire
import Keyspace
import NIOConcurrencyHelpers
import NIOCore
import NodeBasics
import NodeCore
import NodeStorage
import RaftCore
import Replica
import Requests
import Routing
import Scripting
import StateMachine

extension Reactor: ReactorHost {
    // MARK: Requests

    var now: Instant { MonotonicClock.now() }
    var timeOfDay: HostTime { WallClock.now() }
    var leaders: GroupDirectory { node.board.directory }
    var scriptSources: any ScriptSources { node.scripts }

    var isTickNear: Bool {
        let elapsed = now.milliseconds(since: meter.counts.withLockedValue(\.lastTick))
        return elapsed + Limits.listenMilliseconds > node.configuration.timing.tick
    }

    func subscriberCount(of channel: ArraySlice<UInt8>, in application: ApplicationID) -> Int {
        node.subscribers.withLockedValue { $0.audiences(of: channel, in: application) }.reduce(0) {
            $0 + $1.clients.count
        }
    }

    func recordRefusedCommand(by user: [UInt8], from address: String) {
        node.recordDenial(.commandRefused, by: user, from: address)
    }

    func reply(to target: ReplyTarget, with work: @escaping @Sendable () -> RESPValue) {
        Background.run(on: loop, work) { self.core.send($0, to: target) }
    }

    func forward(_ forward: Forward) {
        if let forwarder = peers.forwarder(for: forward.lane) { return forwarder.send(forward) }
        view.clients[forward.target.connection]?.forwarded(forward.target, .notDone)
    }

    func run(_ program: Program, in sandbox: inout Sandbox) -> Result<RESPValue, ErrorReply> {
        let key = ScriptBrake.Key(sum: program.scripts[0].script.sum, database: program.database)
        return Result { () throws(ErrorReply) in
            // Without keys, any client can send what another node would.
            for (_, script) in program.scripts { try node.configuration.scripts.check(script) }
            guard !scriptBrake.refuses(key, at: now) else { throw ScriptBrake.refusal }
            var isStopped = true
            defer { scriptBrake.record(key, isStopped: isStopped, at: now) }
            let reply = try program.run(in: &sandbox, view.reader)
            isStopped = false
            return reply
        }
    }

    func recordUnknownID(from address: ArraySlice<UInt8>) { node.guesses.record(address, at: now) }

    // MARK: Turns

    func isPast(_ deadline: Instant) -> Bool { now >= deadline }

    /// An executed task runs after all I/O that the loop has found ready. But the loop drains these
    /// tasks before it polls again.
    func requestTurn(afterPause: Bool) {
        guard afterPause else { return loop.execute { self.turn() } }
        loop.scheduleTask(in: Limits.turnPause) { self.turn() }
    }

    func recordGroupTime(since start: Instant) {
        let microseconds = now.microseconds(since: start)
        meter.counts.withLockedValue { $0.turns.add(microseconds: microseconds) }
    }

    func sendToPeersAndDisk() {
        peers.flush()
        guard !diskBatches.isEmpty else { return }
        node.disk.submit(diskBatches)
        diskBatches.removeAll(keepingCapacity: true)
    }

    func sendForwards() { for forwarder in peers.forwarders.values { forwarder.flush() } }

    func pass(_ outbox: ReactorCore.Outbox, to reactor: Int) {
        let other = reactors[reactor]
        other.loop.execute {
            other.core.process(outbox)
            other.flushShortTurns()
        }
    }

    // MARK: Peers

    func post(_ message: Message, of group: GroupID) { peers.post(message, group) }
    func sendVitals() { peers.sendVitals() }
    func tickLinks() { peers.tick() }
    func hasAddress(of node: NodeID) -> Bool { peers.hasAddress(of: node) }
    func name(of id: NodeID) -> String { (peers[id]?.peer ?? node.localNode).name }

    func withdrawForwardedWrites(of clients: Set<UInt64>?) {
        for (lane, forwarder) in peers.forwarders where lane.isForWrites {
            if let clients { forwarder.withdraw(clients) } else { forwarder.withdrawAll() }
        }
    }

    func stopWaiting(for peer: NodeID) {
        for (lane, forwarder) in peers.forwarders where lane.peer == peer {
            forwarder.stopWaiting()
        }
    }
}

extension Timing {
    /// Ticks after which a client may have given a request up.
    var patienceTicks: Int { max(2, electionTicks / 2) }

    var timeouts: Timeouts {
        Timeouts(
            tickMilliseconds: tick,
            election: electionTicks,
            parking: parkingTicks,
            commit: commitTicks,
            diskStall: diskStallTicks
        )
    }
}

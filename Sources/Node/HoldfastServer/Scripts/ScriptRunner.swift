// Runs scripts at a group's leader, in the order that `ScriptQueue` allows.
//
//     the run has       it is sent as          and is answered if
//     effects           a write with guards    they hold when it is applied
//     none              a read barrier         they hold after it
//
// Otherwise the script runs again. A repeat of a forwarded script always goes through the log: only
// there is it known whether the first attempt took effect, and that it never will.

import Bytes
import ClusterConfig
import Commands
import HoldfastWire
import Keyspace
import NIOCore
import NodeBasics
import NodeCore
import RaftCore
import Replica
import Requests
import Routing
import Scripting
import StateMachine

/// The scripts of one group.
final class ScriptRunner: GroupScripts {
    /// A script at its leader, through all its runs.
    private final class Run {
        let request: GroupRequest
        let program: Program
        let envelope: Envelope?
        let keys: [DatabaseKey]
        let arrivedAtTick: Int
        var mustBeLogged: Bool
        /// Whether its client has given it up.
        var isWithdrawn = false

        init?(_ request: GroupRequest, tick: Int) {
            guard case .script(let program, let envelope) = request.action else { return nil }
            self.request = request
            self.program = program
            self.envelope = envelope
            keys = program.declaredKeys
            arrivedAtTick = tick - request.ticksWaited
            mustBeLogged = envelope?.isRepeat == true
        }
    }

    private let reactor: Reactor
    private let group: LocalGroup
    private var queue = ScriptQueue<Run>()
    /// All that are not answered.
    private var runs: [ObjectIdentifier: Run] = [:]
    /// Those that wait for the replica.
    private var proposed: [RequestToken: (run: Run, evaluation: Evaluation)] = [:]
    /// The writes that wait while a script has the group to itself.
    private var heldWrites: [GroupRequest] = []
    /// Whether the runner is in the reactor's `scriptOrder`.
    private var isScheduled = false

    init(_ group: LocalGroup, _ reactor: Reactor) {
        self.group = group
        self.reactor = reactor
    }

    func holds(_ request: GroupRequest) -> Bool {
        guard queue.holdsWrites, request.action.isWrite else { return false }
        heldWrites.append(request)
        return true
    }

    func withdraw(_ clients: Set<UInt64>, at index: Int) {
        for run in runs.values where run.request.isWrite(of: clients, at: index) {
            run.isWithdrawn = true
        }
        let withdrawn = heldWrites.filter { $0.isWrite(of: clients, at: index) }
        heldWrites.removeAll { $0.isWrite(of: clients, at: index) }
        for request in withdrawn { reactor.core.send(Route.hold, to: request.target) }
    }

    func add(_ request: GroupRequest) {
        guard let run = Run(request, tick: reactor.ticks) else { preconditionFailure("no script") }
        runs[ObjectIdentifier(run)] = run
        queue.add(run)
        schedule()
    }

    private func schedule() {
        guard queue.hasRunnable, !isScheduled else { return }
        isScheduled = true
        reactor.core.runLater(self)
    }

    func runNext() {
        isScheduled = false
        defer { schedule() }
        guard let run = queue.next(keys: \.keys) else { return }
        if run.isWithdrawn {
            remove(run)
            reactor.core.send(Route.hold, to: run.request.target)
        } else if reactor.view.isOverdue(
            since: run.arrivedAtTick + reactor.node.configuration.timing.electionTicks
        ) {
            finish(
                run,
                .failed(
                    .notDone("OVERLOADED too many scripts wait", advice: ", try later")
                )
            )
        } else {
            propose(evaluate(run), run)
        }
    }

    private func evaluate(_ run: Run) -> Evaluation {
        let key = ScriptBrake.Key(
            sum: run.program.scripts[0].script.sum,
            database: run.program.database
        )
        do {
            // Without keys, any client can send what another node would.
            for (_, script) in run.program.scripts {
                try reactor.node.configuration.scripts.check(script)
            }
        } catch {
            return Evaluation(refusal: error)
        }
        guard !reactor.scriptBrake.refuses(key, at: MonotonicClock.now()) else {
            return Evaluation(
                refusal: .notDone(
                    "ERR the script has just met a limit of time, memory or size "
                        + "several times in a row"
                )
            )
        }
        let now = group.replica.inspect { $0.time(at: MonotonicClock.now()) }
        let evaluation = Evaluation(
            of: run.program,
            in: group.replica.machine.keyspace,
            now: now,
            reader: reactor.view.reader
        ) {
            run.envelope != nil && (run.mustBeLogged || !$0.calls.isEmpty)
        }
        reactor.view.steps &+= evaluation.steps
        reactor.scriptBrake.record(key, isStopped: evaluation.isStopped, at: MonotonicClock.now())
        return evaluation
    }

    private func propose(_ evaluation: Evaluation, _ run: Run) {
        var input = Request.read
        if run.mustBeLogged || !evaluation.effects.calls.isEmpty {
            input = .write(
                run.envelope.map { .forwarded(evaluation.command, $0.id) } ?? evaluation.command
            )
            queue.claim(run.keys, for: run)
        }
        let token = group.requests.submit(
            input,
            for: run.request,
            to: &group.replica,
            into: &group.effects
        )
        proposed[token] = (run, evaluation)
        reactor.core.markDirty(group)
    }

    func receive(_ answer: Answer, _ token: RequestToken, for request: GroupRequest) {
        guard let (run, evaluation) = proposed.removeValue(forKey: token) else {
            guard case .readable = answer else {
                return reactor.core.fail(request, with: answer, group)
            }
            // Only its dispatcher knows whether the client still waits.
            return reactor.core.send(Route.hold, to: request.target)
        }
        switch answer {
        case .applied(.refused(.keysChanged)): repeatLogged(run)
        case .applied(.value(let logged?)):
            finish(run, .value(evaluation.wrapping(evaluation.reply(logged: logged))))
        case .applied(let outcome): finish(run, StepResult(outcome, reply: outcome.reply))
        case .readable(let lease): confirm(evaluation, run, lease)
        default:
            remove(run)
            reactor.core.fail(request, with: answer, group)
        }
    }

    private func confirm(_ first: Evaluation, _ run: Run, _ lease: Instant?) {
        var evaluation = first
        if !group.replica.machine.keyspace.holds(evaluation.effects.guards) {
            evaluation = evaluate(run)
            guard evaluation.effects.calls.isEmpty else {
                return run.isWithdrawn ? repeatLogged(run) : propose(evaluation, run)
            }
            // A key has expired by this node's clock only, and the log must record that time.
            guard group.replica.machine.keyspace.holds(evaluation.effects.guards) else {
                return repeatLogged(run)
            }
        }
        if let lease, MonotonicClock.now() >= lease { return propose(evaluation, run) }
        finish(run, .value(evaluation.wrapping(evaluation.reply)))
    }

    private func repeatLogged(_ run: Run) {
        run.mustBeLogged = true
        queue.repeat(run)
        schedule()
    }

    private func finish(_ run: Run, _ result: StepResult) {
        remove(run)
        reactor.core.send(result, to: run.request.target)
    }

    private func remove(_ run: Run) {
        runs[ObjectIdentifier(run)] = nil
        if queue.finish(run) {
            let held = heldWrites
            heldWrites = []
            for request in held { reactor.core.submit(request, to: group) }
        }
        schedule()
    }
}

extension Evaluation {
    /// Wraps a reply unless it is the server's own error, which must be counted by its first word.
    fileprivate func wrapping(_ value: RESPValue) -> RESPValue {
        isStopped && value == reply ? value : .array([value])
    }
}

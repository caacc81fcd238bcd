// Runs scripts at a group's leader, in the order that `ScriptQueue` allows.
//
//     the run has       it is sent as          and is answered if
//     effects           a write with guards    they hold when it is applied
//     used a `Draft`    the same               the same
//     neither           a read barrier         they hold after it
//
// Otherwise the script runs again. A repeat of a forwarded script always goes through the log: only
// there is it known whether the first attempt took effect, and that it never will.

import Bytes
import Commands
import HoldfastWire
import Keyspace
import RaftCore
import Replica
import Requests
import Routing
import StateMachine

final class ScriptRunner {
    /// A script at its leader, through all its runs.
    private final class Run: QueuedScript {
        let request: GroupRequest
        let program: Program
        let envelope: Envelope?
        let declaredKeys: [DatabaseKey]
        let arrivedAtTick: Int
        var mustBeLogged: Bool
        /// Whether its client has given it up.
        var isWithdrawn = false
        /// How often it may fail after building on drafts. If other writes keep changing its keys,
        /// that only wastes runs.
        var buildsLeft: Int

        init?(_ request: GroupRequest, tick: Int, at level: ClusterLevel) {
            guard case .script(let program, let envelope) = request.action else { return nil }
            self.request = request
            self.program = program
            self.envelope = envelope
            declaredKeys = program.declaredKeys
            // A watched key needs its version.
            buildsLeft = level.hasDrafts && program.transaction.guards.isEmpty ? 2 : 0
            arrivedAtTick = tick - request.ticksWaited
            mustBeLogged = envelope?.isRepeat == true
        }

        var mayBuild: Bool { buildsLeft > 0 }

        func isLogged(with effects: Transaction) -> Bool {
            mustBeLogged || !effects.calls.isEmpty || effects.buildsOnDrafts
        }
    }

    private unowned let core: ReactorCore
    private unowned let group: LocalGroup
    private var queue = ScriptQueue<Run>()
    /// All that are not answered.
    private var runs: [ObjectIdentifier: Run] = [:]
    /// Those that wait for the replica.
    private var proposed: [RequestToken: (run: Run, evaluation: Evaluation)] = [:]
    /// The writes that wait while a script has the group to itself.
    private var heldWrites: [GroupRequest] = []
    /// Whether the runner is in the reactor's `scriptOrder`.
    private var isScheduled = false

    init(_ group: LocalGroup, _ core: ReactorCore) { (self.group, self.core) = (group, core) }

    /// Returns whether the request waits here, because a script has the group to itself.
    func holds(_ request: GroupRequest) -> Bool {
        guard queue.holdsWrites, request.action.isWrite else { return false }
        heldWrites.append(request)
        return true
    }

    /// Returns the waiting writes and scripts of a reactor's clients to their dispatchers.
    func withdraw(_ clients: Set<UInt64>, at index: Int) {
        for run in runs.values where run.request.isWrite(of: clients, at: index) {
            run.isWithdrawn = true
        }
        let withdrawn = heldWrites.filter { $0.isWrite(of: clients, at: index) }
        heldWrites.removeAll { $0.isWrite(of: clients, at: index) }
        for request in withdrawn { core.send(Route.hold, to: request.target) }
    }

    func add(_ request: GroupRequest) {
        guard let run = Run(request, tick: core.ticks, at: group.replica.machine.level) else {
            preconditionFailure("no script")
        }
        runs[ObjectIdentifier(run)] = run
        queue.add(run)
        schedule()
    }

    private func schedule() {
        guard queue.hasRunnable, !isScheduled else { return }
        isScheduled = true
        core.scriptOrder.append(self)
        core.scheduleTurn()
    }

    func runNext() {
        isScheduled = false
        defer { schedule() }
        guard let run = queue.next() else { return }
        if run.isWithdrawn {
            remove(run)
            core.send(Route.hold, to: run.request.target)
        } else if core.view.isOverdue(
            since: run.arrivedAtTick + core.timeouts.election
        ) {
            finish(
                run,
                .failed(
                    .notDone("OVERLOADED too many scripts wait", advice: ", try later")
                )
            )
        } else {
            let (evaluation, draft) = evaluate(run, mayBuild: run.mayBuild)
            propose(evaluation, run, draft: proposed.count < Limits.draftsMax ? draft : nil)
        }
    }

    private func evaluate(_ run: Run, mayBuild: Bool) -> (Evaluation, Draft?) {
        let now = group.replica.inspect { $0.time(at: core.host.now) }
        var sandbox = Sandbox(group.replica.machine.keyspace, now: now) { [self] in
            mayBuild ? queue.draft(of: $0) : nil
        }
        let result = core.host.run(run.program, in: &sandbox)
        let evaluation = Evaluation(result, in: sandbox) {
            run.envelope != nil && run.isLogged(with: $0)
        }
        core.view.steps &+= evaluation.steps
        return (evaluation, sandbox.draft)
    }

    private func propose(_ evaluation: Evaluation, _ run: Run, draft: Draft? = nil) {
        var input = Request.read
        if run.isLogged(with: evaluation.effects) {
            input = .write(
                run.envelope.map { .forwarded(evaluation.command, $0.id) } ?? evaluation.command
            )
            queue.claim(evaluation.written, as: draft)
        }
        let token = group.requests.submit(
            input,
            for: run.request,
            to: &group.replica,
            into: &group.effects
        )
        proposed[token] = (run, evaluation)
        core.markDirty(group)
    }

    /// Handles the replica's answer to a run, or to a script that has waited for the leader.
    func receive(_ answer: Answer, _ token: RequestToken, for request: GroupRequest) {
        guard let (run, evaluation) = proposed.removeValue(forKey: token) else {
            guard case .readable = answer else { return core.fail(request, with: answer, group) }
            // Only its dispatcher knows whether the client still waits.
            return core.send(Route.hold, to: request.target)
        }
        let hasRun = if case .applied(.value) = answer { true } else { false }
        queue.release(evaluation.written, hasFailed: !hasRun)
        defer { schedule() }
        switch answer {
        case .applied(.refused(.keysChanged)) where evaluation.effects.buildsOnDrafts:
            run.buildsLeft -= 1
            repeatLogged(run)
        case .applied(.refused(.keysChanged)):
            (run.mustBeLogged, run.buildsLeft) = (true, 0)
            queue.starve(run)
        case .applied(.value(let logged?)):
            finish(run, .value(evaluation.wrapping(evaluation.reply(logged: logged))))
        case .applied(let outcome): finish(run, StepResult(outcome, reply: outcome.reply))
        case .readable(let lease): confirm(evaluation, run, lease)
        default:
            remove(run)
            core.fail(request, with: answer, group)
        }
    }

    private func confirm(_ first: Evaluation, _ run: Run, _ lease: Instant?) {
        var evaluation = first
        if !group.replica.machine.keyspace.holds(evaluation.effects.guards) {
            (evaluation, _) = evaluate(run, mayBuild: false)
            // Its guards fail if a key has expired by this node's clock only. The log must record
            // that time.
            guard evaluation.effects.calls.isEmpty,
                group.replica.machine.keyspace.holds(evaluation.effects.guards)
            else { return repeatLogged(run) }
        }
        if let lease, core.host.now >= lease { return propose(evaluation, run) }
        finish(run, .value(evaluation.wrapping(evaluation.reply)))
    }

    private func repeatLogged(_ run: Run) {
        run.mustBeLogged = true
        queue.add(run)
    }

    private func finish(_ run: Run, _ result: StepResult) {
        remove(run)
        core.send(result, to: run.request.target)
    }

    private func remove(_ run: Run) {
        runs[ObjectIdentifier(run)] = nil
        if queue.finish(run) {
            let held = heldWrites
            heldWrites = []
            for request in held { core.submit(request, to: group) }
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

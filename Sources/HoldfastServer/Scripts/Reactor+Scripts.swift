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
import RaftCore
import Replica
import Scripting
import StateMachine

/// A script at its leader, through all its runs. Only that group's reactor uses it.
final class ScriptRun: @unchecked Sendable {
    fileprivate let request: GroupRequest
    fileprivate let program: Program
    fileprivate let envelope: Envelope?
    fileprivate let keys: [DatabaseKey]
    fileprivate let arrivedAtTick: Int
    fileprivate var mustBeLogged: Bool
    fileprivate var evaluation: Evaluation?

    fileprivate init(_ request: GroupRequest, _ program: Program, _ envelope: Envelope?, tick: Int)
    {
        (self.request, self.program, self.envelope) = (request, program, envelope)
        (keys, arrivedAtTick) = (program.declaredKeys, tick - request.ticksWaited)
        mustBeLogged = envelope?.isRepeat == true
    }
}

extension Evaluation {
    /// Wraps a reply unless it is the server's own error, which must be counted by its first word.
    fileprivate func wrapping(_ value: RESPValue) -> RESPValue {
        isStopped && value == reply ? value : .array([value])
    }
}

extension Reactor {
    func queueScript(
        _ request: GroupRequest,
        _ program: Program,
        _ envelope: Envelope?,
        in group: LocalGroup
    ) {
        guard group.replica.machine.level >= .third else {
            return send(RESPValue(.oldLevel(needing: .third)), to: request.target)
        }
        group.scripts.add(ScriptRun(request, program, envelope, tick: ticks))
        schedule(group)
    }

    private func schedule(_ group: LocalGroup) {
        guard group.scripts.hasRunnable, !scriptGroups.contains(where: { $0 === group }) else {
            return
        }
        scriptGroups.append(group)
        scheduleTurn()
    }

    /// Runs at least one script, if any is waiting. The groups take turns.
    func runScripts(until end: Instant) {
        while let group = scriptGroups.popFirst() {
            if let run = group.scripts.next(keys: \.keys) { start(run, group) }
            schedule(group)
            if MonotonicClock.now() >= end { return }
        }
    }

    private func start(_ run: ScriptRun, _ group: LocalGroup) {
        guard
            ticks - run.arrivedAtTick <= node.configuration.timing.parkingTicks
                + node.configuration.timing.electionTicks
        else {
            finish(run, group)
            return send(
                RESPValue(.notDone("OVERLOADED too many scripts wait", advice: ", try later")),
                to: run.request.target
            )
        }
        propose(evaluate(run, group), run, group)
    }

    private func evaluate(_ run: ScriptRun, _ group: LocalGroup) -> Evaluation {
        let sum = run.program.scripts[0].script.sum
        do {
            // Without keys, any client can send what another node would.
            for (_, script) in run.program.scripts { try node.configuration.scripts.check(script) }
        } catch {
            return Evaluation(refusal: error)
        }
        guard !scriptBrake.refuses(sum, at: MonotonicClock.now()) else {
            return Evaluation(
                refusal: .notDone(
                    "ERR the script has just met a limit of time, memory or size "
                        + "several times in a row"
                )
            )
        }
        let evaluation = Evaluation(
            of: run.program,
            in: group.replica.machine.keyspace,
            now: clock.time,
            reader: reader
        ) {
            run.envelope != nil && (run.mustBeLogged || !$0.calls.isEmpty)
        }
        scriptBrake.record(sum, isStopped: evaluation.isStopped, at: MonotonicClock.now())
        return evaluation
    }

    private func propose(_ evaluation: Evaluation, _ run: ScriptRun, _ group: LocalGroup) {
        run.evaluation = evaluation
        var step = Request.read
        if run.mustBeLogged || !evaluation.effects.calls.isEmpty {
            step = .write(
                run.envelope.map { .forwarded(evaluation.command, $0.id) } ?? evaluation.command
            )
            group.scripts.claim(run.keys, for: run)
        }
        var request = run.request
        request.script = run
        submit(step, for: request, to: group)
    }

    /// Handles the replica's answer to a run. Returns `false` if it is a refusal or a redirect,
    /// which the caller reports.
    func handle(_ answer: Answer, to run: ScriptRun, _ group: LocalGroup) -> Bool {
        guard var evaluation = run.evaluation else { return false }
        switch answer {
        case .applied(.refused(.keysChanged)): return repeatLogged(run, group)
        case .applied(.value(let logged?)):
            finish(run, group)
            send(evaluation.wrapping(evaluation.reply(logged: logged)), to: run.request.target)
        case .applied(let outcome):
            finish(run, group)
            send(outcome.reply, to: run.request.target)
        case .readable(let lease):
            if !group.replica.machine.keyspace.holds(evaluation.effects.guards) {
                evaluation = evaluate(run, group)
                guard evaluation.effects.calls.isEmpty else {
                    propose(evaluation, run, group)
                    return true
                }
                // A key has expired by this node's clock only, and the log must record that time.
                guard group.replica.machine.keyspace.holds(evaluation.effects.guards) else {
                    return repeatLogged(run, group)
                }
            }
            guard !hasEnded(lease) else {
                propose(evaluation, run, group)
                return true
            }
            finish(run, group)
            send(evaluation.wrapping(evaluation.reply), to: run.request.target)
        default:
            finish(run, group)
            return false
        }
        return true
    }

    private func repeatLogged(_ run: ScriptRun, _ group: LocalGroup) -> Bool {
        run.mustBeLogged = true
        group.scripts.repeat(run)
        schedule(group)
        return true
    }

    private func finish(_ run: ScriptRun, _ group: LocalGroup) {
        if group.scripts.finish(run) {
            let held = group.heldWrites
            group.heldWrites = []
            for request in held { dispatch(request) }
        }
        schedule(group)
    }
}

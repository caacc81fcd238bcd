// A single shard group that owns all slots and is always the leader. It parses each request,
// executes it on the state machine, and returns the reply. Even a read starts a log entry, because
// only entries advance the state machine's clock.

import Bytes
import Commands
import HoldfastWire
import Keyspace
import Secrets
import StateMachine

struct InMemoryGroup {
    var now: MachineTime
    var isReachable = true
    private var machine: StateMachine
    private let reader = RequestReader(
        secrets: SystemSecrets(),
        bounds: RequestBounds(valueBytesMax: 1024 * 1024)
    )
    /// The index of the last applied entry. Entries are not stored.
    private var index: UInt64 = 0

    init(now: MachineTime) {
        self.now = now
        machine = StateMachine(seed: HashSeed(low: 1, high: 2), level: .latest)
    }

    /// Parses and executes one command, and returns its reply.
    mutating func handleRequest(_ arguments: [[UInt8]]) -> RESPValue {
        guard isReachable else { return RESPValue(.notDone("UNAVAILABLE no leader")) }
        let frame = RequestFrame(arguments: arguments)
        do {
            switch try reader.read(frame) {
            case .keyed(let keyed):
                let result = execute(keyed.action)
                guard result == .failed(.unconfirmed),
                    let again = reader.repeating(frame, isConfirmed: true)
                else { return result.reply }
                return execute(again.action).reply
            case .local(.reply(let reply)): return reply
            case .local: return .error("ERR an in-memory store has no nodes to ask about")
            case .multiGroup(.applications):
                return .error("ERR an in-memory store has only one application")
            case .multiGroup(.alive(let request)):
                return AlivePlan(request, groupCount: 1).run { execute($0.action).reply }
            case .multiGroup(let operation):
                let groups = Join.Groups(count: 1, served: [0], allowsManySlots: true, cluster: 0)
                // The clock may stand still, so the entry's index orders the changes of a policy.
                let join = try Join(operation, frame, in: groups, revision: index + 1)
                return JoinPlan(join).run { execute($0.action).reply }
            }
        } catch {
            return RESPValue(error)
        }
    }

    private mutating func execute(_ action: Action) -> StepResult {
        index += 1
        machine.beginEntry(at: now, commandCount: 1, index: index)
        switch action {
        case .backup: return .value(.error("ERR an in-memory store has no backup"))
        case .write(let command, let reply):
            let outcome = machine.apply(command)
            return StepResult(outcome, reply: reply(outcome))
        case .readKeys, .readTransaction: return .value(action.read(machine.keyspace, now: now))
        case .script: return .value(.error("ERR an in-memory store runs no scripts"))
        case .read(let read, _): return .value(read(machine))
        case .readGroup(let read): return .value(read(machine, []))
        case .readSessions(let read), .confirm(let read): return .value(read(machine, now))
        case .validate(let request, let reply):
            // As on a leader: apply the entry that the validation requires, such as a restart of
            // the idle timeout, then validate again for the reply.
            var followUp = machine.validate(request, now: now).followUp
            if case .logVisit(let other) = followUp {
                _ = machine.apply(.visit([Visit(request)]))
                followUp = other
            }
            switch followUp {
            case .answer, .logTime, .logVisit: break
            case .logTouch: _ = machine.apply(.touch([request.handle]))
            case .logFirstUse: _ = machine.apply(.firstUse([FirstUse(request)]))
            case .logMisuse(let misuse): _ = machine.apply(.misuse([misuse]))
            }
            let validation = machine.validate(request.withoutCountingUse, now: now)
            return validation.isUnconfirmed
                ? .failed(.unconfirmed) : .value(reply(validation, now, .zero))
        }
    }
}

// A single shard group that owns all slots and is always the leader. It parses each request,
// executes it on the state machine, and returns the reply. Even a read starts a log entry, because
// only entries advance the state machine's clock.

import Bytes
import Commands
import HoldfastWire
import Keyspace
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
        return handle(RequestFrame(arguments: arguments))
    }

    private mutating func handle(_ frame: RequestFrame) -> RESPValue {
        do {
            switch try reader.read(frame) {
            case .keyed(let keyed):
                let reply = execute(keyed.action)
                return reply.asError == .unconfirmed ? handle(frame.adding("CONFIRMED")) : reply
            case .local(.reply(let reply)): return reply
            case .local: return .error("ERR an in-memory store has no nodes to ask about")
            case .multiGroup(let operation):
                let groups = Join.Groups(count: 1, served: [0], allowsManySlots: true, cluster: 0)
                // The clock may stand still, so the entry's index orders the changes of a policy.
                let revision = MachineTime(millisecondsSince1970: index + 1)
                var join = try Join(operation, frame, in: groups, now: revision)
                var part = 0
                while part < join.parts.count {
                    join.record(execute(join.parts[part].action), ofPart: part)
                    part += 1
                }
                return join.reply ?? .null
            }
        } catch {
            return RESPValue(error)
        }
    }

    private mutating func execute(_ action: Action) -> RESPValue {
        index += 1
        machine.beginEntry(at: now, commandCount: 1, index: index)
        switch action {
        case .backup: return .error("ERR an in-memory store has no backup")
        case .write(let command, let reply): return reply(machine.apply(command))
        case .readKeys(let call): return machine.keyspace.read(call, now: now)
        case .readTransaction(let transaction): return machine.keyspace.read(transaction, now: now)
        case .script: return .error("ERR an in-memory store runs no scripts")
        case .read(let read, _): return read(machine)
        case .validate(let request, let reply):
            // As on a leader: apply the entry that the validation requires, such as a restart of
            // the idle timeout, then validate again for the reply.
            switch machine.validate(request, now: now).followUp {
            case .answer, .logTime: break
            case .logTouch: _ = machine.apply(.touch([request.handle]))
            case .logFirstUse: _ = machine.apply(.firstUse([FirstUse(request)]))
            case .logMisuse(let misuse): _ = machine.apply(.misuse([misuse]))
            }
            return reply(machine.validate(request.withoutCountingUse, now: now), now)
        }
    }
}

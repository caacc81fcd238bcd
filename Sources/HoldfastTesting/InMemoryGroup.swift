// A single shard group that owns all slots and is always the leader. It parses each request,
// executes it on the state machine, and returns the reply. Even a read starts a log entry, because
// only entries advance the state machine's clock.

import Bytes
import Commands
import HoldfastWire
import NIOCore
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
        guard isReachable else { return .error("UNAVAILABLE no leader; nothing was done") }
        let operation: Operation
        do throws(RequestError) {
            operation = try reader.read(RequestFrame(arguments: arguments))
        } catch {
            return .error(error.text)
        }
        switch operation {
        case .keyed(let keyed): return execute(keyed.action)
        case .multiGroup(let operation): return execute(operation)
        case .local(.ping(nil)): return .status("PONG")
        case .local: return .error("ERR an in-memory store has no nodes to ask about")
        }
    }

    private mutating func execute(_ operation: MultiGroupOperation) -> RESPValue {
        switch operation {
        case .keys(let command, let keys): return execute(command.action(keys))
        case .count: return execute(.read(.keyCount))
        case .scan(_, let scan): return execute(.read(.scan(scan)))
        case .policy(.set(var policy)):
            if policy.revision == 0 { policy.revision = index + 1 }
            return execute(PolicyCommand.set(policy).action)
        case .policy(.list):
            return mergedReply(execute(PolicyCommand.list.action), GroupReplies.policies)
        case .policy(let command): return execute(command.action)
        case .events(let cursor, let count, let includesAdminEvents):
            let position = cursor.position(of: 0, groupCount: 1, cluster: 0)
            let action = EventsAction(
                position: position,
                count: count,
                includesAdminEvents: includesAdminEvents
            )
            return mergedReply(execute(.read(.events(action)))) { GroupReplies.events($0, of: 0) }
        case .users(let request): return execute(request.action)
        case .raiseLevel(let level):
            return execute(RequestReader.action(raisingLevelTo: level))
        }
    }

    /// Converts this group's reply to the form that a node returns after querying all groups.
    private func mergedReply(_ part: RESPValue, _ merge: ([RESPValue]) -> RESPValue?) -> RESPValue {
        if case .error = part { return part }
        return merge([part]) ?? .error("ERR the reply is malformed")
    }

    private mutating func execute(_ action: Action) -> RESPValue {
        var writer = ReplyWriter(buffer: ByteBuffer(), version: .three)
        beginEntry()
        switch action {
        case .backup: writer.error("ERR an in-memory store has no backup")
        case .write(let command, let reply): writer.writeOutcome(machine.apply(command), as: reply)
        case .read(let read): writer.writeReadResult(read, from: machine, now: now)
        case .validate(let validate):
            // As on a leader: apply the entry that the validation requires, such as a restart of
            // the idle timeout, then validate again for the reply.
            switch runValidation(validate, validate.purpose).followUp {
            case .answer, .logTime: break
            case .logTouch: _ = machine.apply(.touch([validate.handle]))
            case .logMisuse(let misuse): _ = machine.apply(.misuse([misuse]))
            }
            writer.writeValidation(
                runValidation(validate, validate.purpose.withoutCountingUse),
                for: validate,
                now: now
            )
        }
        return RESPValue(encoded: writer.buffer)
    }

    /// Starts a new log entry, which advances the state machine's clock to `now`.
    private mutating func beginEntry() {
        index += 1
        machine.beginEntry(at: now, commandCount: 1, index: index)
    }

    private func runValidation(_ validate: ValidateAction, _ purpose: ValidatePurpose) -> Validation
    {
        machine.validate(
            validate.handle,
            validate.digest,
            now: now,
            purpose: purpose,
            client: validate.client
        )
    }
}

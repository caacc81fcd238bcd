// Represents a parsed request before it is executed. There are three kinds, depending on where it
// runs:
//
//   local        the receiving node, whatever the slot: PING, HELLO, CLUSTER ...
//   keyed        one shard group: a write (through the log), a read, or a validation
//   multiGroup   several groups: a command with many keys, DBSIZE, SCAN
//
// `RequestReader` creates an operation, the server routes and executes it, and the operation's
// own function turns the result into a reply value.
//
// An operation normally has only the hash of a session's secret. It has plain secrets in these
// cases:
//
//   - SESSION CREATE, ROTATE and REFRESH: the old and the new ids and tokens, for the reply.
//   - AUTH and HELLO: the password.

package import HoldfastWire
package import Keyspace
package import StateMachine

/// A valid request. The rare cases are indirect, to keep the enum small.
package enum Operation: Sendable {
    indirect case local(LocalCommand)
    case keyed(KeyedOperation)
    indirect case multiGroup(MultiGroupOperation)

    static func keyed(slot: UInt16, action: Action) -> Operation {
        .keyed(KeyedOperation(slot: slot, action: action))
    }
}

/// A request for one group.
package struct KeyedOperation: Sendable {
    /// Who serves the request if another node leads its group.
    package enum Reach: Equatable, Sendable {
        /// That node. A client at the cluster port gets MOVED.
        case bySlot
        /// That node, through this one: no client could follow a MOVED.
        case anyNode
        /// Nobody, because the reply depends on the node, as for a backup or a count of keys.
        case thisNode
        /// The node with this id is asked, whatever it leads.
        case node(UInt64)
    }

    package var reach: Reach
    package var slot: UInt16
    package var action: Action
    /// The request to forward if another node leads the group; `nil` for the client's own.
    package var frame: RequestFrame?
    /// Whether the slot does not follow from the request, and must be forwarded with it.
    package var isPinned = false
    /// Whether `frame` needs no group, and is sent to its node again while the reply is 0.
    package var isPoll = false

    package init(slot: UInt16, action: Action, frame: RequestFrame? = nil, reach: Reach = .bySlot) {
        (self.slot, self.action, self.frame, self.reach) = (slot, action, frame, reach)
    }

    /// Whether the operation writes. On one connection, reads may be reordered with reads, and
    /// writes may be pipelined, but a read and a write must stay in order.
    package var isWrite: Bool { action.isWrite }
}

/// The request to a group. Indirect, because it is large and passed through several queues.
package indirect enum Action: Sendable {
    case write(Command, reply: @Sendable (Outcome) -> RESPValue)
    /// A Redis command that only reads.
    case readKeys(Call)
    case readTransaction(Transaction)
    /// A program with scripts, and its identity if it was forwarded.
    case script(Program, Envelope?)
    /// Any other read; with what it searches, if that can be much.
    case read(@Sendable (StateMachine) -> RESPValue, over: Extent? = nil)
    /// A short read of sessions, which also gets the leader's clock.
    case readSessions(@Sendable (StateMachine, MachineTime) -> RESPValue)
    /// The same, but only the reply OK must be linearizable. Any other is given at once.
    case confirm(@Sendable (StateMachine, MachineTime) -> RESPValue)
    /// `reply` also gets the leader's clock.
    case validate(
        ValidateSession,
        reply: @Sendable (Validation, MachineTime, DateOffset) -> RESPValue
    )
    /// A short read that also gets the ids of the group's members, which other nodes may not know.
    case readGroup(@Sendable (StateMachine, _ members: [UInt64]) -> RESPValue)
    case backup(BackupStep)

    package enum Extent: Sendable {
        case sessions(of: [UInt8], in: ApplicationID, withFields: Bool)
        case events
    }

    /// Whether this is a read whose reply is the same on every replica with the same entries.
    package var suitsFollower: Bool {
        switch self {
        case .readKeys(let call): call.suitsFollower
        case .readTransaction(let transaction): transaction.calls.allSatisfy(\.suitsFollower)
        case .read(_, let extent): extent != nil
        case .readSessions, .confirm, .validate: true
        case .write, .script, .readGroup, .backup: false
        }
    }

    /// Whether this is a transaction or a script.
    package var hasManyCommands: Bool {
        switch self {
        case .readTransaction, .script: true
        case .write(let command, _): command.transaction != nil
        default: false
        }
    }

    package var isScript: Bool { if case .script = self { true } else { false } }

    package var isWrite: Bool {
        switch self {
        case .write, .script: true
        case .readKeys, .readTransaction, .read, .readSessions, .confirm, .validate, .readGroup,
            .backup:
            false
        }
    }
}

extension Action {
    /// Returns about the `Steps` of a read. Above `Steps.readInTurn` it leaves the event loop.
    package func steps(in machine: StateMachine) -> Int {
        switch self {
        case .readKeys(let call): machine.keyspace.charge(reading: call)
        case .readTransaction(let transaction):
            machine.keyspace.charge(for: transaction, limit: Steps.readInTurn)
        case .read(_, .events):
            Steps.readInTurn * machine.eventBytes / (16 * Limits.eventChunkBytes)
        case .read(_, .sessions(let subject, let application, let withFields)):
            Steps.readInTurn * machine.sessionCount(of: subject[...], in: application)
                * (withFields ? RequestBounds.listedFieldsMax : 1)
                / RequestBounds.listedInTurnMax
        default: 0
        }
    }

    /// Whether `copiedBytes` would take too long for an event loop.
    package var isSlowToPrice: Bool {
        guard case .readTransaction(let transaction) = self else { return false }
        return transaction.pricingSteps > Steps.readInTurn
    }

    /// Returns about the memory that a long read copies.
    package func copiedBytes(in machine: StateMachine) -> Int {
        switch self {
        case .readKeys: Steps.replyBytes(steps(in: machine))
        case .readTransaction(let transaction):
            Steps.replyBytes(Forecast.price(of: transaction, in: machine.keyspace).steps)
        case .read(_, .events): machine.eventBytes
        case .read(_, .sessions(let subject, let application, let withFields)):
            machine.sessionCount(of: subject[...], in: application) * 2_048
                + (withFields ? RequestBounds.listedFieldBytesMax : 0)
        default: 0
        }
    }

    /// Returns the reply to a read of keys.
    package func read(_ keyspace: Keyspace, now: MachineTime) -> RESPValue {
        switch self {
        case .readKeys(let call): keyspace.read(call, now: now)
        case .readTransaction(let transaction): keyspace.read(transaction, now: now)
        default: preconditionFailure("no read of keys")
        }
    }
}

// Chooses the steps of a request.

import Bytes
import Commands
package import HoldfastWire
import Keyspace
package import RaftCore
import Replica
import Routing
package import StateMachine

extension ClientState {
    enum Start {
        /// One step, whose reply is the client's.
        case step(KeyedOperation)
        case lookup
        case plan(any Plan)
        case reply(RESPValue)
        case refused(ErrorReply)
        case local(LocalCommand)
    }

    /// Gives a command the plan that its row asks for.
    func prepare(_ request: ClientRequest, of command: CommandSpec) {
        if command.row.traits.contains(.asksAllGroups), case .keyed(let step) = request.operation {
            request.plan = SubjectPlan(step, request.frame, reader, groupCount: node.groupCount)
            if request.plan != nil { (request.rule.isExclusive, request.rule.slot) = (true, nil) }
        } else if SeenMarks.isRead(request.frame, of: command),
            case .keyed(let step) = request.operation
        {
            _ = planReadOfMark(step, for: request)
        }
        guard command.handling == .message || command.handling == .pop || node.expireSlack > 0,
            case .keyed(let keyed) = request.operation, let call = keyed.action.call
        else { return }
        if call.hasNullArray { return request.plan = MappedStep(keyed) { $0.withNullArray } }
        guard command.handling != .message else {
            guard call[1].count <= KeyspaceLimits.channelBytes else { return }
            // Counted now: parsing has a time limit, and a batch of replies from a leader has none.
            let count = host.subscriberCount(of: call[1], in: application)
            return request.plan = MappedStep(keyed) {
                if case .integer = $0 { .number(count) } else { $0 }
            }
        }
        if let plan = LazyExpire(
            request.frame,
            of: command,
            in: scope,
            reader,
            slackMax: request.once.map { $0.isLazyTimeout && !$0.isRepeat } == false
                ? 0 : node.expireSlack
        ) {
            // As a read, so that the page views of a shared connection do not wait for each other.
            request.plan = plan
            request.rule.isWrite = false
            request.rule.mayWrite = true
        }
        if !request.rule.isWrite, call.keyPositions.underestimatedCount == 1 {
            request.rule.key = call.key.map { Self.hash(ofKey: $0.name) }
        }
    }

    /// Lets a save that has its connection to itself skip the log (`LazySave`). Later requests wait
    /// for it, since it may write in a second step.
    func planLoneSave(_ request: ClientRequest) {
        guard !isFromNode, request.once.map({ $0.envelope.mayBeRead && !$0.isRepeat }) != false,
            case .keyed(let save)? = request.operation,
            let plan = LazySave(save, request.frame, in: scope, reader, slackMax: node.expireSlack)
        else { return }
        (request.plan, request.rule.isExclusive) = (plan, true)
    }

    /// Lets a read of a session also read its mark. Returns the step to run.
    func planReadOfMark(_ read: KeyedOperation, for request: ClientRequest) -> KeyedOperation {
        guard request.returnsMark || node.level.hasSeenMarks && !isFromNode,
            let step = read.readingMark
        else { return read }
        request.plan = MappedStep(step) {
            [frame = request.frame, returnsMark = request.returnsMark] in
            guard case .array(let pair) = $0, pair.count == 2, case .integer(let mark) = pair[0]
            else { return $0 }
            guard mark > 0, pair[1].asError == nil else { return pair[1] }
            if !returnsMark { self.seenMarks.record(UInt64(mark), readBy: frame) }
            return returnsMark ? $0 : pair[1]
        }
        return step
    }

    static func hash(ofKey name: ArraySlice<UInt8>) -> Int {
        name.reduce(0) { $0 &* 257 &+ Int($1) }
    }

    func start(_ request: ClientRequest) -> Start {
        if let reason = authorize(request) {
            noteRefusal(of: request.operation, reason)
            return .refused(reason)
        }
        guard let operation = request.operation else { return .lookup }
        do throws(ErrorReply) {
            if let plan = request.plan { return .plan(plan) }
            switch operation {
            case .keyed(let step):
                return .step(request.rule.isWrite ? withRequester(step, request.frame) : step)
            case .multiGroup(.alive(let alive)):
                return .plan(AlivePlan(alive, groupCount: node.groupCount))
            case .multiGroup(.applications(let change)):
                return .plan(plan(of: change, request.frame))
            case .multiGroup(let operation): return .plan(try plan(of: operation, request.frame))
            case .local(let command):
                return try start(command, isRepeat: request.once?.isRepeat == true)
            }
        } catch {
            return .reply(RESPValue(error))
        }
    }

    private func start(_ command: LocalCommand, isRepeat: Bool) throws(ErrorReply) -> Start {
        switch command {
        case .transaction(let command): return try start(command, isRepeat: isRepeat)
        case .script(let command):
            return .plan(
                try command.plan(
                    in: scope,
                    owner: application,
                    host.scriptSources,
                    node.reader.secrets,
                    isRepeat: isRepeat
                )
            )
        case .select(let number):
            guard 0..<Int64(Database.selectable) ~= number else {
                throw ErrorReply("ERR DB index is out of range")
            }
            // Some clients select 0 although they use only sessions.
            if number > 0, let reason = authorize(database: UInt8(number)) {
                return .refused(reason)
            }
            selectedDatabase = UInt8(number)
            return .reply(.ok)
        case .backup(.done):
            return .step(step(recording: SessionEvent(.backupTaken, of: [], by: requester())))
        case .backup(.atLeader(let number, let part)):
            let slots = host.leaders.slots(ofGroup: Int(try node.group(numbered: number).rawValue))
            // The client reads the snapshot from the node that it asked.
            return .step(.init(slot: slots.lowerBound, action: .backup(part), reach: .thisNode))
        default: return .local(command)
        }
    }

    private func start(_ command: TransactionCommand, isRepeat: Bool) throws(ErrorReply) -> Start {
        switch command {
        case .multi: try transaction.begin()
        case .discard:
            guard transaction.isOpen else { throw ErrorReply("ERR DISCARD without MULTI") }
            transaction = ClientTransaction()
        case .unwatch: transaction = ClientTransaction()
        case .watch(let names):
            let (read, keys) = try transaction.beginWatch(names, in: scope)
            return .plan(MappedStep(read) { self.transaction.watch(keys, $0) })
        case .exec:
            let ended = transaction
            if ended.isOpen { transaction = ClientTransaction() }
            let program = try ended.programToRun()
            if isRepeat, let plan = ended.planForLostWatch() { return .plan(plan) }
            guard let program else { return .reply(.nullArray) }
            let (sources, secrets) = (host.scriptSources, node.reader.secrets)
            return .plan(ProgramPlan(program, of: ended, sources, secrets, isRepeat: isRepeat))
        }
        return .reply(.ok)
    }

    // MARK: Several groups

    /// As a node of Redis Cluster does, the cluster port refuses keys of several slots, and DBSIZE
    /// and SCAN cover only the groups that this node leads. The standalone port serves all groups.
    private func plan(of operation: MultiGroupOperation, _ frame: RequestFrame) throws(ErrorReply)
        -> JoinPlan
    {
        if case .users(.command(let command)) = operation, command.addsUser, !node.access.hasKeys {
            throw ErrorReply(
                "ERR users need keys, by which nodes recognize each other: name a keys file in the "
                    + "configuration"
            )
        }
        let directory = host.leaders
        // A cluster client asks every node, and selects no database.
        let servesAll = principal.port != .cluster || selectedDatabase > 0
        var operation = operation
        if case .count(let call) = operation, servesAll { operation = .database(call) }
        var groups = Join.Groups(
            count: node.groupCount,
            served: servesAll
                ? Array(0..<node.groupCount) : directory.groups(ledBy: directory.localNode),
            allowsManySlots: principal.port != .cluster,
            cluster: node.cluster,
            scope: scope
        )
        groups.databases = reader.application.databases
        let revision = host.agreedTime.millisecondsSince1970
        var join = try Join(operation, frame, in: groups, revision: revision)
        join.parts = join.parts.map { withRequester($0, frame) }
        return JoinPlan(join)
    }

    private func plan(of request: ApplicationsRequest, _ frame: RequestFrame) -> ApplicationsPlan {
        ApplicationsPlan(request, groupCount: node.groupCount) { change in
            var step = KeyedOperation(slot: 0, action: .write(.applications(change)) { $0.reply })
            step.reach = .anyNode
            return self.withRequester(step, frame)
        } recordEmptying: { [self] name in
            step(
                recording: SessionEvent(
                    .applicationEmptied,
                    of: ArraySlice(name.utf8),
                    by: requester()
                )
            )
        }
    }

    private func step(recording event: SessionEvent) -> KeyedOperation {
        let report = Command.report([event])
        let action = Action.write(report) { $0.reply }
        return KeyedOperation(slot: 0, action: action, frame: report.logged, reach: .anyNode)
    }

    // MARK: Requesters

    /// Empty before a login.
    package var userName: [UInt8] {
        principal.hasKeys ? Array(NodeNames.user.utf8) : Array(user?.name ?? [])
    }

    package func requester(arguments: [String] = []) -> Requester {
        Requester(
            user: userName,
            address: origin.address.utf8,
            arguments: arguments.joined(separator: " ").utf8
        )
    }

    /// Adds the requester to a part of `request` if it is a change that is recorded as an event.
    /// Only the client's node knows the requester; group 0 records both together.
    private func withRequester(_ part: KeyedOperation, _ request: RequestFrame) -> KeyedOperation {
        guard case .write(let change, let reply) = part.action, change.isAdministrative,
            node.group(ofSlot: part.slot).rawValue == 0
        else { return part }
        var part = part
        // Record the settings of a policy: the arguments between `HOLDFAST POLICY SET name` and
        // `SLOT n`. The arguments of other changes are omitted: they either contain password
        // verifiers or add nothing to the event.
        var arguments: [String] = []
        if case .setPolicy = change {
            let frame = part.frame ?? request
            arguments = (4..<max(4, frame.count - 2)).map(frame.string)
        }
        let attributed = Command.audited(change, by: requester(arguments: arguments))
        part.action = .write(attributed, reply: reply)
        // If the part is forwarded, the requester must travel with it: `HOLDFAST LOG` carries the
        // wrapped change.
        part.frame = attributed.logged
        return part
    }
}

extension NodeView {
    /// Returns the group that an operator has named.
    package func group(numbered number: UInt16) throws(ErrorReply) -> GroupID {
        guard Int(number) < groupCount else {
            throw ErrorReply("ERR there is no group \(number); see HOLDFAST MEMBERS LIST")
        }
        return GroupID(number)
    }
}

extension UserCommand {
    fileprivate var addsUser: Bool {
        switch self {
        case .add, .addTo: true
        case .change, .remove, .close, .password, .move: false
        }
    }
}

extension Command {
    /// The request by which another node logs this command in group 0.
    fileprivate var logged: RequestFrame {
        RequestFrame(arguments: ["HOLDFAST", "LOG", text].map { Array($0.utf8) })
    }

    /// The encoded command, as an argument of `HOLDFAST LOG`.
    package var text: String {
        var writer = ByteWriter(capacity: 512)
        encode(into: &writer)
        return Base64URL.encode(writer.bytes)
    }
}

// Runs the most expensive requests of each command on a large state, and compares the bytes and
// steps that they take with their prices.

import Bytes
import Commands
import HoldfastWire
import Keyspace
import Secrets
import StateMachine
import TestConditions
import Testing

private let reader = RequestReader(
    secrets: SystemSecrets(),
    bounds: RequestBounds(valueBytesMax: KeyspaceLimits.valueBytes)
)
private let scope = KeyScope(database: 0, isTogether: true, groupCount: 1)
private let priced = ExpensiveRequest.all.filter { $0.stateCount == nil }

/// A group, and what its requests have cost.
private struct Group: Sendable {
    var machine = StateMachine(seed: HashSeed(low: 1, high: 2), level: .latest)
    var secrets: [String: [UInt8]] = [:]

    static let large = Result {
        var group = Group()
        group.machine.beginEntry(
            at: MachineTime(millisecondsSince1970: 1 << 40),
            commandCount: 0,
            index: 1
        )
        for request in ExpensiveRequest.all {
            for number in 0..<(request.stateCount ?? 0) {
                let reply = try group.run(request.arguments(number: number))
                if let error = reply.asError { throw error }
            }
        }
        for (name, key, options) in [
            ("$id", "id", "SET f " + String(repeating: "v", count: 60_000)),
            ("$token", "refresh-token", "REFRESH"),
        ] {
            let words = "SESSION CREATE alice \(options)".split(separator: " ").map {
                Array($0.utf8)
            }
            guard case .map(let pairs) = try group.run(words),
                case .bulk(let secret)? = pairs.first(where: { $0.hasKey(key) })?.value
            else { throw ErrorReply("ERR a login has no \(key)") }
            group.secrets[name] = Array(secret)
        }
        group.secrets["$handle"] = group.secrets["$id"].map { Array($0.prefix(22)) }
        return group
    }

    private mutating func run(_ arguments: [[UInt8]]) throws -> RESPValue {
        guard
            case .keyed(let keyed) = try reader.read(RequestFrame(arguments: arguments), in: scope)
        else { throw ErrorReply.syntax }
        return run(keyed.action)
    }

    mutating func run(_ action: Action) -> RESPValue {
        switch action {
        case .write(let command, let reply): reply(machine.apply(command))
        case .read(let read, _): read(machine)
        case .readGroup(let read): read(machine, [1])
        case .readSessions(let read), .confirm(let read): read(machine, machine.time)
        case .validate(let request, let reply):
            reply(machine.validate(request, now: machine.time), machine.time, machine.dateOffset)
        case .readKeys(let call): machine.keyspace.read(call, now: machine.time)
        case .readTransaction, .script, .backup: .null
        }
    }

    /// Returns what `body` really costs, on a copy. Events have a limit of their own.
    func cost(_ body: (inout Group) -> RESPValue) -> (price: Price, reply: RESPValue) {
        var copy = self
        let reply = body(&copy)
        let price = Price(
            added: copy.machine.keyspace.memoryBytes - machine.keyspace.memoryBytes,
            reply: reply.size,
            steps: copy.machine.steps - machine.steps
        )
        return (price, reply)
    }
}

extension Price {
    /// A deletion's refund comes only when later entries have freed the members.
    fileprivate var withoutRefund: Price { Price(added: max(0, added), reply: reply, steps: steps) }
}

@Suite("The price of every command")
struct PriceTests {
    private func rows(_ specs: [CommandSpec]) -> [CommandSpec] {
        specs.flatMap { spec in
            let isRunnable = spec.subcommands.isEmpty || spec.row.syntax.shape.allows(1)
            return (isRunnable ? [spec] : []) + rows(spec.subcommands)
        }
    }

    @Test("each row of the table has an expensive request")
    func coverage() throws {
        let covered = try priced.map {
            try reader.command(RequestFrame(arguments: $0.arguments(number: 0))).number
        }
        let missing = Set(rows(CommandTable.all).map(\.number)).subtracting(covered)
        #expect(missing.map { CommandTable.names[$0] } == [], "add them to expensive.txt")
    }

    @Test("a request costs at most its price, and that fits the budget", .slow, arguments: priced)
    func expensive(request: ExpensiveRequest) throws {
        let group = try Group.large.get()
        let frame = RequestFrame(arguments: request.arguments(number: 0, group.secrets))
        let spec = try reader.command(frame)
        guard let command = spec.row.redis else { return try other(frame, spec, in: group) }
        // Throws if the request is beyond a limit, and so proves nothing.
        _ = try reader.read(frame, of: spec, in: scope)
        let call = Call(command, frame, valueBytesMax: KeyspaceLimits.valueBytes)
        alone(call, in: group)
        guard command.flags.isDisjoint(with: [.wholeDatabase, .imports]) else { return }
        var transaction = Transaction()
        let isNumbered = request.isNumbered
        for number in 0... {
            let next = isNumbered ? Call(request.arguments(number: number).map { $0[...] }) : call
            guard let next, (try? transaction.add(next)) != nil else { break }
        }
        try #require(!transaction.calls.isEmpty)
        together(transaction, in: group)
        inScript(transaction.calls, in: group)
    }

    private func alone(_ call: Call, in group: Group) {
        var group = group
        if call.command.flags.contains(.imports),
            let begin = Call([ArraySlice("IMPORT.BEGIN".utf8)])
        {
            _ = group.machine.apply(.call(begin))
        }
        let price = group.machine.price(of: .call(call)).withoutRefund
        let cost = group.cost { $0.machine.apply(.call(call)).reply }.price
        #expect(cost.fits(price), "\(cost) exceeds \(price)")
        #expect(price.fits(StateMachine.worstPrice(of: .call(call))), "\(price)")
        #expect(price.fits(.budget), "\(price)")
    }

    private func together(_ transaction: Transaction, in group: Group) {
        let quote = Forecast.price(of: transaction, in: group.machine.keyspace)
        let (writes, reads) = (quote.writes, quote.reads)
        let (cost, reply) = group.cost { $0.machine.apply(.transaction(transaction)).reply }
        let isRefused = reply.asError?.code == "EXECABORT"
        #expect(isRefused == !writes.fits(.budget))
        #expect(isRefused == (group.machine.keyspace.refusal(of: transaction) != nil))
        #expect(
            cost.fits(isRefused ? Price() : writes + reads),
            "\(cost) exceeds \(writes + reads)"
        )
        // Beyond the budget there are only the elements of the reply, and the read that is dropped.
        let elements = Price(reply: transaction.calls.count * KeyspaceLimits.elementBytes)
        #expect(cost.fits(Price.budget + elements), "\(cost)")
        if cost.steps > Steps.inTurn {
            #expect(
                group.machine.charge(for: .transaction(transaction), limit: Steps.inTurn)
                    > Steps.inTurn
            )
        }
    }

    private func inScript(_ calls: [Call], in group: Group) {
        var sandbox = Sandbox(group.machine.keyspace, now: group.machine.time)
        for call in calls {
            guard let reply = try? sandbox.run(call) else { break }
            #expect(reply.size <= Price.budget.reply)
        }
        let cost = group.cost { $0.machine.apply(.script(sandbox.effects, reply: [])).reply }.price
        let guards = Price(steps: sandbox.effects.guards.count * 2 * Steps.record)
        #expect(cost.fits(Sandbox.budget + guards), "\(cost)")
    }

    /// Checks a command that is not on keys. Those that a node answers need scripts/prove overload.
    private func other(_ frame: RequestFrame, _ spec: CommandSpec, in group: Group) throws {
        let price = spec.tariff.price(of: frame)
        #expect(price.steps <= RequestTariff.stepsMax, "the request is beyond a limit")
        switch try? reader.read(frame, of: spec, in: scope) {
        case .keyed(let keyed):
            let cost = group.cost { $0.run(keyed.action) }.price
            #expect(cost.added <= price.added, "\(cost)")
            #expect(cost.reply <= price.reply, "\(cost)")
            guard case .write(let command, _) = keyed.action else { return }
            let own = group.machine.price(of: command)
            #expect(cost.steps <= own.steps, "\(cost) exceeds \(own)")
            #expect(!command.addsState || cost.added <= own.added, "\(cost) exceeds \(own)")
            #expect(own.fits(.budget), "\(own)")
        case .multiGroup(.alive(let request)):
            let plan = AlivePlan(request, groupCount: 1)
            let cost = group.cost { group in plan.run { group.run($0.action) } }.price
            #expect(cost.fits(price), "\(cost) exceeds \(price)")
        case .local(.reply(let reply)): #expect(reply.size <= price.reply)
        case .local(.command(let query)): #expect(query.reply.size <= price.reply)
        default: break
        }
    }

    @Test("every command refuses a request with very many, or very long, arguments")
    func oversized() {
        let many = RequestFrame(arguments: Array(repeating: [0x31], count: 200_000))
        let long = RequestFrame(
            arguments: Array(repeating: [UInt8](repeating: 0x31, count: 4 << 20), count: 7)
        )
        for spec in rows(CommandTable.all) where spec.row.redis == nil {
            for frame in [many, long] {
                #expect(throws: ErrorReply.self) { try reader.read(frame, of: spec, in: scope) }
                #expect(spec.tariff.price(of: frame).steps > RequestTariff.stepsMax)
            }
        }
    }
}

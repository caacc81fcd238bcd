// Tests that equal user agents are stored once from level 4 on, and that no reply shows it.

import Bytes
import StateInvariants
import TestKit
import Testing

@testable import Keyspace
@testable import StateMachine

@Suite("Shared user agents")
struct SharedAgentTests {
    private var machine = Self.empty(at: .fourth)

    private static func empty(at level: ClusterLevel) -> StateMachine {
        var machine = StateMachine.fresh()
        _ = machine.apply(.raiseLevel(level))
        return machine
    }

    private func text(_ number: Int, length: Int = 100) -> ArraySlice<UInt8> {
        bytes("Browser/\(number) " + String(repeating: "x", count: length)).prefix(length)
    }

    private mutating func logIn(
        _ number: Int,
        _ agent: ArraySlice<UInt8>,
        _ change: (inout CreateSession) -> Void = { _ in }
    ) {
        var create = login(number, "user-\(number)")
        create.agent = agent
        change(&create)
        _ = machine.apply(.create(create))
    }

    private func agent(_ number: Int) -> ArraySlice<UInt8>? {
        machine.session(handle(number)).map(machine.agent)
    }

    private func copies(of agent: ArraySlice<UInt8>) -> Int {
        machine.encodedSnapshot().ranges(of: agent).count
    }

    @Test("an agent is stored once, until its last session ends", arguments: [15, 16, 128, 1_024])
    mutating func storedOnce(length: Int) throws {
        let text = text(0, length: length)
        for number in 0..<3 { logIn(number, text) }
        #expect(copies(of: text) == (length < 16 ? 3 : 1))
        #expect(machine.session(handle(0))?.storedAgent.count == (length < 16 ? length : 6))
        let frozen = machine
        for number in 0..<2 { _ = machine.apply(.revoke(RevokeSession(handle: handle(number)))) }
        #expect(agent(2) == text)
        for _ in 0..<100 { machine.at(20_000_000) }
        #expect(machine.records.count == 0 && machine.agents.memoryBytes == 0)
        machine = try StateMachine(snapshot: frozen.encodedSnapshot())
        #expect(agent(0) == text && machine.memoryBytes == frozen.memoryBytes)
    }

    @Test("a session from before level 4 keeps its text until it is rotated")
    mutating func upgrade() {
        machine = Self.empty(at: .third)
        for number in 0..<2 { logIn(number, text(0)) }
        _ = machine.apply(.raiseLevel(.fourth))
        #expect(copies(of: text(0)) == 2)
        for old in 0..<2 {
            _ = machine.apply(.rotate(rotation(of: old, to: old + 2, grace: .zero)))
        }
        #expect(copies(of: text(0)) == 1 && agent(3) == text(0) && machine.fullCheck == [])
    }

    @Test("beyond 4,096 agents a new one stays in its session, until another is gone")
    mutating func full() {
        for number in 0..<4_100 { logIn(number, text(number)) }
        logIn(5_000, text(1))
        #expect(machine.agents.count == 4_096 && agent(4_099) == text(4_099))
        _ = machine.apply(.revoke(RevokeSession(handle: handle(0))))
        logIn(5_001, text(4_099))
        let areShared = [4_099, 5_000, 5_001].map {
            machine.session(handle($0))?.sharedAgent != nil
        }
        #expect(areShared == [false, true, true] && machine.fullCheck == [])
    }

    @Test("a refresh checks, keeps or replaces a shared agent")
    mutating func refreshes() {
        logIn(0, text(0)) { $0.refresh = FirstToken(family: token(-1), token: token(0)) }
        let steps: [(isLogin: Bool, sent: ArraySlice<UInt8>, stored: ArraySlice<UInt8>)] = [
            (false, text(1), text(0)), (true, [], text(0)),
            (true, bytes("curl/8"), bytes("curl/8")),
            (true, text(1), text(1)), (true, text(2), text(2)),
        ]
        for (pair, step) in steps.enumerated() {
            var request = refresh(of: pair, to: pair + 1)
            (request.assurance, request.client.agent) = (step.isLogin ? 2 : nil, step.sent)
            _ = machine.apply(.refresh(request))
            #expect(agent(0) == step.stored && machine.fullCheck == [])
        }
        var policy = SessionPolicy(name: bytes("default"), revision: 1)
        policy.binding.agent = .exact
        _ = machine.apply(.setPolicy(policy))
        for sent in 1...2 {
            var request = refresh(of: 5, to: 6)
            request.client.agent = text(sent)
            _ = machine.apply(.refresh(request))
            let result = machine.validate(
                handle(0),
                digest(6),
                now: .zero,
                purpose: .peek,
                client: request.client
            )
            #expect((result.status == machine.session(handle(0)).map { .valid($0) }) == (sent == 2))
        }
    }

    @Test("a shared agent counts toward the size of each of its sessions")
    mutating func sizeLimit() {
        logIn(0, text(0, length: 1_024)) {
            let rest = Limits.sessionBytes - SessionLayout.variableBytes(of: $0) - 1
            $0.fields = [SessionField(name: [1], value: .init(repeating: 1, count: rest))]
        }
        var rotate = rotation(of: 0, to: 1, grace: .zero)
        rotate.methods = bytes("x")
        #expect(machine.apply(.rotate(rotate)) == .refused(.tooLarge) && machine.fullCheck == [])
    }

    @Test("the price of a rotation covers a new agent and a long subject")
    mutating func price() {
        logIn(0, []) { $0.subject = .init(repeating: 1, count: Limits.subjectBytes) }
        var rotate = rotation(of: 0, to: 1, grace: .zero)
        rotate.client = ClientInfo(agent: text(0))
        let allowed = machine.memoryBytes + machine.price(of: .rotate(rotate)).added
        _ = machine.apply(.rotate(rotate))
        #expect(agent(1) == text(0) && machine.memoryBytes <= allowed)
    }

    @Test("the groups of a split share the agents of their own sessions")
    mutating func split() {
        for number in 0..<100 { logIn(number, text(number % 7, length: 200)) }
        let parent = machine
        var found = 0
        for child in 0..<4 {
            machine = StateMachine.split(child, of: 4, oldCount: 1, isTogether: false) { _ in parent
            }
            found += (0..<100).count { agent($0) == text($0 % 7, length: 200) }
            #expect(machine.fullCheck == [] && copies(of: text(0, length: 200)) <= 1)
        }
        #expect(found == 100)
    }

    @Test("invariants and snapshots reject wrong references, and unused or duplicate agents")
    mutating func damage() throws {
        logIn(0, text(0))
        let session = try #require(machine.session(handle(0)))
        func expect(_ error: DecodeError, _ change: (inout StateMachine) -> Void) {
            var copy = machine
            change(&copy)
            #expect(copy.fullCheck != [])
            #expect(throws: error) { try StateMachine(snapshot: copy.encodedSnapshot()) }
        }
        for (record, length) in [(0, 99), (1, session.payload.count - 1), (2, 100)] {
            let wrong = AgentReference(record: RecordID(record), length: length)
            expect(.invalid("a session's user agent is missing")) {
                $0.store(session.with(agent: [], wrong), in: 1)
            }
        }
        expect(.invalid("a user agent without sessions")) {
            _ = $0.retainAgent(text(1), for: .default)
        }
        expect(.invalid("duplicate user agent")) {
            _ = $0.records.insert(machine.records.payload(0), deadline: nil)
        }
        expect(.invalid("malformed user agent")) { $0.records.setDeadline(0, .latest) }
        expect(.invalid("malformed user agent")) { $0.level = .third }
        expect(.invalid("malformed session")) {
            var payload = session.with(agent: [], nil).payload
            payload[SessionLayout.owner] = 1
            $0.store(SessionView(payload: payload), in: 1)
        }
    }

    @Test(
        "random commands have the outcomes of level 3, also after snapshots",
        arguments: 1...4 as ClosedRange<UInt64>
    )
    mutating func random(seed: UInt64) throws {
        var (source, unshared, restored) = (
            CommandSource(seed: seed), Self.empty(at: .third), machine
        )
        var mostUses = 0
        for step in 0..<1_000 as Range<UInt64> {
            let text = text(0, length: [0, 6, 100, 100, 200][source.random.below(5)])
            var command = source.next()
            if case .create(var create) = command {
                create.agent = text
                command = .create(create)
            } else if case .rotate(var rotate) = command {
                rotate.client?.agent = text
                command = .rotate(rotate)
            }
            func run(_ machine: inout StateMachine) -> Outcome {
                machine.at(step * 2_000)
                return machine.apply(command)
            }
            let outcomes = [run(&machine), run(&unshared), run(&restored)]
            try #require(outcomes.allSatisfy { $0 == outcomes[0] } && machine.fullCheck == [])
            try #require(machine.digest == restored.digest && machine.gauges == restored.gauges)
            for number in 0..<source.names {
                #expect(agent(number) == unshared.session(handle(number))?.storedAgent)
            }
            if step % 50 == 0 { restored = try StateMachine(snapshot: restored.encodedSnapshot()) }
            mostUses = max(mostUses, machine.agents.uses.values.max() ?? 0)
        }
        #expect(mostUses > 1)
    }
}

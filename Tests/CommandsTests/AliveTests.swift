// Runs SESSION ALIVE on two groups. Each step is parsed again from its frame, as by another node.

import Bytes
import Commands
import HoldfastWire
import Keyspace
import Secrets
import StateMachine
import Testing

@Suite("SESSION ALIVE")
final class AliveTests {
    private static let start: UInt64 = 1 << 40

    private let reader = RequestReader(
        secrets: SystemSecrets(),
        bounds: RequestBounds(valueBytesMax: 1_024)
    )
    private var groups = (0..<2).map { _ in
        StateMachine(seed: HashSeed(low: 1, high: 2), level: .latest)
    }
    private var seconds: UInt64 = 0
    private var index: UInt64 = 0
    private var steps: [KeyedOperation] = []

    private var now: MachineTime {
        MachineTime(millisecondsSince1970: Self.start + 1_000 * seconds)
    }

    private func frame(_ line: String) -> RequestFrame {
        RequestFrame(arguments: line.utf8.split(separator: 32).map { Array($0) })
    }

    private func execute(_ step: KeyedOperation) -> RESPValue {
        let group = HashSlot.group(of: step.slot, groupCount: 2)
        switch step.action {
        case .readSessions(let read): return read(groups[group], now)
        case .write(let command, let reply):
            index += 1
            groups[group].beginEntry(at: now, commandCount: 1, index: index)
            return reply(groups[group].apply(command))
        default: return RESPValue(.syntax)
        }
    }

    /// Runs another command, and returns a text of its reply.
    @discardableResult
    private func run(_ line: String, _ name: String = "id") throws -> String {
        let reply: RESPValue
        switch try reader.read(frame(line)) {
        case .keyed(let step): reply = execute(step)
        case .multiGroup(let operation):
            let all = Join.Groups(count: 2, served: [0, 1], allowsManySlots: true, cluster: 0)
            reply = JoinPlan(try Join(operation, frame(line), in: all, revision: 1)).run(
                with: execute
            )
        case .local: throw ErrorReply.syntax
        }
        if let error = reply.asError { throw error }
        guard case .map(let pairs) = reply,
            case .bulk(let text)? = pairs.first(where: { $0.key == .text(name) })?.value
        else { return "" }
        return String(decoding: text, as: UTF8.self)
    }

    /// Asks for the handles of `ids`. `fault` may answer instead of a group.
    private func alive(_ ids: [String], fault: (KeyedOperation) -> RESPValue? = { _ in nil }) throws
        -> [RESPValue]
    {
        let line = "SESSION ALIVE " + ids.map { $0.prefix(22) }.joined(separator: " ")
        guard case .multiGroup(.alive(let request)) = try reader.read(frame(line)) else {
            return []
        }
        steps = []
        let reply = AlivePlan(request, groupCount: 2).run { step in
            steps.append(step)
            guard let frame = step.frame, case .keyed(let parsed)? = try? reader.read(frame) else {
                return RESPValue(.syntax)
            }
            return fault(parsed) ?? execute(parsed)
        }
        guard case .array(let entries) = reply else { return [] }
        return entries
    }

    private func entry(_ id: String, loggedInAt seconds: UInt64 = 0) -> RESPValue {
        .map([
            .init("handle", .text(String(id.prefix(22)))),
            .init("logged-in-at", .number(Self.start + 1_000 * seconds)),
        ])
    }

    @Test("a handle survives rotations and refreshes, shows a step-up, and ends with its session")
    func life() throws {
        let first = try run("SESSION CREATE alice")
        let token = try run("SESSION CREATE bob REFRESH", "refresh-token")
        seconds = 1
        let second = try run("SESSION ROTATE \(first) GRACE 0")
        let next = try run("SESSION REFRESH \(token)", "refresh-token")
        let phone = try run("SESSION REFRESH \(next)")
        #expect(try alive([first, phone, first]) == [entry(second), entry(phone), entry(second)])
        #expect(steps.map(\.action.suitsFollower) == [true, true])
        let third = try run("SESSION ROTATE \(second) AAL 2")
        #expect(try alive([first]) == [entry(third, loggedInAt: 1)])
        try run("SESSION REVOKEALL alice")
        #expect(try alive([first, third, phone]) == [.null, .null, entry(phone)])
    }

    @Test("a guest's handle does not lead to the login")
    func guest() throws {
        let guest = try run("SESSION CREATE alice")
        let login = try run("SESSION CREATE alice FROM \(guest)")
        #expect(try alive([guest, login]) == [.null, entry(login)])
    }

    @Test("4,096 handles take eight steps, and a policy ends them before its sweep arrives")
    func many() throws {
        let ids = try (0..<4_096).map { try run("SESSION CREATE {a}\($0)") }
        #expect(try alive(ids) == ids.map { entry($0) })
        #expect(steps.count == 8)
        try run("HOLDFAST POLICY END default")
        #expect(try Set(alive(ids)) == [.null])
    }

    @Test("a step follows only a few long chains")
    func chains() throws {
        var ids = [try run("SESSION CREATE alice")]
        for last in 0..<1_024 { ids.append(try run("SESSION ROTATE \(ids[last])")) }
        #expect(try Set(alive(Array(ids[..<11]))) == [entry(ids[1_024])])
        #expect(steps.count == 4)
    }

    @Test("TOUCH writes only if that is due, and an expiry counts only once it is logged")
    func touch() throws {
        let old = try run("SESSION CREATE alice IDLE 160")
        let used = try run("SESSION ROTATE \(old) GRACE 0")
        let silent = try run("SESSION CREATE alice IDLE 160")
        let phone = try run("SESSION CREATE alice IDLE 160 REFRESH")
        let rounds: [(UInt64, [String], Int)] = [
            (9, ["TOUCH", old], 1), (99, ["TOUCH", phone], 1), (99, [silent], 1),
            (99, ["TOUCH", old], 2),
        ]
        for (time, words, count) in rounds {
            seconds = time
            _ = try alive(words)
            #expect(steps.count == count)
        }
        seconds = 200
        #expect(try alive(["TOUCH", silent]).map(\.asError?.code) == ["UNAVAILABLE"])
        try run("SESSION CREATE alice")
        #expect(try alive([old, silent]) == [entry(used), .null])
    }

    @Test("a failure is an error for the handles of its group, and never null")
    func failures() throws {
        let ids = try ["alice", "bob"].map { try run("SESSION CREATE \($0)") }
        let slot = HashSlot.of(Array("bob".utf8))
        let faults: [(RESPValue, String)] = [
            (RESPValue(.noLeader("")), "UNAVAILABLE"), (.null, "ERR"), (.array([]), "ERR"),
            (.array([.null, .null]), "ERR"), (.array([.ok]), "ERR"),
        ]
        seconds = 100
        for (reply, code) in faults {
            for isWrite in [false, true] {
                let entries = try alive(["TOUCH"] + ids) {
                    $0.slot == slot && $0.isWrite == isWrite ? reply : nil
                }
                #expect(entries.first == entry(ids[0]))
                #expect(entries.last?.asError?.code == code)
            }
        }
    }

    @Test("too many, malformed or no handles are refused, without quoting an id")
    func badInput() throws {
        let id = try run("SESSION CREATE alice")
        let handle = String(id.prefix(22))
        for (words, cause) in [
            ("", "wrong number"), ("TOUCH", "wrong number"), ("\(handle) TOUCH", "handle 2 is"),
            ("TOUCH \(id)", "handle 1 is malformed"),
            (String(repeating: handle + " ", count: 4_097), "at most 4096 handles"),
        ] {
            let error = #expect(throws: ErrorReply.self) {
                try self.reader.read(self.frame("SESSION ALIVE " + words))
            }
            #expect(error?.text.contains(cause) == true)
            #expect(error?.text.contains(handle) == false)
        }
    }
}

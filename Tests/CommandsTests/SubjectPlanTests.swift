// Runs a subject's commands on four groups. Each step is parsed again from its frame, as by another
// node.

import Bytes
import HoldfastWire
import Keyspace
import Secrets
import StateMachine
import Testing

@testable import Commands

@Suite("A subject's attached keys in all groups")
final class SubjectPlanTests {
    private let reader = RequestReader(
        secrets: SystemSecrets(),
        bounds: RequestBounds(valueBytesMax: 1_024)
    )
    private var groups = (0..<4).map {
        StateMachine(seed: HashSeed(low: $0, high: 2), level: .latest)
    }
    private var index: UInt64 = 0
    /// What the last group replies instead.
    private var fault: ErrorReply?
    /// Of all sessions of `ann`, oldest first: three native ones, then twenty keys.
    private var handles: [RESPValue] = []

    init() throws {
        for _ in 0..<3 { handles.append(try #require(try run("SESSION CREATE ann")["handle"])) }
        for number in 0..<20 {
            try run("SET k\(number) v")
            handles.append(try run("SESSION ATTACH k\(number) ann DEVICE laptop"))
        }
        try run("SESSION ATTACH unsaved ann")
    }

    private func execute(_ step: KeyedOperation) -> RESPValue {
        let group = HashSlot.group(of: step.slot, groupCount: groups.count)
        if let fault, step.reach == .anyNode, step.slot == lastSlot { return RESPValue(fault) }
        var action = step.action
        if let frame = step.frame, case .keyed(let again)? = try? reader.read(frame) {
            action = again.action
        }
        switch action {
        case .read(let read, _): return read(groups[group])
        case .readKeys: return action.read(groups[group].keyspace, now: .zero)
        case .write(let command, let reply):
            index += 1
            let now = MachineTime(millisecondsSince1970: 1 << 40 + index)
            groups[group].beginEntry(at: now, commandCount: 1, index: index)
            return reply(groups[group].apply(command))
        default: return RESPValue(.syntax)
        }
    }

    /// That of the last group besides the subject's.
    private var lastSlot: UInt16 {
        let own = HashSlot.group(of: HashSlot.of("ann".utf8), groupCount: 4)
        return HashSlot.range(ofGroup: own == 3 ? 2 : 3, groupCount: 4).lowerBound
    }

    @discardableResult
    private func run(_ line: String) throws -> RESPValue {
        let frame = RequestFrame(arguments: line.utf8.split(separator: 32).map { Array($0) })
        guard case .keyed(let step) = try reader.read(frame) else { throw ErrorReply.syntax }
        let plan = SubjectPlan(step, frame, reader, groupCount: groups.count)
        return plan?.run(with: execute) ?? execute(step)
    }

    private func text(_ value: RESPValue?) -> String? {
        if case .bulk(let bytes)? = value { String(decoding: bytes, as: UTF8.self) } else { nil }
    }

    /// Returns the handles of all pages.
    private func pages(_ command: String, _ option: String, _ list: StaticString) throws
        -> [RESPValue?]
    {
        var page = try run(command)
        var found = page[list]?.elements ?? []
        while let cursor = text(page["cursor"]), found.count < 99 {
            page = try run("\(command) \(option) \(cursor)")
            found += page[list]?.elements ?? []
        }
        return found.map { $0["handle"] }
    }

    @Test(
        "pages of any size have each session and each event once",
        arguments: [1, 2, 3, 7, 23, 50]
    )
    func paging(count: Int) throws {
        #expect(try run("SESSION LIST ann").elements.map { $0["handle"] } == handles)
        #expect(try pages("SESSION LIST ann COUNT \(count)", "AFTER", "sessions") == handles)
        let events = try pages("SESSION HISTORY ann COUNT \(count)", "BEFORE", "events")
        #expect(Array(events.dropFirst()) == handles.reversed())
    }

    @Test("a logout ends the keys of all groups", arguments: ["REVOKEALL", "FORGET"])
    func logout(command: String) throws {
        #expect(try run("SESSION KEY k5") == handles[8])
        #expect(try run("SESSION REVOKE \(text(handles[8]) ?? "") HANDLE") == .integer(1))
        #expect(try run("SESSION KEY k5") == .null)
        #expect(try run("SESSION REVOKEALL ann WHERE field value") == .integer(0))
        #expect(try run("SESSION \(command) ann") == .integer(22))
        #expect(groups.allSatisfy { $0.keyspace.keyCount == 0 })
        #expect(groups.map(\.signals.forgotten).reduce(0, +) == (command == "FORGET" ? 1 : 0))
    }

    @Test("no reply hides a group that has not answered")
    func failure() throws {
        fault = .notDone("UNAVAILABLE no leader")
        #expect(try run("SESSION LIST ann").asError == fault)
        #expect(try run("SESSION HISTORY ann").asError == fault)
        #expect(try run("SESSION REVOKEALL ann").asError?.effect == .unknown)
    }

    @Test(
        "a group of the previous release has no attached keys",
        arguments: [
            ErrorReply.oldLevel(needing: .latest),
            ErrorReply("ERR unknown subcommand 'AT'. Try HOLDFAST HELP."),
        ]
    )
    func previousRelease(error: ErrorReply) throws {
        fault = error
        let listed = try run("SESSION LIST ann").elements.count
        #expect(try listed > 3 && run("SESSION FORGET ann") == .number(listed))
    }

    @Test("a handle alone ends no session")
    func bareHandle() throws {
        let handle = try text(run("SESSION CREATE eve")["handle"]) ?? ""
        #expect(throws: ErrorReply.self) { try self.run("SESSION REVOKE \(handle)") }
        #expect(throws: ErrorReply.self) { try self.run("SESSION REVOKE HANDLE \(handle)") }
        #expect(try run("SESSION REVOKE \(handle) SUBJECT bob") == .integer(0))
        #expect(try run("SESSION REVOKE \(handle) SUBJECT eve") == .integer(1))
    }

    @Test("a list has the named fields that exist, also in pages")
    func listedFields() throws {
        for fields in ["push a secret b", "secret c"] {
            _ = try run("SESSION CREATE eve SET \(fields)")
        }
        let expected: [RESPValue] = [
            .map([RESPPair(key: .text("push"), value: .text("a"))]), .map([]),
        ]
        let names = "FIELDS 3 push COUNT push"
        #expect(try run("SESSION LIST eve \(names)").elements.map { $0["fields"] } == expected)
        let page = try run("SESSION LIST eve \(names) COUNT 1")
        #expect(page["sessions"]?.elements.map { $0["fields"] } == [expected[0]])
        for wrong in ["FIELDS 2 push", "FIELDS 0 push", "FIELDS push"] {
            #expect(throws: ErrorReply.self) { try self.run("SESSION LIST eve \(wrong)") }
        }
    }
}

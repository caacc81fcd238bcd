// Follows docs/operations/fatal-entry.md, with real nodes that run out of memory at two commands.

import Bytes
import ClusterConfig
import Foundation
import HoldfastClient
import HoldfastWire
import Keyspace
import LogStore
import Logging
import NodeBasics
import NodeData
import RaftCore
import Replica
import Sealing
import StateMachine
import TestConditions
import Testing

@testable import HoldfastServer
@testable import NodeStorage

@Suite("An entry at which the nodes die", .realTime, .serialized)
struct FatalEntryTests {
    private static let report = "keeps dying at the same entry"
    private static let refusal = "have not skipped the same commands"

    @Test("the runbook restores service, without the fatal commands and with all else", .nodes(4))
    func runbook() async throws {
        let cluster = try TestCluster(spareCount: 1, groupCount: 1)
        defer { cluster.remove() }
        let tokens = try await makeFatalData(in: cluster)

        // With less memory than before, the first start ends in the check of the default limit.
        #expect(try !cluster.runUntilDeath("n1").contains(Self.report))

        // Each round finds one command.
        var skips: [String] = []
        for _ in 0..<2 {
            #expect(try !cluster.runUntilDeath("n1").contains(Self.report))
            #expect(try !cluster.runUntilDeath("n1").contains(Self.report))
            let log = try cluster.runUntilDeath("n1")
            #expect(log.contains(Self.report) && !log.contains("secret-"), "\(log)")
            let skip = String(try #require(log.firstMatch(of: /skip=(\S+)/)).1)
            let mistyped = skip.replacing(/-\d+-(?=\w+$)/, with: "-0-")
            #expect(try cluster.check("n1", skipping: skips + [mistyped]) == 78)
            skips.append(skip)
            #expect(try cluster.check("n1", skipping: skips) == 0)
        }
        for name in ["n1", "n2"] { try cluster.start(name) }
        try await cluster.wait(for: "command=transaction", from: "n2")
        try await expectAllElse(tokens, in: cluster, at: "n2")

        // The third node was down, and has none of these entries.
        #expect(try cluster.check("n3", skipping: [skips[1]]) == 78)
        try cluster.skip([])
        try cluster.start("n3")
        try await cluster.wait(for: Self.refusal, from: "n3")
        try cluster.crash("n3")
        try cluster.skip(skips)
        try cluster.start("n3")
        try await cluster.waitUntilReady()
        try await expectAllElse(tokens, in: cluster, at: "n3")

        // Neither a later node nor a restart needs the setting.
        try await cluster.startJoining("n4")
        let (code, text) = try cluster.members(["add", "--node", "n4"])
        #expect(code == 0, "\(text)")
        try cluster.skip([])
        for name in cluster.names + ["n4"] { #expect(try cluster.terminate(name) == 0) }
        for name in cluster.names + ["n4"] {
            #expect(
                try cluster.holdfast(["verify", cluster.data(name)] + cluster.config).code == 0
            )
            let commands = try cluster.log(of: name).entries.flatMap(Self.commands)
            #expect(commands.contains(Self.redis("SET", "later", "1")), "\(name)")
            #expect(!commands.contains { if case .transaction = $0 { true } else { false } })
        }
        for name in cluster.names { try cluster.start(name) }
        try await expectAllElse(tokens, in: cluster, at: "n1")
    }

    @Test(
        "a command that cannot be read has the same way out, and one of 0.3.0 needs none",
        .nodes(1)
    )
    func unreadable() async throws {
        let cluster = try TestCluster(nodeCount: 1, groupCount: 1)
        defer { cluster.remove() }
        // SET a 1
        var reader = ByteReader([0, 0, 0, 1, 97, 1, 49])
        let old = Command.oldCall(try OldCall(tag: 32, from: &reader))
        // Only an operator's change can have a requester.
        let bad = Command.audited(.time, by: Requester(user: [], address: []))
        let entries: [[Command]] = [
            [.raiseLevel(.fourth)], [.limited(old, GrowthLimit(added: 1_000))],
            [Self.redis("APPEND", "a", "2"), bad, Self.redis("APPEND", "a", "3")],
            [Self.redis("APPEND", "a", "4")],
        ]
        try cluster.append(entries, to: .init(group: GroupID(0)), at: "n1")
        let runs = try (0..<3).map { _ in
            try cluster.holdfast(cluster.arguments("n1"), program: "holdfastd")
        }
        #expect(runs.map(\.code) == [70, 70, 70])
        #expect(runs[0].text.contains("cannot read entry 3"))
        try cluster.skip([String(try #require(runs[2].text.firstMatch(of: /skip=(\S+)/)).1)])
        try cluster.start("n1")
        try await cluster.waitUntilReady()
        #expect(try RawClient(port: cluster.port(of: "n1")).ask(["GET", "a"]) == ["124"])
    }

    @Test("a node continues if the disk fails under its record of the current entry")
    func lostRecord() async throws {
        try await TestCluster.with(nodeCount: 1, groupCount: 1) { cluster in
            // An access beyond the end of a mapped file raises the same signal as a disk error.
            #expect(truncate(cluster.data("n1") + "/applying", 0) == 0)
            try cluster.write(0..<3)
            #expect(try cluster.terminate("n1") == 0)
        }
    }

    /// Creates six sessions, of which the first four end: before, beside and after fatal commands.
    private func makeFatalData(in cluster: TestCluster) async throws -> [SessionToken] {
        // Level 3 has no bound on the memory of a transaction.
        for name in cluster.names {
            try cluster.append([[.raiseLevel(.third)]], to: .init(group: GroupID(0)), at: name)
            try BootstrapMark(directory: cluster.data(name)).remove()
            try DurableFile.remove(cluster.data(name) + "/new-cluster")
            try cluster.start(name)
        }
        try await cluster.waitUntilReady()
        var tokens: [SessionToken] = []
        try await cluster.withClient { client in
            for user in 0..<6 {
                tokens.append(try await client.sessions.create(for: "user-\(user)").token)
            }
            _ = try await client.sessions.revoke(tokens[0])
        }
        for name in cluster.names { try cluster.crash(name) }
        let logs = try cluster.names.map(cluster.log(of:))
        var latest = try #require(logs.max { $0.rank < $1.rank })
        latest.hardState.term = try #require(logs.map(\.hardState.term).max())
        // The leader has raised the group to the floor. An earlier release would not have.
        for (index, entry) in latest.entries.enumerated()
        where try Self.commands(of: entry).contains(.raiseLevel(.floor)) {
            latest.entries[index] = Entry(term: entry.term, index: entry.index, content: .noop)
        }
        try cluster.append([], to: latest, at: "n3")
        let logouts: [Command] = try tokens.map {
            .revoke(RevokeSession(handle: try #require(.init(text: "\($0.handle)"))))
        }
        let id = ForwardID(sender: 7, number: 1, oldest: 1, lane: 0)
        let forwarded = Command.forwarded(try Self.fatal("secret-a"), id)
        let entries = [
            [logouts[1], forwarded, logouts[2]],
            [forwarded, try Self.fatal("secret-b")],
            [logouts[3], Self.redis("SET", "later", "1")],
        ]
        for name in ["n1", "n2"] { try cluster.append(entries, to: latest, at: name) }
        return tokens
    }

    private func expectAllElse(
        _ tokens: [SessionToken],
        in cluster: TestCluster,
        at name: String
    ) async throws {
        try await cluster.withClient { client in
            let ended = try await client.countValid(Array(tokens[..<4]))
            let live = try await client.countValid(Array(tokens[4...]))
            #expect(ended == 0 && live == 2)
        }
        try await cluster.wait {
            guard let client = try? RawClient(port: cluster.port(of: name)) else { return false }
            client.send(command: ["EXISTS", "later"])
            return client.line() == ":1"
        }
        let client = try RawClient(port: cluster.port(of: name))
        for key in ["secret-a0", "secret-b0"] {
            client.send(command: ["EXISTS", key])
            #expect(client.line() == ":0")
        }
    }

    /// Returns a transaction that creates 2 GB of values.
    private static func fatal(_ prefix: String) throws -> Command {
        var transaction = Transaction()
        for number in 0..<2_000 {
            try transaction.add(call(["SETRANGE", "\(prefix)\(number)", "1048575", "x"]))
        }
        return .transaction(transaction)
    }

    private static func call(_ words: [String]) -> Call { Call(words.map { Array($0.utf8)[...] })! }

    private static func redis(_ words: String...) -> Command { .call(call(words)) }

    private static func commands(of entry: Entry) throws -> [Command] {
        guard case .command(let bytes) = entry.content else { return [] }
        var payload = try EntryPayload(decoding: bytes)
        return try (0..<payload.count).compactMap { _ in try payload.next() }
    }
}

extension RecoveredGroup {
    fileprivate var rank: (Term, Int) { (entries.last?.term ?? .zero, entries.count) }
}

extension TestCluster {
    fileprivate var config: [String] { ["--config", configurationPath] }

    /// Sets `skip-commands`.
    fileprivate func skip(_ skips: [String]) throws {
        let lines = try String(contentsOfFile: configurationPath, encoding: .utf8)
            .split(separator: "\n").filter { !$0.hasPrefix("skip-commands") }
        let setting = "skip-commands: [\(skips.joined(separator: ", "))]\n"
        try (setting + lines.joined(separator: "\n"))
            .write(toFile: configurationPath, atomically: true, encoding: .utf8)
    }

    /// Sets `skip-commands`, and returns the exit code of `holdfastd --check`.
    fileprivate func check(_ name: String, skipping skips: [String]) throws -> Int32 {
        try skip(skips)
        return try holdfast(["--check"] + arguments(name), program: "holdfastd").code
    }

    /// Runs a node with 1 GB of address space. Returns its log.
    fileprivate func runUntilDeath(_ name: String) throws -> String {
        let script = "ulimit -v 1000000; ulimit -c 0; exec \"$0\" \"$@\""
        let (code, text) = try holdfast(
            ["-c", script, NodeProcess.executable("holdfastd")] + arguments(name),
            program: "/bin/sh",
            environment: ["SWIFT_BACKTRACE": "enable=no"]
        )
        #expect(code < 0, "\(text)")
        return text
    }

    /// Reads the log of a stopped node.
    fileprivate func log(of name: String) throws -> RecoveredGroup {
        let keys = try configuration.atRest.readKeys()
        return try DirectoryContents.read(data(name), keys: keys, progress: { _, _ in }) { _ in }
            .groups[0]
    }

    /// Makes `log` and further committed entries the log of a stopped or new node.
    fileprivate func append(_ added: [[Command]], to log: RecoveredGroup, at name: String) throws {
        let store = try NodeRecovery(
            configuration: configuration,
            localNode: try #require(configuration.node(named: name)),
            first: .bootstrap,
            keys: NodeKeys(try configuration.atRest.readKeys())
        ).open(data(name), Logger(label: "test") { _ in SwiftLogNoOpLogHandler() }).store
        let term = Term(log.hardState.term.rawValue + 1)
        var (entries, last) = (log.entries, log.entries.last?.position ?? .origin)
        for commands in added {
            last = LogPosition(term: term, index: last.index.next)
            let now = MachineTime(millisecondsSince1970: WallClock.now().millisecondsSince1970)
            let payload = EntryPayload.encode(time: now, commands)
            entries.append(Entry(term: term, index: last.index, content: .command(payload[...])))
        }
        let batch = PersistBatch(
            mark: PersistMark(hardStateTerm: term, last: last),
            hardState: HardState(term: term, commit: last.index),
            entries: entries
        )
        try store.store([(log.group, batch)])
        try store.close()
    }
}

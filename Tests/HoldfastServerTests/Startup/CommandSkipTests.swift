// The way out of an entry at which nodes die: counting the deaths, rewriting the log, and the
// startups that must refuse an item of `skip-commands`.

import Bytes
import ClusterConfig
import Foundation
import Keyspace
import LogStore
import NodeBasics
import NodeData
import PeerWire
import RaftCore
import Replica
import Sealing
import StateMachine
import TestKit
import Testing

@testable import HoldfastServer
@testable import NodeStorage

private let group = GroupID(1)

private func position(_ index: UInt64, term: UInt64 = 1) -> LogPosition {
    LogPosition(term: Term(term), index: LogIndex(index))
}

private func set(_ key: String) -> Command {
    .call(Call(["SET", key, "1"].map { Array($0.utf8)[...] })!)
}

/// Returns a log of term 1 with an entry for each list of commands.
private func log(_ entries: [[Command]]) -> [Entry] {
    zip(UInt64(1)..., entries).map { index, commands in
        let payload = EntryPayload.encode(time: .init(millisecondsSince1970: index), commands)
        return Entry(term: Term(1), index: LogIndex(index), content: .command(payload[...]))
    }
}

/// The directory of a node that has the log `original`.
private final class Directory {
    static let original = log([[set("a")], [set("b"), set("c")], [set("d")]])

    let path = NSTemporaryDirectory() + "holdfast-skips-\(UUID().uuidString)"
    let words = RecordedLog()
    var configuration: ClusterConfiguration

    init(first: FirstStart = .bootstrap) throws {
        configuration = try TestNode.configuration(peers: [4])
        let store = try recovery(first).open(path, words.logger).store
        let batch = PersistBatch(
            mark: PersistMark(hardStateTerm: Term(1), last: position(3)),
            hardState: HardState(term: Term(1)),
            entries: Self.original
        )
        if first == .bootstrap { try store.store([(group, batch)]) }
        try store.close()
    }

    deinit { try? FileManager.default.removeItem(atPath: path) }

    func recovery(_ first: FirstStart = .bootstrap) -> NodeRecovery {
        NodeRecovery(
            configuration: configuration,
            localNode: configuration.nodes[0],
            first: first,
            keys: NodeKeys(.none)
        )
    }

    /// Returns the item that a node would log after it has skipped `earlier`.
    func item(_ index: UInt64, _ offset: Int, after earlier: SkippedCommand? = nil)
        -> SkippedCommand
    {
        var skip = SkippedCommand(group: group, entry: position(index), offset: offset)
        let state = earlier.map { DataOrigin.state(afterSkip: $0.check) }
        skip.check = recovery().skips(in: path).check(of: skip, after: state)
        return skip
    }

    /// Starts and stops the node. Returns its origin.
    @discardableResult
    func start(_ skips: [SkippedCommand], first: FirstStart = .bootstrap) throws -> DataOrigin {
        configuration.skippedCommands = skips
        let node = try recovery(first).open(path, words.logger)
        try node.store.close()
        return node.admissions.origin
    }

    /// Returns the exit code of a startup that is refused.
    func refusal(of skips: [SkippedCommand]) -> Int32? {
        do {
            try start(skips)
        } catch let reason as FatalReason {
            return reason.exitCode
        } catch {
            Issue.record(error)
        }
        return nil
    }

    func entries() throws -> [Entry] {
        try DirectoryContents.read(path, keys: .none, progress: { _, _ in }) { _ in }
            .groups[1].entries
    }

    /// Runs a process that ends after these steps. Returns what the next one reports.
    func die(after steps: [ApplyStep]) throws -> ApplyRecord.Deaths? {
        let record = try ApplyRecord(directory: path, groupCount: 2)
        for step in steps { record.record(step, of: group) }
        let next = try ApplyRecord(directory: path, groupCount: 2)
        #expect(next.repeatedDeaths(of: GroupID(0)) == nil)
        return next.repeatedDeaths(of: group)
    }
}

@Suite("Skipping a command at which nodes die")
struct CommandSkipTests {
    @Test("the second death at an entry is reported, until the entry is applied")
    func deaths() throws {
        let directory = try Directory()
        let replay: [ApplyStep] = [.entry(position(1)), .finished, .entry(position(2))]
        #expect(try directory.die(after: replay + [.command(offset: 0)]) == nil)
        let second = ApplyRecord.Deaths(count: 2, entry: position(2), offset: 1)
        #expect(try directory.die(after: replay + [.command(offset: 1)]) == second)
        // Another group may end the process between the turns of an entry.
        #expect(try directory.die(after: replay + [.command(offset: 0), .paused]) == second)
        // A node may be stopped while it waits for a leader.
        #expect(try directory.die(after: [.entry(position(1)), .finished]) == second)
        #expect(try directory.die(after: replay) == .init(count: 3, entry: position(2)))
        #expect(try directory.die(after: replay + [.finished]) == nil)
    }

    @Test("a node that is killed under load is not reported, even at an entry that it has applied")
    func kills() throws {
        let directory = try Directory()
        for index: UInt64 in [5, 6, 5, 7] {
            #expect(
                try directory.die(after: [.entry(position(index)), .command(offset: 0)]) == nil
            )
        }
        #expect(try directory.die(after: [.entry(position(7)), .finished]) == nil)
        #expect(try directory.die(after: [.entry(position(7))]) == nil)
    }

    @Test("a death before the commands of an entry is reported without an item to skip")
    func housekeeping() throws {
        let directory = try Directory()
        for _ in 0..<2 { _ = try directory.die(after: [.entry(position(2))]) }
        var node = try directory.recovery().open(directory.path, directory.words.logger)
        let skips = directory.recovery().skips(in: directory.path)
        DeathReport(skips: skips, logger: directory.words.logger).run(on: &node)
        try node.store.close()
        let lines = directory.words.all(with: "before its commands")
        #expect(lines.count == 1 && lines[0].hasSuffix("deaths=2 entry=2 group=1"), "\(lines)")
    }

    @Test("only the command, its further attempts and attestations of its result are replaced")
    func rewrite() throws {
        func forwarded(_ number: UInt64, after predecessor: UInt64? = nil) -> Command {
            var id = ForwardID(sender: 1, number: number, oldest: 0, lane: 0)
            id.predecessor = predecessor
            return .forwarded(set("b"), id)
        }
        func attest(_ index: UInt64) -> Command {
            .attest(Attestation(index: index, votes: [.init(node: 1, digest: .init(rawValue: 1))]))
        }
        let old = log([
            [set("a")], [set("b"), forwarded(1), set("b")],
            [forwarded(1), forwarded(2, after: 1), attest(1), attest(2)],
        ])
        let new = log([
            [set("a")], [set("b"), .time, set("b")], [.time, forwarded(2), attest(1), .time],
        ])
        var skip = SkippedCommand(group: group, entry: position(2), offset: 1)
        for length in 2...3 {
            let rewrite = try #require(try LogRewrite(Array(old[..<length]), without: skip))
            #expect(rewrite.entries == Array(new[1..<length]) && rewrite.kind == "set")
        }
        // An uncommitted entry of another leader.
        skip.entry.term = Term(2)
        #expect(try LogRewrite(old, without: skip) == nil)
    }

    @Test("skips are durable and logged once, and a node without the entry gets the same origin")
    func durable() throws {
        let directory = try Directory()
        let first = directory.item(2, 1)
        let second = directory.item(9, 0, after: first)
        let origin = DataOrigin.restored(state: DataOrigin.state(afterSkip: second.check))
        for skips in [[first, second], [first, second], [second], []] {
            #expect(try directory.start(skips) == origin)
            #expect(try directory.entries() == log([[set("a")], [set("b"), .time], [set("d")]]))
        }
        #expect(directory.words.all(with: "skipped a command").count == 2)
    }

    @Test("a wrong item, or one whose predecessor is missing, is refused and changes nothing")
    func mistakes() throws {
        let directory = try Directory()
        let right = directory.item(2, 1)
        var (otherEntry, otherCommand) = (right, right)
        otherEntry.entry = position(3)
        otherCommand.offset = 0
        for skips in [
            [otherEntry], [otherCommand], [directory.item(3, 0, after: right)],
            [right, directory.item(3, 0)],
        ] {
            #expect(directory.refusal(of: skips) == 78)
        }
        #expect(try directory.entries() == Directory.original)
        #expect(try directory.start([]) == .bootstrapped)
    }

    @Test("a node whose snapshot contains the command refuses to skip it")
    func snapshot() throws {
        let directory = try Directory()
        let node = try directory.recovery().open(directory.path, directory.words.logger)
        let mark = SnapshotMark(position: position(2), membership: node.replicas[1].raft.membership)
        try node.replicas[1].machine.store(with: node.store.snapshots.writer(of: group, at: mark))
        try node.store.close()
        #expect(directory.refusal(of: [directory.item(2, 1)]) == 73)
        #expect(try directory.start([]) == .bootstrapped)
        #expect(try directory.start([directory.item(3, 0)]).hasSkipped)
    }

    @Test("after an interrupted skip, a node fits neither side until it completes the skip")
    func interrupted() throws {
        let directory = try Directory()
        let skip = directory.item(2, 1)
        directory.configuration.skippedCommands = [skip]
        let identity = NodeIdentity(cluster: directory.configuration.cluster, node: NodeID(1))
        let store = try LogStore.open(
            directory: directory.path,
            identity: identity,
            groupCount: 2,
            keys: .none
        )
        var groups = try store.recover(lostGroups: .fail) { _ in }
        // The write to the log fails.
        try store.close()
        #expect(throws: LogStoreError.closed) {
            try directory.recovery().skips(in: directory.path)
                .run(on: &groups, in: store, isJoining: false, directory.words.logger)
        }
        let between = try directory.start([])
        let after = try directory.start([skip])
        #expect(between.hasSkipped && between != after)
        #expect(after == .restored(state: DataOrigin.state(afterSkip: skip.check)))
        #expect(try directory.entries() != Directory.original)
    }

    @Test("a node that waits to be added ignores the setting")
    func joiner() throws {
        let directory = try Directory(first: .join)
        let skip = directory.item(3, 0, after: directory.item(2, 1))
        #expect(try directory.start([skip], first: .join) == .joining)
    }
}

@Suite("Skipping a command that cannot be decoded")
struct UnreadableCommandTests {
    private let bad = Command.audited(set("x"), by: Requester(user: [], address: []))

    private func skip(_ index: UInt64, _ offset: Int, in entries: [Entry]) throws -> [Entry]? {
        try LogRewrite(
            entries,
            without: SkippedCommand(group: group, entry: position(index), offset: offset)
        )?.entries
    }

    @Test("its entry ends before it, and a later such entry needs a skip of its own")
    func rest() throws {
        let entries = log([[set("a"), bad, set("b")], [set("c")], [bad]])
        #expect(try skip(1, 1, in: entries) == log([[set("a")], [set("c")], [bad]]))
        #expect(try skip(3, 0, in: entries) == Array(log([[], [], []]).suffix(1)))
        for offset in [0, 2] {
            #expect(throws: DecodeError.self) { try skip(1, offset, in: entries) }
        }
    }

    @Test("the level of a newer release is not skipped")
    func newerLevel() {
        let level = ClusterLevel(rawValue: ClusterLevel.latest.rawValue + 1)
        #expect(throws: DecodeError.newerLevel(level)) {
            try skip(1, 0, in: log([[.raiseLevel(level)]]))
        }
    }
}

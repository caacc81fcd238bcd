// Runs one node with a disk fault, and a client that writes and notes what was acknowledged. Then
// the node starts again on a healthy disk, and must have everything.

import ClusterConfig
import Foundation
import HoldfastServer
import Testing

struct StruckCall {
    var call: String
    /// Relative to the node's directory.
    var path: String
    /// Whether the call failed with ENOSPC.
    var isDiskFull: Bool

    /// Whether the node must end when this call fails. A snapshot and the peers' progress can be
    /// stored later, a node can do without its ballast, and a stop after its checkpoint may leave
    /// the write-ahead log behind. SQLite ignores a failed sync of the directory, which it does by
    /// fdatasync; the node's own fsync of it comes later. If the disk is too full to record a new
    /// cluster level, the next snapshot records it, and the next start its limit of memory. The log
    /// and the record of what is durable are necessary.
    var isFatal: Bool {
        let isLeftBehind = call == "unlink" && path == "/log.db-wal"
        let isLookedAtAgain = call == "fdatasync" && path.isEmpty
        let isNeeded =
            !path.hasPrefix("/snapshots/")
            && !["/ballast", "/applying", "/progress.new"].contains(path)
        let isRecordedLater = isDiskFull && ["/identity.new", "/max-memory.new"].contains(path)
        return isNeeded && !isLeftBehind && !isLookedAtAgain && !isRecordedLater
    }
}

final class DiskTrial {
    /// The values that a client may find under a key.
    private struct Expectation {
        var acknowledged: Int?
        /// Sent without an answer: they may be stored.
        var unknown: [Int] = []
    }

    /// Whether every call is tried, instead of every few.
    static let isLong = ProcessInfo.processInfo.environment["HOLDFAST_TORTURE"] == "1"

    private let cluster: TestCluster
    private var fault: DiskFault
    private let phase: Phase
    private var keys: [String: Expectation] = [:]
    private var written = 0
    private(set) var acknowledged = 0
    /// The exit code of the node; `nil` while it runs. 0 if it was told to stop and did.
    private(set) var code: Int32?

    /// Writes of one trial: enough to cut the node's log several times or, if only calls for one
    /// file count, enough for a checkpoint.
    private var writes: Int { fault.file == nil ? 60 : 30 }
    private static let keyCount = 12

    /// When the faults start.
    enum Phase {
        /// At the first startup of the node, without a directory.
        case start
        /// At the startup of a node that was killed while it worked.
        case restart
        /// While it runs.
        case work
        /// The same, with values so long that checkpoints move the write-ahead log into the
        /// database.
        case checkpoint
        /// When it is told to stop.
        case stop
    }

    /// How a phase is tested.
    struct Plan {
        var phase: Phase
        /// The distance between two tried calls.
        var step: Int
        /// The number of power cuts, with different seeds, at each call.
        var seeds: Int
        var casesMin: Int

        init(_ phase: Phase, steps: (short: Int, long: Int), casesMin: (short: Int, long: Int)) {
            self.phase = phase
            step = DiskTrial.isLong ? steps.long : steps.short
            seeds = DiskTrial.isLong ? 3 : 1
            self.casesMin = DiskTrial.isLong ? casesMin.long : casesMin.short
        }
    }

    static let plans = [
        Plan(.start, steps: (37, 1), casesMin: (8, 800)),
        Plan(.restart, steps: (23, 1), casesMin: (6, 400)),
        // 60 commits of three calls, and three cases for each. The calls for snapshots vary.
        Plan(.work, steps: (37, 1), casesMin: (6, 540)),
        Plan(.checkpoint, steps: (17, 3), casesMin: (4, 500)),
        Plan(.stop, steps: (1, 1), casesMin: (4, 12)),
    ]

    init(_ fault: DiskFault, _ phase: Phase) throws {
        self.fault = fault
        self.phase = phase
        let entries = phase == .checkpoint ? 25 : 10
        cluster = try TestCluster(
            nodeCount: 1,
            groupCount: 1,
            settings: [
                "snapshot: {entries: \(entries), trailing: 0}",
                "timing: {tick: 10ms, heartbeat: 20ms, election: 100ms}",
            ]
        )
        // The other calls of this phase are those of `work`.
        if phase == .checkpoint, !Self.isLong, fault.call == nil {
            self.fault.file = cluster.data("n1") + "/log.db"
        }
    }

    func remove() { cluster.remove() }

    private var armed: String { cluster.directory + "/armed" }
    private var report: String { cluster.directory + "/report" }

    /// Returns the affected calls with their names and paths; none if there are fewer calls than
    /// the fault's number.
    func struck() throws -> [StruckCall] {
        guard FileManager.default.fileExists(atPath: report) else { return [] }
        return try String(contentsOfFile: report, encoding: .utf8).split(separator: "\n").map {
            let words = $0.split(separator: " ", maxSplits: 2)
            let path = words[2].dropFirst(cluster.data("n1").count)
            let isDiskFull = fault.errno == ENOSPC
            return StruckCall(call: String(words[1]), path: String(path), isDiskFull: isDiskFull)
        }
    }

    var words: String { get throws { try cluster.words("n1") } }

    /// Starts the node with the fault, and writes until it ends or everything is written.
    func run() async throws {
        if phase == .restart {
            try cluster.start("n1")
            guard try await isUp() else { return }
            try write(writes / 2)
            try cluster.crash("n1")
        }
        let isArmedLater = phase != .start && phase != .restart
        try start(armed: isArmedLater ? armed : nil)
        guard try await isUp() else { return }
        if phase == .stop { try write(writes) }
        if isArmedLater { try arm() }
        if phase == .stop {
            code = try cluster.terminate("n1")
            return
        }
        try write(writes)
        try await giveTimeToEnd()
    }

    /// Starts the node again with the data that the first fault has left, and writes more, before
    /// and during another fault.
    func goOn(with next: DiskFault) async throws {
        fault = next
        try FileManager.default.removeItem(atPath: armed)
        try start(armed: armed)
        guard try await isUp() else { return }
        try write(written + 10)
        try arm()
        try write(written + 10)
        try await giveTimeToEnd()
    }

    private func start(armed: String?) throws {
        let environment = fault.environment(
            directory: cluster.data("n1"),
            armed: armed,
            report: report
        )
        try cluster.start("n1", environment: environment)
    }

    private func arm() throws {
        guard FileManager.default.createFile(atPath: armed, contents: nil) else {
            throw ProcessFailure(description: "\(armed) cannot be made")
        }
    }

    /// Gives a node time to end if the fault must end it. Any other node is paused from here on:
    /// one of its threads could still reach the fault between this check and the next.
    private func giveTimeToEnd() async throws {
        for _ in 0..<500 where code == nil && fault.kind != .hang {
            if try !mustEnd() {
                try cluster.freeze("n1")
                if try !mustEnd() { return }
                try cluster.signal("n1", SIGCONT)
            }
            code = try cluster.ended("n1")
            // The fault takes its time, so check the node again, a limited number of times.
            if code == nil { try await Task.sleep(for: .milliseconds(10)) }
        }
    }

    private func mustEnd() throws -> Bool {
        try struck().contains { $0.isFatal || fault.kind == .cut }
    }

    /// Ends a node that continues despite the fault, or without one: then it has done its work.
    func crash() throws {
        guard code == nil else { return }
        #expect(acknowledged == writes, "\(fault): the node goes on and does not answer")
        let words = try words
        #expect(try cluster.crash("n1") == -SIGKILL, "\(fault): \(words)")
    }

    /// Tries calls in turn, from the first, until a run has no such call; in the long form, until
    /// three runs in a row have none. Returns the number of the last.
    static func forEachCall(
        of name: String,
        step: Int,
        _ isStruck: (Int) async throws -> Bool
    ) async throws -> Int {
        var at = 1
        var missed = 0
        var tried = 0
        while true {
            tried += 1
            if isLong, tried.isMultiple(of: 50) {
                // Standard output may be buffered for hours if it is not a terminal.
                FileHandle.standardError.write(Data("\(name): call \(at)\n".utf8))
            }
            missed = try await isStruck(at) ? 0 : missed + 1
            if missed == (isLong ? 3 : 1) { return at }
            at += step
        }
    }

    /// Starts the node again without faults, and checks everything that was acknowledged.
    func check() async throws {
        try cluster.start("n1")
        guard try await isUp() else {
            let reason = "exit code \(code ?? 0)\n\(try words)"
            Issue.record("does not start again after \(fault): \(reason)")
            return
        }
        let client = try RawClient(port: cluster.port(of: "n1"))
        for (key, expected) in keys {
            client.send(command: ["GET", key])
            let found = client.bulk()?.split(separator: " ").first.flatMap { Int($0) }
            let isRight = found == expected.acknowledged || expected.unknown.contains(found ?? -1)
            #expect(isRight, "\(key) is \(found ?? -1) after \(fault), not \(expected)")
        }
        #expect(try cluster.terminate("n1") == 0)
    }

    /// Waits until the node answers a read. Returns `false` if it ends before.
    private func isUp() async throws -> Bool {
        let node = cluster.configuration.nodes[0]
        for _ in 0..<1_000 {
            code = try cluster.ended("n1")
            if code != nil { return false }
            if let client = try? RawClient(port: node.standalonePort) {
                client.send(command: ["GET", "ready"])
                if client.line() == "$-1" { return true }
            }
            try await Task.sleep(for: .milliseconds(10))
        }
        throw ProcessFailure(description: "not up after \(fault)\n\(try words)")
    }

    /// Returns a value with this number. A long one differs throughout from the key's previous
    /// value: the node would log only the difference, and reach no checkpoint.
    private func value(_ number: Int) -> String {
        let count = phase == .checkpoint ? TestCluster.filling.utf8.count : 0
        return "\(number) " + String(repeating: "\(number % 10)", count: count)
    }

    /// Continues to write until so many values are written.
    private func write(_ count: Int) throws {
        // The node may have ended meanwhile.
        guard let client = try? RawClient(port: cluster.port(of: "n1")) else { return }
        while written < count {
            written += 1
            let key = "key-\(written % Self.keyCount)"
            client.send(command: ["SET", key, value(written)])
            switch client.line() {
            case "+OK":
                keys[key, default: Expectation()].acknowledged = written
                keys[key]?.unknown = []
                acknowledged += 1
            case nil: return keys[key, default: Expectation()].unknown.append(written)
            case let answer?:
                keys[key, default: Expectation()].unknown.append(written)
                throw ProcessFailure(description: "SET is answered by \(answer)")
            }
        }
    }
}

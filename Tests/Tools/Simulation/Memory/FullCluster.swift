// Simulates a nearly full store whose writers outrun its snapshots, with the server's
// `MemoryGovernor` at a 256th of the real sizes. A further `Load` competes for memory. It checks:
//
//     no process reaches nine tenths of its host
//     large writes are slowed, but never stopped
//     neither a crowd nor a small host delays the small writes
//     afterwards all nodes reach the same state

import Bytes
import Keyspace
import NodeCore
import RaftCore
import Replica
import StateMachine

final class FullCluster: BareCluster {
    enum Load: CaseIterable {
        /// Transactions that copy many values, in all groups at once.
        case rewrites
        /// Clients that do not read their replies.
        case crowd
        /// Memory that nothing counts, such as that of the HTTP port.
        case uncounted
        /// A host with less memory than the manual asks for.
        case smallHost
        /// A follower with slow snapshots, and the same while the majority needs it.
        case slowFollower, neededFollower
    }

    static let mebibyte = 4_096
    private static let loadStart = 6_000
    private static let loadEnd = 16_000
    /// Just too large for a small write.
    private static let valueBytes = 4_500

    let groupCount: Int
    let limit: Int
    let hostBytes: Int
    /// The allocator rounds records up to so much of their size.
    let roundedPercent: Int
    var counts = Counts()
    /// The states of all snapshots, by group and index.
    var states: [[UInt64]: StateMachine] = [:]
    private let load: Load
    private let keysPerGroup: Int
    private let rewrittenKeys: Int
    private var lastSave = 0
    /// For how long large writes may wait.
    private var waitMax = 8_000
    private(set) var peak = 0

    init(seed: UInt64, load: Load? = nil) {
        var random = Stream(seed: seed, .memory)
        let load = load ?? random.pick(Load.allCases)
        groupCount = random.between(1...3)
        limit = random.pick([256, 512]) * Self.mebibyte
        hostBytes = load == .smallHost ? limit * 7 / 4 : 2 * limit
        roundedPercent = random.pick([100, 112, 125])
        keysPerGroup = limit * 85 / 100 / (Self.valueBytes + 100) / groupCount
        rewrittenKeys = min(
            keysPerGroup,
            random.between(50...100) * Self.mebibyte / Self.valueBytes
        )
        self.load = load
        super.init(nodeCount: 3, random: random)
        let bytes = self.random.between(3...12) * limit / 256
        let isSlow = load == .slowFollower || load == .neededFollower
        // Large writes may then wait for a whole snapshot of that follower.
        if load == .neededFollower { waitMax += limit / (bytes / 3) * 50 }
        nodes = ids.map {
            FullNode($0, in: self, snapshotBytes: isSlow && $0 == ids[2] ? bytes / 3 : bytes)
        }
    }

    /// The writers that fill a group side by side.
    private var fillers: Int { 6 / groupCount }
    var rewrittenBytes: Int { rewrittenKeys * Self.valueBytes }

    /// The memory of a process besides its groups, its long work and its clients.
    var otherBytes: Int {
        let grown = load == .uncounted ? min(max(0, now - Self.loadStart), 5_000) : 0
        return 25 * Self.mebibyte + limit * 3 / 10 * grown / 5_000
    }

    /// Bounds how fast a follower catches up, as a real disk does.
    override func syncTime(at id: NodeID) -> Int { 20 }

    /// Returns the reason for a failure.
    func run() -> String? {
        defer { end() }
        advance(to: 2_000)
        for group in 0..<groupCount { for key in 0..<fillers { fill(group, from: key) } }
        advance(to: Self.loadStart)
        if load == .neededFollower { nodes[1].core.isStopped = true }
        for client in 1...8 { save(by: client) }
        logIn()
        if load == .rewrites { after(1_000, rewrite) }
        if load == .crowd { crowd() }
        while now < Self.loadEnd, failure == nil {
            advance(to: now + 500)
            if now - max(lastSave, Self.loadStart) > waitMax { fail("large writes have stopped") }
        }
        while failure == nil, !haveSameStates {
            if now > Self.loadEnd + 60_000 { fail("the nodes do not reach the same state") }
            advance(to: now + 500)
        }
        return failure.map { "\(load) with \(limit / Self.mebibyte) MiB, after \(now) ms: \($0)" }
    }

    func check(_ residentBytes: Int, of id: NodeID) {
        peak = max(peak, residentBytes)
        guard residentBytes >= hostBytes / 10 * 9 else { return }
        let (used, host) = (residentBytes / Self.mebibyte, hostBytes / Self.mebibyte)
        fail("node \(id.rawValue) has \(used) of \(host) MiB")
    }

    private var haveSameStates: Bool {
        let digests = nodes.filter(\.isUp).map { $0.groups.map(\.replica.machine.digest) }
        return digests.allSatisfy { $0 == digests[0] }
    }

    // MARK: Clients

    /// Sends a write to a group's leader, as soon as there is one.
    private func write(
        _ command: Command,
        of client: Int,
        to group: Int,
        then: @escaping (Answer) -> Void
    ) {
        guard now < Self.loadEnd else { return }
        guard let leader = leader(of: group) as? FullNode else {
            return after(50) { self.write(command, of: client, to: group, then: then) }
        }
        leader.waiters[leader.submit(command, of: client, to: group)] = then
    }

    private func set(_ key: Int) -> Command {
        // No two values are similar, or only their difference would be logged.
        let value = ArraySlice(
            repeating: UInt8(truncatingIfNeeded: random.next()),
            count: Self.valueBytes
        )
        return .call(Call(plain: "SET", "\(key)", value: value))
    }

    private func fill(_ group: Int, from key: Int) {
        guard key < keysPerGroup else { return }
        write(set(key), of: 100 + key % fillers, to: group) { answer in
            guard case .applied = answer else { return self.fill(group, from: key) }
            self.fill(group, from: key + self.fillers)
        }
    }

    private func save(by client: Int) {
        write(set(random.below(keysPerGroup)), of: client, to: random.below(groupCount)) { [self] in
            if case .applied = $0 { lastSave = now }
            after(random.between(1...20)) { self.save(by: client) }
        }
    }

    private func logIn() {
        let (start, command) = (now, Command.call(Call(plain: "SET", "small", value: [1])))
        write(command, of: 0, to: random.below(groupCount)) { [self] answer in
            after(100, logIn)
            guard load == .crowd || load == .smallHost else { return }
            switch answer {
            case .applied where now - start < 1_000, .redirect: break
            default: fail("a small write got \(answer) after \(now - start) ms")
            }
        }
    }

    private func rewrite() {
        var transaction = Transaction()
        for key in 0..<rewrittenKeys {
            guard (try? transaction.add(Call(plain: "SETRANGE", "\(key)", "0", value: [1]))) != nil
            else { return fail("the rewrite is too large") }
        }
        for group in 0..<groupCount {
            write(.transaction(transaction), of: 200 + group, to: group) { [self] _ in
                if group == 0 { after(random.between(500...2_000), rewrite) }
            }
        }
    }

    private func crowd() {
        guard now < Self.loadEnd else { return }
        (random.pick(nodes) as? FullNode)?.buffer(4 * Self.mebibyte, for: random.below(40))
        after(random.between(5...20), crowd)
    }
}

extension Call {
    init(plain words: String..., value: ArraySlice<UInt8>) {
        guard let call = Call(words.map { ArraySlice($0.utf8) } + [value]) else {
            preconditionFailure("no such command")
        }
        self = call
    }
}

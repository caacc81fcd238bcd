// Simulates clients that log in, use their sessions and log out, and notes everything that was
// acknowledged. `check` compares the cluster with these notes.

import HoldfastClient
import Synchronization

/// What the cluster has acknowledged, and the number of calls.
struct Ledger: Sendable {
    var live: [SessionToken] = []
    var revoked: [SessionToken] = []
    /// Sessions with a lifetime of one second, and when they were created.
    var short: [(token: SessionToken, madeAt: ContinuousClock.Instant)] = []
    var values: [String: [UInt8]] = [:]
    var created = 0
    var validated = 0
    var revocations = 0
    var written = 0
    /// Calls that ended with an error: allowed under faults, and not checked.
    var failed = 0
    /// Differences from what was acknowledged, as text.
    var broken: [String] = []
}

final class Load: Sendable {
    let client: HoldfastClient
    private let ledger = Mutex(Ledger())
    private let isStopping = Atomic(false)

    init(client: HoldfastClient) { self.client = client }

    var snapshot: Ledger { ledger.withLock { $0 } }

    func stop() { isStopping.store(true, ordering: .relaxed) }

    /// Simulates one user after another, until `stop`.
    func run(worker: Int) async {
        var round = 0
        while !isStopping.load(ordering: .relaxed) {
            round += 1
            do {
                try await visit("user-\(worker)-\(round % 50)", worker, round)
            } catch {
                // The outcome of the failed call is unknown, so it is not checked.
                ledger.withLock { $0.failed += 1 }
            }
        }
    }

    private func visit(
        _ subject: String,
        _ worker: Int,
        _ round: Int
    ) async throws(HoldfastError) {
        let session = try await client.sessions.create(for: subject)
        ledger.withLock { $0.created += 1 }
        for _ in 0..<2 {
            let validation = try await client.sessions.validate(session.token)
            expect(validation, .valid, of: session.token)
        }
        if round.isMultiple(of: 3) {
            _ = try await client.sessions.revoke(session.token, reason: "logout")
            ledger.withLock {
                $0.revocations += 1
                $0.revoked.append(session.token)
            }
            expect(try await client.sessions.validate(session.token), .revoked, of: session.token)
        } else {
            ledger.withLock { $0.live.append(session.token) }
        }
        if round.isMultiple(of: 10) { try await shortSession(subject) }
        try await write("value-\(worker)-\(round % 20)", Array("\(worker):\(round)".utf8))
    }

    private func shortSession(_ subject: String) async throws(HoldfastError) {
        var options = SessionOptions()
        options.lifetime = .seconds(1)
        let session = try await client.sessions.create(for: subject, options)
        ledger.withLock { $0.short.append((session.token, .now)) }
    }

    private func write(_ key: String, _ value: [UInt8]) async throws(HoldfastError) {
        // Until the write is acknowledged, either value may be stored, so forget the old one first.
        ledger.withLock { $0.values[key] = nil }
        try await client.set(key, value)
        ledger.withLock {
            $0.values[key] = value
            $0.written += 1
        }
    }

    enum Wanted: Sendable { case valid, revoked, over }

    func expect(_ validation: Validation, _ wanted: Wanted, of token: SessionToken) {
        let isKept =
            switch (validation, wanted) {
            case (.valid, .valid), (.revoked, .revoked): true
            case (.valid, .over): false
            case (_, .over): true
            default: false
            }
        ledger.withLock {
            $0.validated += 1
            if !isKept { $0.broken.append("\(token.handle) should be \(wanted): \(validation)") }
        }
    }

    /// Checks everything that was acknowledged.
    func check() async throws -> Ledger {
        let told = snapshot
        // An absolute lifetime is exact: a second after its end, the session has expired.
        let over = told.short.filter { ContinuousClock.now - $0.madeAt > .seconds(2) }
        let sessions =
            told.live.map { ($0, Wanted.valid) } + told.revoked.map { ($0, .revoked) }
            + over.map { ($0.token, .over) }
        try await forEach(sessions) { token, wanted in
            self.expect(try await self.client.sessions.validate(token), wanted, of: token)
        }
        try await forEach(told.values.map { ($0.key, $0.value) }) { key, value in
            let found = try await self.client.get(key)
            if found != value {
                self.ledger.withLock {
                    $0.broken.append("\(key) is \(String(describing: found))")
                }
            }
        }
        return snapshot
    }

    /// Runs `body` for each element, several at a time.
    private func forEach<First: Sendable, Second: Sendable>(
        _ elements: [(First, Second)],
        _ body: @escaping @Sendable (First, Second) async throws -> Void
    ) async throws {
        let workers = 8
        try await withThrowingTaskGroup(of: Void.self) { group in
            for worker in 0..<workers {
                group.addTask {
                    for place in stride(from: worker, to: elements.count, by: workers) {
                        try await body(elements[place].0, elements[place].1)
                    }
                }
            }
            try await group.waitForAll()
        }
    }
}

extension TestCluster {
    /// Waits for so many more acknowledged logins, so that a fault hits a busy cluster.
    func wait(forLogins count: Int, of load: Load) async throws {
        let before = load.snapshot.created
        try await wait(or: "fewer than \(count) logins in a minute") {
            load.snapshot.created >= before + count
        }
    }
}

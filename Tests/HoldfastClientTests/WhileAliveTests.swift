// Tests `whileAlive` on a store in memory, and against scripted replies.

import HoldfastClient
import HoldfastTesting
import HoldfastWire
import TestConditions
import Testing

@Suite("Work that lasts while a session lives", .realTime, .timeLimit(.minutes(1)))
struct WhileAliveTests {
    private let store = InMemoryHoldfast()
    private var sessions: Sessions { store.client.sessions }

    private func logIn() async throws -> (SessionToken, ValidSession) {
        let session = try await sessions.create(for: "alice")
        return (session.token, ValidSession(session, with: SessionOptions()))
    }

    /// Runs `body`, and then waits for the interruption.
    private func interruption(
        of session: ValidSession,
        at client: HoldfastClient? = nil,
        tolerating outage: Duration = .seconds(50),
        activity: SessionActivity? = nil,
        after body: @escaping @Sendable () async throws -> Void = {}
    ) async -> SessionInterruption? {
        await #expect(throws: SessionInterruption.self) {
            try await (client ?? store.client).sessions.whileAlive(
                session,
                every: .milliseconds(20),
                tolerating: outage,
                activity: activity
            ) {
                try await body()
                try await Task.sleep(for: .seconds(50))
            }
        }
    }

    private func entry(_ session: ValidSession) -> RESPValue {
        map([
            ("handle", bulk(session.state.handle.rawValue)),
            ("logged-in-at", .integer(session.loggedInAt.millisecondsSince1970)),
        ])
    }

    @Test("it survives a rotation and restarts the idle timeout, until the logout")
    func logout() async throws {
        let (token, session) = try await logIn()
        let activity = SessionActivity()
        let end = await interruption(of: session, activity: activity) {
            _ = try await sessions.rotate(token, grace: .zero)
            store.advance(by: .seconds(100))
            activity.touch()
            while try await sessions.sessions(of: "alice").first?.lastUsedAt != store.now {
                try await Task.sleep(for: .milliseconds(5))
            }
            try await sessions.revokeAll(of: "alice")
        }
        #expect(end?.reason == .ended)
        #expect(end?.closeCode == 1008)
        #expect(try await sessions.sessions(of: "alice").isEmpty)
    }

    @Test("a step-up, an expiry and an outage each have their reason")
    func reasons() async throws {
        let (token, session) = try await logIn()
        store.advance(by: .seconds(1))
        _ = try await sessions.rotate(token, assurance: 2)
        #expect(await interruption(of: session)?.reason == .loggedInAgain)
        store.advance(by: .seconds(2_000))
        #expect(await interruption(of: session)?.reason == .ended)
        store.isReachable = false
        #expect(await interruption(of: session, tolerating: .milliseconds(100))?.closeCode == 1013)
    }

    @Test("an entry's error is no logout, its touch is repeated, and a new handle is kept")
    func errors() async throws {
        let (old, new) = (try await logIn().1, try await logIn().1)
        let replies = Locked<[RESPValue]>([.null, entry(new), .error("UNAVAILABLE no leader")])
        let asked = Locked<[[String]]>([])
        let client = HoldfastClient { arguments in
            let words = arguments.dropFirst(2).map { String(decoding: $0, as: UTF8.self) }
            asked.withLock { $0.append(words) }
            return .array([replies.withLock { $0.popLast() ?? .null }])
        }
        let activity = SessionActivity()
        activity.touch()
        #expect(await interruption(of: old, at: client, activity: activity)?.reason == .ended)
        let touch = ["TOUCH", old.state.handle.rawValue]
        let first = asked.withLock { Array($0.prefix(3)) }
        #expect(first == [touch, touch, [new.state.handle.rawValue]])
    }

    @Test("callers share requests of up to 4,096 handles")
    func batches() async throws {
        let session = try await logIn().1
        let (largest, started) = (Locked(0), Locked(0))
        let client = HoldfastClient { arguments in
            let count = arguments.count - 2
            let isLast = started.withLock { $0 == 4_200 } && largest.withLock { $0 >= 4_096 }
            largest.withLock { $0 = max($0, count) }
            return .array(Array(repeating: isLast ? .null : entry(session), count: count))
        }
        await withDiscardingTaskGroup { group in
            for _ in 0..<4_200 {
                group.addTask {
                    // Each `#expect(throws:)` would walk through the errors of all callers.
                    try? await client.sessions.whileAlive(
                        session,
                        every: .milliseconds(200),
                        tolerating: .seconds(60)
                    ) {
                        started.withLock { $0 += 1 }
                        try await Task.sleep(for: .seconds(60))
                    }
                }
            }
        }
        #expect(largest.withLock { $0 } == 4_096)
    }

    @Test("the body's result and a cancellation pass through, and wrong times are refused")
    func results() async throws {
        let session = try await logIn().1
        let none = try await sessions.whileAlive(session) { Int?.none }
        #expect(none == nil)
        let task = Task {
            try await sessions.whileAlive(session) { try await Task.sleep(for: .seconds(50)) }
        }
        task.cancel()
        await #expect(throws: CancellationError.self) { try await task.value }
        for interval in [Duration.zero, .seconds(30)] {
            await #expect(throws: HoldfastError.self) {
                try await sessions.whileAlive(session, every: interval) {}
            }
        }
    }

    private struct Socket {
        let messages = AsyncStream<String> { $0.yield("hello") }
        let events = Locked<[String]>([])

        func send(_ text: String) async throws { events.withLock { $0.append(text) } }
        func close(code: UInt16) async throws { try await send("\(code)") }
    }

    @Test("the example of docs/guides/sockets.md")
    func guide() async throws {
        let (token, session) = try await logIn()
        let (client, socket) = (store.client, Socket())
        try await sessions.revoke(token)
        let activity = SessionActivity()
        do {
            try await client.sessions.whileAlive(session, every: .seconds(2), activity: activity) {
                for try await message in socket.messages {
                    activity.touch()
                    try await socket.send(message)
                }
            }
        } catch let interruption as SessionInterruption {
            try await socket.close(code: interruption.closeCode)
        }
        #expect(socket.events.withLock { $0 } == ["hello", "1008"])
    }
}

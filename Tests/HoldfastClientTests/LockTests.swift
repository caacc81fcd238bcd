// Tests locks of sessions: they are exclusive and released after the work. Time does not advance in
// the in-memory store, so no lease and no place in the queue expires.

import HoldfastTesting
import HoldfastWire
import NIOCore
import TestConditions
import Testing

@testable import HoldfastClient

@Suite(.realTime, .timeLimit(.minutes(1))) struct LockTests {
    private let store = InMemoryHoldfast()
    private var sessions: Sessions { store.client.sessions }
    private let lease = Duration.seconds(60)

    private func isFree(_ token: SessionToken) async throws -> Bool {
        guard case .locked(let lock) = try await sessions.lock(token, lease: lease) else {
            return false
        }
        return try await sessions.unlock(lock)
    }

    @Test func `The lock is free after the work, even if it throws`() async throws {
        struct Mine: Error {}
        let token = try await sessions.create(for: "alice").token
        let result = try await sessions.withLock(token, lease: lease) { fence in
            let other = try await sessions.lock(token, lease: lease)
            #expect(other == .held)
            return fence
        }
        #expect(result == 1)
        #expect(try await isFree(token))
        await #expect(throws: Mine.self) {
            try await sessions.withLock(token, lease: lease) { _ in throw Mine() }
        }
        #expect(try await isFree(token))
    }

    @Test func `A negative waiting time counts as zero`() async throws {
        let token = try await sessions.create(for: "alice").token
        let first = try await sessions.lock(token, lease: lease, waiting: .seconds(-60))
        #expect(first == .locked(SessionLock(token: token, fence: 1)))
        let second = try await sessions.lock(token, lease: lease, waiting: .seconds(-60))
        #expect(second == .held)
    }

    @Test(arguments: [true, false])
    func `A cancelled task releases its lock`(throwing: Bool) async throws {
        let token = try await sessions.create(for: "alice").token
        let isLocked = Locked(false)
        let task = Task { [sessions, lease] in
            try await sessions.withLock(token, lease: lease) { _ in
                isLocked.withLock { $0 = true }
                await until { Task.isCancelled }
                if throwing { try Task.checkCancellation() }
                return "done"
            }
        }
        await until { isLocked.withLock { $0 } }
        task.cancel()
        let value = try? await task.value
        #expect(value == (throwing ? nil : "done"))
        #expect(try await isFree(token))
    }

    @Test func `A caller that is cancelled in the queue gives up its place`() async throws {
        let token = try await sessions.create(for: "alice").token
        guard case .locked(let lock) = try await sessions.lock(token, lease: lease) else {
            Issue.record("not locked")
            return
        }
        let isInLine = Locked(false)
        let other = HoldfastClient { [store] words in
            if words.last == Array("WAIT".utf8) { isInLine.withLock { $0 = true } }
            return store.client.inMemoryHandler.map { $0(words) } ?? .null
        }
        let waiting = Task { [lease] in
            try await other.sessions.lock(token, lease: lease, waiting: .seconds(600))
        }
        await until { isInLine.withLock { $0 } }
        waiting.cancel()
        let result = await waiting.result
        #expect(throws: HoldfastError.self) { try result.get() }
        #expect(try await sessions.unlock(lock))
        #expect(try await isFree(token), "a remaining waiter would get the lock")
    }

    /// The cluster may grant a lock after its caller was cancelled.
    @Test func `A lock that is granted after the cancellation is released`() async throws {
        let isFirst = Locked(true)
        let late = promise()
        try await withSessions { words in
            switch words[1] {
            case "LOCK": isFirst.take() ? .later(late.futureResult) : .reply(.integer(7))
            default: .reply(.integer(1))
            }
        } _: { sessions, node in
            let task = Task { try await sessions.lock(sampleToken, lease: .seconds(9)) }
            await node.received(1, of: "SESSION")
            task.cancel()
            // If the reply overtook the cancellation, the call would return the lock instead.
            await node.received(2, of: "SESSION")
            late.succeed(.integer(7))
            _ = await task.result
            let requests = node.requests("SESSION")
            #expect(requests.map { $0[1] } == ["LOCK", "LOCK", "UNLOCK"])
            #expect(requests.first?[4...5] == requests.dropFirst().first?[4...5], "one number")
            #expect(requests.last?.last == "7")
        }
    }

    @Test func `The result of the work is returned even if the lock cannot be released`()
        async throws
    {
        try await withSessions { words in
            words[1] == "LOCK" ? .reply(.integer(1)) : .error("ERR no")
        } _: { sessions, _ in
            let result = try await sessions.withLock(sampleToken, lease: .seconds(9)) { _ in "paid"
            }
            #expect(result == "paid")
        }
    }
}

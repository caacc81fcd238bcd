// Limits how many nodes run at once. Suites run in parallel, and each node of each cluster needs
// processor time within an election timeout: with more than a few nodes for each processor, the
// tests would measure the scheduler. Tests wait for permits in the order of their requests.

import Foundation
import Testing

actor NodePermits {
    static let shared = NodePermits(count: 3 * ProcessInfo.processInfo.activeProcessorCount)

    /// Whether the running test already has permits.
    @TaskLocal private static var areHeld = false

    private let count: Int
    private var free: Int
    private var waiting: [(nodeCount: Int, turn: CheckedContinuation<Void, Never>)] = []

    private init(count: Int) {
        self.count = count
        free = count
    }

    /// Runs `body`, which starts up to `nodeCount` nodes, when there are permits for them. If there
    /// are fewer permits than nodes, waits for all permits.
    ///
    /// - Throws: ``HeldAlready`` for a call within the body of another, and what `body` throws.
    nonisolated func hold(_ nodeCount: Int, _ body: () async throws -> Void) async throws {
        guard !Self.areHeld else { throw HeldAlready() }
        let taken = min(nodeCount, count)
        await take(taken)
        let result: Result<Void, any Error>
        do {
            result = .success(try await Self.$areHeld.withValue(true, operation: body))
        } catch {
            result = .failure(error)
        }
        await giveBack(taken)
        try result.get()
    }

    /// Two tests that each hold permits and wait for more would block each other forever.
    struct HeldAlready: Error, CustomStringConvertible {
        let description = """
            this test asks for permits for nodes while it holds some: take the trait .nodes away \
            from a test that uses TestCluster.with, and do not put one such call into another
            """
    }

    private func take(_ nodeCount: Int) async {
        guard !waiting.isEmpty || free < nodeCount else {
            free -= nodeCount
            return
        }
        await withCheckedContinuation { waiting.append((nodeCount, $0)) }
    }

    private func giveBack(_ nodeCount: Int) {
        free += nodeCount
        while let next = waiting.first, next.nodeCount <= free {
            free -= next.nodeCount
            waiting.removeFirst().turn.resume()
        }
    }
}

/// Gets permits for a test that creates its clusters itself. `TestCluster.with` does that on its
/// own.
struct PermitsForNodes: TestTrait, TestScoping {
    fileprivate let nodeCount: Int

    func provideScope(
        for test: Test,
        testCase: Test.Case?,
        performing function: @Sendable () async throws -> Void
    ) async throws {
        try await NodePermits.shared.hold(nodeCount, function)
    }
}

extension Trait where Self == PermitsForNodes {
    /// Declares that the test runs at most `count` nodes at once.
    static func nodes(_ count: Int) -> Self { PermitsForNodes(nodeCount: count) }
}

// Limits how many nodes run at once. Suites run in parallel, and each node of each cluster needs
// processor time within an election timeout: with more than a few nodes for each processor, the
// tests would measure the scheduler. Tests wait for permits in the order of their requests.

import Foundation
import Testing

actor NodePermits {
    /// A cluster for each processor, and one more, since tests wait for a third of their time.
    static let shared = NodePermits(count: 3 * (ProcessInfo.processInfo.activeProcessorCount + 1))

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
        // A test with one node keeps a processor as busy as one with three.
        let taken = min(max(nodeCount, 3), count)
        await take(taken)
        let start = ContinuousClock.now
        let result: Result<Void, any Error>
        do {
            try await withTaskExecutorPreference(SpareThreads.shared) {
                try await Self.$areHeld.withValue(true, operation: body)
            }
            result = .success(())
        } catch {
            result = .failure(error)
        }
        // For `scripts/test`: the runner's own times include the wait for permits.
        let name = Test.current?.id.nameComponents.joined(separator: "/") ?? ""
        let line = "◇ Nodes ran \(start.duration(to: .now).components.seconds) s for \(name)\n"
        FileHandle.standardError.write(Data(line.utf8))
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

/// Runs tests that block their thread on sockets and processes. Swift's own pool has one thread for
/// each processor, so a few such tests would stall all others.
private final class SpareThreads: TaskExecutor {
    static let shared = SpareThreads()

    func enqueue(_ job: UnownedJob) {
        // A serial queue gets a new thread if none is idle.
        DispatchQueue(label: "test").async {
            job.runSynchronously(on: self.asUnownedTaskExecutor())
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

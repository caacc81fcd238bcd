// Tests every requirement on every store. docs/reference/security-requirements.md lists them.

import HoldfastClient
import HoldfastTesting
import TestConditions
import Testing

private func hold(_ requirement: Requirement) async throws {
    try await requirement.check(try #require(Bench.current))
}

@Suite("Requirements: in memory")
struct MemoryRequirementTests {
    @Test(arguments: Requirement.all)
    func holds(_ requirement: Requirement) async throws {
        try await requirement.check(Bench(InMemoryHoldfast()))
    }

    /// An unreachable store returns an error, which is not the same as "no such session".
    @Test("ASVS 16.5.3: no quorum is neither valid nor unknown")
    func failsClosed() async throws {
        let store = InMemoryHoldfast()
        let token = try await store.client.sessions.create(for: "alice").token
        store.isReachable = false
        let error = await #expect(throws: HoldfastError.self) {
            try await store.client.sessions.validate(token, deadline: .milliseconds(50))
        }
        #expect(error?.code == .deadlineExceeded)
        store.isReachable = true
        guard case .valid = try await store.client.sessions.validate(token) else {
            Issue.record("not valid any more")
            return
        }
    }
}

@Suite(
    "Requirements: one node that is killed again and again",
    .realTime,
    BrokenCluster(nodeCount: 1)
)
struct OneNodeRequirementTests {
    @Test(arguments: Requirement.all)
    func holds(_ requirement: Requirement) async throws { try await hold(requirement) }
}

@Suite(
    "Requirements: three nodes, one killed after the other",
    .realTime,
    BrokenCluster(nodeCount: 3)
)
struct ThreeNodeRequirementTests {
    @Test(arguments: Requirement.all)
    func holds(_ requirement: Requirement) async throws { try await hold(requirement) }
}

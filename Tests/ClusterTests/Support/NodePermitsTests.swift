import Testing

@Suite("Permits for nodes")
struct NodePermitsTests {
    @Test("a test that holds permits gets no others", .nodes(1))
    func refusesWithin() async {
        await #expect(throws: NodePermits.HeldAlready.self) {
            try await NodePermits.shared.hold(1) { Issue.record("two at once") }
        }
    }
}

// Tests reading audit events from nodes of this release and of the first one.

import HoldfastClient
import HoldfastWire
import Testing

@Suite("Events of an audit trail")
struct AuditEventTests {
    private static func map(_ entries: [(String, RESPValue)]) -> RESPValue {
        .map(entries.map { RESPPair(key: text($0.0), value: $0.1) })
    }

    private static func text(_ text: String) -> RESPValue { .bulk(ArraySlice(text.utf8)) }

    private static func page(_ event: [(String, RESPValue)]) -> RESPValue {
        let words = ["id", "kind", "subject", "reason", "by", "ip"].map { ($0, text($0)) }
        return map([
            ("cursor", text("c1.5-0")), ("lost", .integer(0)),
            ("events", .array([map(words + [("at", .integer(7))] + event)])),
        ])
    }

    @Test("events of the cluster have no session")
    func ofCluster() async throws {
        let client = HoldfastClient(inMemoryHandler: { _ in Self.page([("count", .integer(3))]) })
        let page = try await client.sessions.auditPage(after: .start, limit: 10)
        #expect(page.cursor.rawValue == "c1.5-0" && page.lostGroups == 0)
        #expect(page.events.map(\.count) == [3] && page.events.map(\.handle) == [nil])
    }
}

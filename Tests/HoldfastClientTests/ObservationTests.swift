// Tests the metrics and trace spans of calls.

import CoreMetrics
import InMemoryTracing
import MetricsTestKit
import Testing
import Tracing

@testable import HoldfastClient

@Suite("Metrics and traces")
struct ObservationTests {
    @Test("each call records a span and a duration, named after its command without arguments")
    func calls() async throws {
        let metrics = TestMetrics()
        let tracer = InMemoryTracer()
        let observer = CallObserver(factory: metrics, tracer: tracer)
        let words = ["SESSION", "VALIDATE", "a secret"].map { Array($0.utf8) }
        let failure = HoldfastError(.deadlineExceeded, outcome: .notDone, message: "late")
        for error in [nil, nil, failure] {
            do throws(HoldfastError) {
                try await observer.observe(words) { () async throws(HoldfastError) in
                    if let error { throw error }
                }
            } catch {
                #expect(error == failure)
            }
        }
        let spans = tracer.finishedSpans
        #expect(spans.map(\.operationName) == Array(repeating: "SESSION VALIDATE", count: 3))
        #expect(spans.map(\.errors.count) == [0, 0, 1])
        #expect(spans.allSatisfy { $0.kind == .client })
        let system = ("db.system.name", "holdfast")
        let name = ("db.operation.name", "SESSION VALIDATE")
        let timer = try metrics.expectTimer("db.client.operation.duration", [system, name])
        #expect(timer.values.count == 2)
        let failed = ("error.type", "deadlineExceeded")
        let late = try metrics.expectTimer("db.client.operation.duration", [system, name, failed])
        #expect(late.values.count == 1)
        #expect(!"\(spans)".contains("a secret"))
    }
}

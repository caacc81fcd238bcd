// Tests the timeout of web requests, and the log, while the store does not answer.

import HoldfastClient
import HoldfastTesting
import Hummingbird
import TestKit
import Testing

@testable import HoldfastHummingbird

@Suite("Waiting for the store")
struct StoreAccessTests {
    private let start = ContinuousClock.now

    @Test("after a call has timed out, others wait only briefly until the store answers")
    func outage() {
        var timeout = CallTimeout(.seconds(3))
        #expect(timeout.next(at: start) == .seconds(3))
        timeout.recordResult(isAnswered: false, at: start + .seconds(3))
        #expect(timeout.next(at: start + .seconds(3)) == .milliseconds(500))
        timeout.recordResult(isAnswered: false, at: start + .seconds(9))
        #expect(timeout.next(at: start + .seconds(18)) == .milliseconds(500))
        timeout.recordResult(isAnswered: true, at: start + .seconds(18))
        #expect(timeout.next(at: start + .seconds(18)) == .seconds(3))
    }

    @Test("an invalid argument does not end an outage")
    func invalidArgument() async throws {
        let access = StoreAccess(InMemoryHoldfast().client, deadline: .seconds(3))
        for code in [HoldfastError.Code.deadlineExceeded, .invalidArgument] {
            try? await access.perform { _ -> Void in
                throw HoldfastError(code, outcome: .notDone, message: "")
            }
        }
        try await access.perform { deadline in #expect(deadline == .milliseconds(500)) }
    }

    @Test("the cause of a 503 is logged at most once in ten seconds, and a cancellation never")
    func warnings() async {
        let log = RecordedLog()
        let client = InMemoryHoldfast().client
        let access = StoreAccess(client, deadline: .seconds(3), logger: log.logger)
        let failure = HoldfastError(.deadlineExceeded, outcome: .notDone, message: "WRONGPASS")
        for error in [HoldfastError(.cancelled, outcome: .notDone, message: ""), failure] {
            try? await access.perform { _ -> Void in throw error }
        }
        #expect(log.all(with: "error=").count == 1)
        #expect(log.all(with: "error=\(failure)").count == 1)
        access.logFailure(failure, at: start + .seconds(9))
        #expect(log.all(with: "error=").count == 1)
        access.logFailure(failure, at: ContinuousClock.now + .seconds(10))
        #expect(log.all(with: "error=").count == 2)
    }

    @Test("an old timeout is ignored, and a shorter deadline is kept")
    func limits() {
        var timeout = CallTimeout(.milliseconds(200))
        timeout.recordResult(isAnswered: false, at: start)
        #expect(timeout.next(at: start + .seconds(9)) == .milliseconds(200))
        timeout = CallTimeout(.seconds(3))
        timeout.recordResult(isAnswered: false, at: start)
        #expect(timeout.next(at: start + .seconds(10)) == .seconds(3))
    }

    @Test(
        "each call gets the deadline; the answer is 503 without a quorum, and the refusal with one"
    )
    func calls() async throws {
        let store = InMemoryHoldfast()
        let access = StoreAccess(store.client, deadline: .milliseconds(700))
        let token = try await store.client.sessions.create(for: "alice").token
        store.isReachable = false
        for expected in [Duration.milliseconds(700), .milliseconds(500)] {
            let error = await #expect(throws: HTTPError.self) {
                try await access.perform { deadline in
                    #expect(deadline == expected)
                    return try await access.sessions.validate(token, deadline: deadline)
                }
            }
            #expect(error?.status == .serviceUnavailable)
        }
        store.isReachable = true
        await #expect(throws: HoldfastError.self) {
            try await access.perform { _ in
                try await access.sessions.set(["a": [1]], in: token, ifVersion: 77)
            }
        }
        try await access.perform { deadline in #expect(deadline == .milliseconds(700)) }
        let login = HoldfastError(.refused, outcome: .notDone, message: "", refusal: .wrongPassword)
        await #expect(throws: HTTPError.self) {
            try await access.perform { _ -> Void in throw login }
        }
    }
}

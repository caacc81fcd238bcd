// What `audit follow` and `session events` do about failures.

import HoldfastClient
import TestConditions
import Testing

@testable import holdfast

@Suite("A follower of events", .realTime)
struct FollowerTests {
    private let start = ContinuousClock.now

    private static var lockedOut: HoldfastError {
        var error = HoldfastError(.deadlineExceeded, outcome: .notDone, message: "WRONGPASS")
        error.isLockedOut = true
        return error
    }

    private func reactions(
        _ outage: inout Outage,
        to error: HoldfastError,
        at seconds: [Int]
    ) -> [Outage.Reaction] {
        seconds.map { outage.reaction(to: error, at: start + .seconds($0)) }
    }

    @Test("reports an outage once a minute, however long it lasts")
    func outage() {
        var outage = Outage()
        let error = HoldfastError(.deadlineExceeded, outcome: .notDone, message: "cannot connect")
        let found = reactions(&outage, to: error, at: [0, 59, 60, 61, 86_400])
        #expect(found == [.reportAndRetry, .retry, .reportAndRetry, .retry, .reportAndRetry])
        let ends = [outage.end(), outage.end()]
        #expect(ends == [true, false])
    }

    @Test(
        "exits if a login or a certificate stays refused, at once if it never worked",
        arguments: [
            HoldfastError(.tlsFailed, outcome: .notDone, message: "unknown authority"),
            HoldfastError(.refused, outcome: .notDone, message: "no", refusal: .notPermitted),
            lockedOut,
        ]
    )
    func refusal(error: HoldfastError) {
        var outage = Outage()
        let first = reactions(&outage, to: error, at: [0])
        #expect(first == [.exit])
        _ = outage.end()
        let later = reactions(&outage, to: error, at: [100, 114, 115])
        #expect(later == [.reportAndRetry, .retry, .exit])
    }
}

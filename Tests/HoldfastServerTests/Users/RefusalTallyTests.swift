// Refused attempts: each is counted, but clients cannot decide how many events they cause.

import Logging
import NodeBasics
import StateMachine
import Testing

@testable import HoldfastServer

@Suite("Refused attempts")
struct RefusalTallyTests {
    @Test("are one event for each source, with the user that was logged in")
    func sources() {
        var tally = RefusalTally()
        #expect(tally.take(of: "n1").isEmpty)
        let address = Array("192.0.2.7".utf8)
        for _ in 0..<3 { tally.record(.loginRefused, from: address) }
        tally.record(.commandRefused, by: Array("app".utf8), from: address)
        tally.record(.idsGuessed, from: address, count: 10)
        let events = tally.take(of: "n1")
        #expect(events.map(\.kind) == [.idsGuessed, .loginRefused, .commandRefused])
        #expect(events.map(\.count) == [10, 3, 1])
        #expect(events.map(\.actor) == [[], [], Array("app".utf8)[...]])
        #expect(events.allSatisfy { $0.ip == address[...] && $0.subject == Array("n1".utf8)[...] })
        #expect(tally.take(of: "n1").isEmpty)
    }

    @Test("unknown ids from one address are an event if there are too many for old cookies")
    func guesses() {
        let reports = EventReports()
        let logger = Logger(label: "test") { _ in SwiftLogNoOpLogHandler() }
        let guesses = GuessWatch(warning: "guessing", reports: reports, logger: logger)
        let now = MonotonicClock.now()
        for number in 0..<Limits.guessesToReport + 2 {
            guesses.record(Array("192.0.2.7".utf8)[...], at: now)
            if number > 2 { guesses.record(Array("192.0.2.8".utf8)[...], at: now) }
        }
        let events = reports.take(of: "n1")
        #expect(events.map(\.kind) == [.idsGuessed])
        #expect(events.map(\.ip) == [Array("192.0.2.7".utf8)[...]])
        #expect(events.map(\.count) == [UInt64(Limits.guessesToReport) + 2])
    }

    @Test("that wait for a retry when the node stops are in its last reports")
    func unsentAtShutdown() async {
        let reports = EventReports()
        let address = Array("192.0.2.7".utf8)
        reports.record(.loginRefused, from: address)
        let events = reports.take(of: "n1")
        let reporter = Task { () async -> Bool in
            withUnsafeCurrentTask { $0?.cancel() }
            return await reports.deliver(events, retryingAfter: .seconds(1)) { _ in false }
        }
        let isSent = await reporter.value
        #expect(!isSent)
        reports.record(.commandRefused, from: address)
        let remaining = reports.takeRemaining(of: "n1")
        #expect(remaining.count == 2)
        #expect(remaining.first == events)
        #expect(reports.takeRemaining(of: "n1").isEmpty)
    }

    @Test("are few events, however many addresses they come from, and all are counted")
    func flood() {
        var tally = RefusalTally()
        let kinds: [SessionEvent.Kind] = [.loginRefused, .commandRefused, .idsGuessed]
        let count = 3 * Limits.guessSourcesMax
        for number in 0..<count {
            tally.record(kinds[number % 3], from: Array("address-\(number)".utf8))
        }
        for _ in 0..<100 { tally.record(.loginRefused, from: Array("address-0".utf8)) }
        let events = tally.take(of: "n1")
        #expect(events.count <= Limits.refusalSourcesReported + kinds.count)
        #expect(events.reduce(0) { $0 + Int($1.count) } == count + 100)
        #expect(events.contains { $0.ip == Array("address-0".utf8)[...] && $0.count == 101 })
    }
}

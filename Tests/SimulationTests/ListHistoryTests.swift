// Gives the checker of the simulation of requests a history that breaks each of its rules.

import Testing

@testable import Simulation

struct ListHistoryTests {
    private let first = ListHistory.Attempt.Outcome.appended(length: ListHistory.markBytes)
    private let second = ListHistory.Attempt.Outcome.appended(length: 2 * ListHistory.markBytes)

    /// Concurrent attempts of one client, each on its own connection.
    private func history(_ outcomes: [ListHistory.Attempt.Outcome], order: [Int]) -> ListHistory {
        var history = ListHistory()
        history.attempts = outcomes.enumerated().map {
            .init(list: 0, client: 0, connection: $0, sent: 1, answered: 9, outcome: $1)
        }
        history.values[0] = order.flatMap { ListHistory.mark(of: $0).utf8 }
        return history
    }

    @Test("A repeated, denied or lost write is found, and an invented value")
    func effects() {
        #expect(history([.unknown, first], order: [1, 0]).violation() == nil)
        #expect(history([.unknown], order: [0, 0]).violation() != nil)
        #expect(history([.notDone], order: [0]).violation() != nil)
        #expect(history([first], order: []).violation() != nil)
        #expect(history([.read([1])], order: []).violation() != nil)
    }

    @Test("A read or a message that overtakes a write is found")
    func order() {
        let valid = history([first, .read([])], order: [0])
        var (stale, pipelined, announced) = (valid, valid, valid)
        stale.attempts[1].sent = 10
        pipelined.attempts[1].connection = 0
        announced.attempts[0].lengthAtMessage = 0
        #expect(valid.violation() == nil)
        for broken in [stale, pipelined, announced] { #expect(broken.violation() != nil) }
    }

    @Test("A write that was given up may follow the logout only if the network has held it")
    func givenUp() {
        var late = history([.givenUp(at: 1), first, second], order: [1, 2, 0])
        #expect(late.violation() != nil)
        late.delayed = [ListHistory.mark(of: 0)]
        #expect(late.violation() == nil)
    }
}

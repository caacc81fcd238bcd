import RaftCore
import Testing

@testable import HoldfastServer

@Suite("Balancing of leaders")
struct LeaderBalanceTests {
    @Test("a failed transfer is repeated after a pause, or at once in a new term or at shutdown")
    func pause() {
        var balance = LeaderBalance()
        func begins(_ term: UInt64, at tick: Int) -> Bool {
            balance.begin(GroupID(1), in: Term(term), at: tick, electionTicks: 20)
        }
        #expect([0, 20, 80, 100].map { begins(1, at: $0) } == [true, false, false, true])
        #expect(begins(3, at: 120))
        balance.isDraining = true
        #expect(begins(3, at: 121))
    }
}

// Tests when the errors of a node's storage count as lasting.

import ClusterStatus
import RaftCore
import Testing

@testable import NodeStorage

@Suite("Storage faults")
struct StorageFaultsTests {
    @Test("a failed attempt counts while it is repeated")
    func attempts() {
        func second(_ number: UInt64) -> Instant { Instant(number * 1_000_000_000) }
        let faults = StorageFaults()
        for time in [1, 20] as [UInt64] {
            faults.record(.transfers, at: second(time))
            #expect(faults.present(at: second(time)).isEmpty)
        }
        faults.record(.transfers, at: second(25))
        #expect(faults.present(at: second(39)) == [.transfers])
        #expect(faults.present(at: second(40)).isEmpty)
    }

    @Test("only some faults spoil the copy")
    func copy() {
        let faults = StorageFaults()
        #expect(faults.set(.ballast, true) && faults.isCopy)
        #expect(faults.set(.snapshots, true) && !faults.set(.snapshots, true) && !faults.isCopy)
    }
}

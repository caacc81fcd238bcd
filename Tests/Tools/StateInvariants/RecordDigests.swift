// Checks the records against their digest. The simulator does that in release builds too.

import Keyspace
package import StateMachine

extension StateMachine {
    /// Recomputes the digest sum of all records, for comparison with the running sum.
    package func recomputedDigestSum() -> UInt64 {
        var sum: UInt64 = 0
        for id in usedRecords {
            let deadline = keyspace.records.deadline(id)
            sum &+= DigestFunction.contribution(keyspace.records.payload(id), deadline: deadline)
        }
        return sum
    }

    /// Whether every record still has the bytes that were written.
    package var areRecordsIntact: Bool { recomputedDigestSum() == keyspace.records.digestSum }

    var usedRecords: [RecordID] {
        (0..<keyspace.records.slots).map { RecordID($0) }.filter {
            !keyspace.records.payload($0).isEmpty
        }
    }
}

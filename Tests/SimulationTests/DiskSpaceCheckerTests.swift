import Checkers
import Keyspace
import RaftCore
import Replica
import StateMachine
import Testing

@testable import Simulation

@Suite("The checker of a leader whose disk is short of space")
struct DiskSpaceCheckerTests {
    private static let set = Command.call(Work.call([1], .set(RegisterSet(value: 2)), 0))
    private static let attest = Command.attest(Attestation(index: 1, votes: []))

    private func entry(_ index: UInt64, _ commands: [Command]) -> Entry {
        let payload = EntryPayload.encode(time: MachineTime(millisecondsSince1970: 1), commands)
        return Entry(term: Term(1), index: LogIndex(index), content: .command(payload[...]))
    }

    @Test("accepts only the entries that the free space allows")
    func verdicts() {
        let cases: [(commands: [Command], low: Bool, exhausted: Bool)] = [
            ([.time], true, false), ([Self.attest], true, true),
            ([Self.attest, .time], true, false),
            ([Self.set], false, false), ([.time, Self.set], false, false), ([], true, true),
        ]
        for (commands, mayLow, mayExhausted) in cases {
            let entries = [entry(7, [.time]), entry(8, commands)]
            #expect(DiskSpaceChecker.check(entries, with: .ample) == nil)
            #expect((DiskSpaceChecker.check(entries, with: .low) == nil) == mayLow)
            let alone = Array(entries.suffix(1))
            #expect((DiskSpaceChecker.check(alone, with: .exhausted) == nil) == mayExhausted)
        }
        let noop = Entry(term: Term(1), index: LogIndex(9), content: .noop)
        #expect(DiskSpaceChecker.check([noop], with: .exhausted) == nil)
        let nonsense = Entry(term: Term(1), index: LogIndex(9), content: .command([9, 9]))
        #expect(DiskSpaceChecker.check([nonsense], with: .low) != nil)
    }
}

// Tests rows that continue each other but cannot have been stored like that, which is damage. Also
// tests the start of a cleaned journal, which may refer to removed entries if later rows do not
// need them.

import RaftCore
import Testing

@testable import LogStore

@Suite("Recovery of the log")
struct RecoveryTests {
    private let group = GroupID(0)

    private func position(_ term: UInt64, _ index: UInt64) -> LogPosition {
        LogPosition(term: Term(term), index: LogIndex(index))
    }

    private func part(
        _ rebase: Rebase? = nil,
        _ entries: [Entry] = [],
        isRepairing: Bool = false
    ) -> RowPart {
        RowPart(
            group: group,
            hardState: HardState(term: Term(5), isRepairing: isRepairing),
            rebase: rebase,
            entries: entries
        )
    }

    /// Returns the group that results from the parts, with one row for each. `cleaned` means that
    /// the journal does not start with the directory's first row.
    private func recovered(
        cleaned: Bool = false,
        _ parts: [RowPart]
    ) throws(LogStoreError) -> RecoveredGroup {
        let start = ChainMark(sequence: cleaned ? 7 : 0, chain: ChainValue(high: 1, low: 2))
        var recovery = Recovery(groupCount: 1, start: start)
        for part in parts {
            let row = RowCodec.encode([part], after: recovery.last.chain, compressing: .lz4)
            _ = try recovery.replay(row, sequence: recovery.last.sequence + 1)
        }
        return try recovery.finish()[0]
    }

    private func damage(cleaned: Bool = false, _ parts: [RowPart]) -> Damage? {
        do {
            _ = try recovered(cleaned: cleaned, parts)
            return nil
        } catch {
            guard case .damage(let damage) = error else { return nil }
            return damage
        }
    }

    @Test("a gap is damage at once if the journal starts with the directory's first row")
    func gaps() {
        #expect(
            damage([part(nil, [noop(1, 2)])])
                == .gap(sequence: 1, group, LogIndex(2))
        )
        #expect(
            damage([part(nil, [noop(1, 1)]), part(nil, [noop(1, 3)])])
                == .gap(sequence: 2, group, LogIndex(3))
        )
        #expect(
            damage([part(.reset(position(2, 9)), []), part(nil, [noop(2, 11)])])
                == .gap(sequence: 2, group, LogIndex(11))
        )
        #expect(
            damage([part(.reset(position(2, 9)), []), part(nil, [noop(2, 9)])])
                == .gap(sequence: 2, group, LogIndex(9))
        )
    }

    @Test("a base that is not in the log is damage, and so is one that goes back")
    func bases() throws {
        let log = part(nil, [noop(1, 1), noop(1, 2), noop(2, 3)])
        let wrong = [position(1, 3), position(2, 2), position(2, 4), position(1, 0)]
        var noticed = 0
        for position in wrong {
            let expected = Damage.base(sequence: 2, group, position.index)
            #expect(damage([log, part(.trimmed(position))]) == expected)
            noticed += 1
        }
        #expect(noticed == 4)
        let trimmed = part(.trimmed(position(1, 2)))
        #expect(try recovered([log, trimmed]).entries == [noop(2, 3)])
        #expect(try recovered([log, trimmed, trimmed]).base == position(1, 2))
        for rebase in [Rebase.trimmed(position(1, 1)), .reset(position(1, 1))] {
            #expect(
                damage([log, trimmed, part(rebase)]) == .base(sequence: 3, group, LogIndex(1))
            )
        }
    }

    @Test("only the log of a repairing group can go back, and only to an empty log")
    func lost() throws {
        let log = part(.reset(position(1, 8)), [noop(1, 9), noop(2, 10)])
        let lost = part(.reset(.origin), isRepairing: true)
        let found = try recovered([log, lost])
        #expect(found.base == .origin)
        #expect(found.entries.isEmpty)
        #expect(found.hardState == HardState(term: Term(5), isRepairing: true))
        // It receives the log from its start, or a snapshot.
        #expect(try recovered([log, lost, part(nil, [noop(1, 1)])]).entries == [noop(1, 1)])
        #expect(try recovered([log, lost, log]).entries == log.entries)
        #expect(
            damage([log, lost, part(nil, [noop(2, 11)])]) == .gap(sequence: 3, group, LogIndex(11))
        )
        #expect(damage([log, part(.reset(.origin))]) == .base(sequence: 2, group, .zero))
        let halfway = part(.reset(position(1, 4)), isRepairing: true)
        #expect(damage([log, halfway]) == .base(sequence: 2, group, LogIndex(4)))
    }

    @Test("decreasing terms, or terms above that of the hard state, are damage")
    func terms() {
        #expect(damage([part(nil, [noop(2, 1), noop(1, 2)])]) == .terms(group))
        #expect(damage([part(.reset(position(3, 9)), [noop(2, 10)])]) == .terms(group))
        #expect(damage([part(nil, [noop(6, 1)])]) == .terms(group))
        #expect(Damage.terms(group).description.contains("exceed its current term"))
        #expect(damage([part(nil, [noop(5, 1)])]) == nil)
    }

    @Test("the start of a cleaned journal may lack entries that later rows do not need")
    func holes() throws {
        let stale = part(nil, [noop(1, 40), noop(1, 41)])
        // Relocated later.
        let whole = part(.reset(position(1, 38)), [noop(1, 39), noop(1, 40)])
        #expect(try recovered(cleaned: true, [stale, whole]).entries == whole.entries)
        // Trimmed after the gap.
        let trimmed = try recovered(cleaned: true, [stale, part(.trimmed(position(1, 40)))])
        #expect(trimmed.base == position(1, 40))
        #expect(trimmed.entries == [noop(1, 41)])
        // Trimmed within the gap, and replaced from there.
        let replaced = try recovered(
            cleaned: true,
            [stale, part(.trimmed(position(1, 30))), part(nil, [noop(2, 31)])]
        )
        #expect(replaced.entries == [noop(2, 31)])
        // A base without entries.
        let empty = try recovered(cleaned: true, [part(.trimmed(position(3, 50)))])
        #expect(empty.base == position(3, 50))
        #expect(empty.entries.isEmpty)
        #expect(try recovered(cleaned: true, [part()]).base == .origin)
    }

    @Test("a gap that remains at the end is damage")
    func openHoles() {
        let stale = part(nil, [noop(1, 40), noop(1, 41)])
        let gap = Damage.gap(sequence: 8, group, LogIndex(40))
        #expect(damage(cleaned: true, [stale]) == gap)
        #expect(
            damage(cleaned: true, [stale, part(.trimmed(position(1, 30)))])
                == .gap(sequence: 9, group, LogIndex(40))
        )
        // A complete log cannot have a gap later.
        let whole = part(.reset(position(1, 38)), [])
        #expect(
            damage(cleaned: true, [whole, stale]) == .gap(sequence: 9, group, LogIndex(40))
        )
        let settled = [stale, part(.trimmed(position(1, 39)))]
        #expect(
            damage(cleaned: true, settled + [part(.trimmed(position(1, 41))), stale])
                == .gap(sequence: 11, group, LogIndex(40))
        )
        #expect(
            damage(cleaned: true, [stale, part(nil, [noop(1, 43)])])
                == .gap(sequence: 9, group, LogIndex(43))
        )
        #expect(
            damage(cleaned: true, [stale, part(.trimmed(position(1, 42)))])
                == .base(sequence: 9, group, LogIndex(42))
        )
    }
}

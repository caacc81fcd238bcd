// Tests snapshots that replace an unusable one, and snapshots that are not created because they
// would contain no members.

import RaftCore
import StateMachine
import TestKit
import Testing

@testable import Replica

@Suite
struct RenewedSnapshotTests {
    /// A leader does not read its own snapshots: damage is only detected when a follower needs one.
    @Test("in an idle group, a lost snapshot is created again")
    func quiet() {
        var group = SnapshotTests.group()
        let leader = group.elect()
        let away = group.followers(of: leader)[0]
        group.isolate(away)
        while group.counts.cuts < 2 { group.write(store("a"), at: leader) }
        while group[leader].applied != group[leader].raft.snapshot.position.index {
            group.write(store("b"), at: leader)
        }
        // All nodes have applied it, and created their own snapshots.
        group.tickAll(count: 5, standing: true)
        let cuts = group.counts.cuts
        group.members[group.index(of: leader)].snapshot = []
        group.heal()
        group.tickAll(count: 30)
        #expect(group.counts.cuts == cuts + 1)
        #expect(group.counts.installs == 1)
        #expect(group[away].applied == group[leader].applied)
        expectEqualMachines(&group)
    }

    @Test("a joining node creates no snapshot before the entry that adds it")
    func joiner() {
        var tuning = Tuning(parkingTicks: 30, pendingTicks: 60)
        tuning.snapshotEntries = 10
        var group = Group(tuning: tuning) { configuration in
            configuration.limits.trailingEntries = 1_000
            configuration.limits.appendEntriesMax = 1
        }
        let leader = group.elect()
        while group[leader].applied < LogIndex(25) { group.write(store("a"), at: leader) }
        let new = group.addOutsider()
        group.change(.add(new, contact: [], promotion: .onRequest), at: leader)
        group.tickAll(count: 20)
        #expect(group[new].applied == group[leader].applied)
        #expect(!group[new].raft.snapshot.membership.members.isEmpty)
        // `Group` fails if a snapshot contains no members.
        expectEqualMachines(&group)
    }
}

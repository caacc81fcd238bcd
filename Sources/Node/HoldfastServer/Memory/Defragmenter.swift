// Moves a reactor's records out of sparse pages. The allocator keeps each size in slabs of its own,
// and returns a slab only when it is empty. So when sessions grow, a few old ones would keep all
// slabs of their size. A copy goes to the oldest slab with room, and the others drain.

import CAllocator
import Keyspace
import NodeBasics
import NodeCore
import RaftCore
import Replica
import StateMachine

struct Defragmenter {
    private var group = 0
    private var position = 0
    private var pass = (ticks: 0, movedBytes: 0)
    private var pausedTicks = 0

    /// A twenty-fifth of the default tick.
    private static let timePerTick: UInt64 = 2_000_000
    private static let recordsPerStep = 64
    /// After a pass that moves less, the unused memory is not between records.
    private static let usefulBytes = 1024 * 1024

    /// Continues the pass.
    mutating func tick(_ groups: [LocalGroup?], bytesMax: Int) {
        guard pausedTicks == 0 else { return pausedTicks -= 1 }
        allocator_use_cache(false)
        defer { allocator_use_cache(true) }
        let end = MonotonicClock.now().advanced(by: Self.timePerTick)
        var moved = 0
        while group < groups.count, moved < bytesMax, MonotonicClock.now() < end {
            guard let local = groups[group],
                position < local.replica.inspect({ $0.machine.keyspace.records.slots })
            else {
                group += 1
                position = 0
                continue
            }
            moved += local.replica.relocate(position..<position + Self.recordsPerStep) {
                allocator_is_sparse($0.baseAddress)
            }
            position += Self.recordsPerStep
        }
        pass.ticks += 1
        pass.movedBytes += moved
        guard group == groups.count else { return }
        let pause = pass.movedBytes < Self.usefulBytes ? 4 * pass.ticks : 0
        self = Defragmenter()
        pausedTicks = pause
    }
}

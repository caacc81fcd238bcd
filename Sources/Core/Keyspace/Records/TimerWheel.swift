// A hierarchical timing wheel (Varghese and Lauck, 1987). Each record has one timer, whose id is
// the record's number.
//
// There are eleven levels of 64 slots; a slot of level L spans 64^L ms. Read a time as digits of
// six bits, one for each level, and compare a deadline with `current`, the wheel's position:
//
//     level  the highest digit in which they differ
//     slot   the value of that digit in the deadline
//
// When `current` reaches a slot of a higher level, that slot's timers move down (cascade).
//
// Each slot is a doubly linked list, with nodes of 16 bytes in one array. The first node's
// `previous` names its slot, so scheduling and cancelling take constant time. One word per level
// marks the occupied slots, so skipping years without timers costs eleven tests.
//
// Work is bounded: each removal and each move down takes a step from the budget of `due`. If the
// budget is spent, `current` stays, and the next call continues there. Everything here is part of
// the replicated state, including list order.

package struct TimerWheel: Sendable {
    package struct Node: Sendable {
        /// Milliseconds since 1970, or `unscheduled`.
        package var deadline: UInt64
        /// The next timer of the slot, or `none`.
        package var next: UInt32
        /// The previous timer, or `slotMark + slot` for the first of a slot.
        package var previous: UInt32
    }

    package static let levels = 11
    package static let slotsPerLevel = 64
    package static let slotCount = levels * slotsPerLevel
    package static let none = UInt32.max
    /// Link values at or above this mark denote wheel slots. Record numbers are lower
    /// (`KeyspaceLimits.recordSlots`).
    package static let slotMark: UInt32 = 0xffff_0000
    package static let unscheduled = UInt64.max

    package var nodes = PagedArray<Node>()
    /// The first timer of each slot, or `none`; slot = level * 64 + index.
    package var heads = [UInt32](repeating: TimerWheel.none, count: TimerWheel.slotCount)
    /// Bit i of word L: slot i of level L has a timer.
    package var occupied = [UInt64](repeating: 0, count: TimerWheel.levels)
    /// The first millisecond that is not fully processed. A timer with an earlier deadline is
    /// placed as if it were due at this time.
    package var current: MachineTime
    /// The level whose slot at `current` is being moved down, or 0. No timer is due until that is
    /// done.
    package var pendingLevel = 0
    /// The number of scheduled timers.
    package internal(set) var count = 0

    package init(startingAt start: MachineTime = .zero) { current = start }

    /// Adds an unscheduled timer for the next record number. Here and in `slots` and `restoreSlot`,
    /// a slot is one of the record table, not of the wheel.
    package mutating func addSlot() {
        precondition(nodes.count < KeyspaceLimits.recordSlots)
        nodes.append(Node(deadline: Self.unscheduled, next: Self.none, previous: Self.none))
    }

    /// The number of timers, scheduled or not. Valid timer ids are `0..<slots`.
    package var slots: Int { nodes.count }

    /// Returns the deadline of `timer`; `nil` if it is not scheduled.
    @inline(__always)
    package func deadline(of timer: UInt32) -> MachineTime? {
        let raw = nodes[Int(timer)].deadline
        return raw == Self.unscheduled ? nil : MachineTime(millisecondsSince1970: raw)
    }

    /// Schedules or reschedules `timer`. If its deadline has passed, it is due at once.
    package mutating func schedule(_ timer: UInt32, at deadline: MachineTime) {
        if nodes[Int(timer)].deadline == Self.unscheduled {
            count += 1
        } else {
            unlink(timer)
        }
        nodes[Int(timer)].deadline = deadline.millisecondsSince1970
        link(timer, intoSlot: slot(for: deadline))
    }

    /// Cancels `timer`; does nothing if it is not scheduled.
    package mutating func cancel(_ timer: UInt32) {
        guard nodes[Int(timer)].deadline != Self.unscheduled else { return }
        unlink(timer)
        nodes[Int(timer)].deadline = Self.unscheduled
        count -= 1
    }

    /// Returns the slot for a deadline: on the level of the highest six-bit digit that differs from
    /// `current`, at that digit's value.
    func slot(for deadline: MachineTime) -> Int {
        let start = current.millisecondsSince1970
        let target = max(deadline.millisecondsSince1970, start)
        let difference = target ^ start
        // `| 1` puts equal times on level 0.
        let level = (UInt64.bitWidth - 1 - (difference | 1).leadingZeroBitCount) / 6
        return level * Self.slotsPerLevel + Self.group(level, of: target)
    }

    /// Returns the six-bit digit of `time` that belongs to `level`.
    @inline(__always)
    static func group(_ level: Int, of time: UInt64) -> Int {
        Int(truncatingIfNeeded: (time >> UInt64(level * 6)) & 63)
    }

    private mutating func link(_ timer: UInt32, intoSlot slot: Int) {
        let head = heads[slot]
        nodes[Int(timer)].next = head
        nodes[Int(timer)].previous = Self.slotMark + UInt32(slot)
        if head != Self.none { nodes[Int(head)].previous = timer }
        heads[slot] = timer
        occupied[slot / Self.slotsPerLevel] |= 1 << UInt64(slot % Self.slotsPerLevel)
    }

    private mutating func unlink(_ timer: UInt32) {
        let node = nodes[Int(timer)]
        if node.next != Self.none { nodes[Int(node.next)].previous = node.previous }
        guard node.previous >= Self.slotMark else {
            nodes[Int(node.previous)].next = node.next
            return
        }
        let slot = Int(node.previous - Self.slotMark)
        heads[slot] = node.next
        guard node.next == Self.none else { return }
        occupied[slot / Self.slotsPerLevel] &= ~(1 << UInt64(slot % Self.slotsPerLevel))
    }

    /// Moves timers of the pending slot to lower levels, one for each step of the budget.
    private mutating func cascade(budget: inout Int) {
        let index = Self.group(pendingLevel, of: current.millisecondsSince1970)
        let source = pendingLevel * Self.slotsPerLevel + index
        while budget > 0, heads[source] != Self.none {
            let timer = heads[source]
            unlink(timer)
            let deadline = MachineTime(millisecondsSince1970: nodes[Int(timer)].deadline)
            link(timer, intoSlot: slot(for: deadline))
            budget -= 1
        }
        if heads[source] == Self.none { pendingLevel = 0 }
    }
}

extension TimerWheel {
    /// Returns a timer whose deadline is at or before `now`, or `nil` if there is none or the
    /// budget is spent. The caller must cancel or reschedule the timer before the next call. `now`
    /// must not decrease.
    package mutating func due(at now: MachineTime, budget: inout Int) -> UInt32? {
        guard now >= current else { return nil }
        while budget > 0 {
            guard pendingLevel == 0 else {
                cascade(budget: &budget)
                continue
            }
            let head = heads[Self.group(0, of: current.millisecondsSince1970)]
            if head != Self.none {
                budget -= 1
                return head
            }
            guard let next = nextOccupied(), next.start <= now else {
                // No occupied slot begins by `now`, so every timer is still in the right slot.
                current = now
                return nil
            }
            current = next.start
            pendingLevel = next.level
        }
        return nil
    }

    /// When `due` next has work: a lower bound on all deadlines from `current` on; `nil` if no
    /// timer is scheduled. Exact if the earliest timer is on level 0. Otherwise it is the start of
    /// that timer's slot, and the bound tightens once the wheel reaches the slot.
    package var earliestDeadline: MachineTime? {
        guard count > 0 else { return nil }
        let isDueNow = heads[Self.group(0, of: current.millisecondsSince1970)] != Self.none
        guard pendingLevel == 0, !isDueNow else { return current }
        return nextOccupied()?.start
    }

    /// Returns the first occupied slot after `current`. All slots of a lower level come before
    /// those of a higher one.
    private func nextOccupied() -> (level: Int, start: MachineTime)? {
        let now = current.millisecondsSince1970
        for level in 0..<Self.levels {
            // Shifting by 64 gives zero: there is no slot after the last one.
            let later = UInt64.max << UInt64(Self.group(level, of: now) + 1)
            let candidates = occupied[level] & later
            guard candidates != 0 else { continue }
            let shift = UInt64(level * 6)
            // Shifting by 66 gives zero: there are no bits above the top level.
            let prefix = (now >> (shift + 6)) << (shift + 6)
            let start = prefix | UInt64(candidates.trailingZeroBitCount) << shift
            return (level, MachineTime(millisecondsSince1970: start))
        }
        return nil
    }
}

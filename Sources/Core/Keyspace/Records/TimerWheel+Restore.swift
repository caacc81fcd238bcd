// Restores a timer wheel from a snapshot, which stores the list of each slot in order. The bytes
// are untrusted: each timer must exist, be scheduled, be linked once, and be in a slot that fits
// its deadline.

package import Bytes

extension TimerWheel {
    /// Returns the first timer of a slot, or `nil`; slots are numbered 0..<704.
    package func first(inSlot slot: Int) -> UInt32? {
        heads[slot] == Self.none ? nil : heads[slot]
    }

    package func timer(after timer: UInt32) -> UInt32? {
        let next = nodes[Int(timer)].next
        return next == Self.none ? nil : next
    }

    /// Adds a record number and its deadline. Its position in a list is restored later.
    package mutating func restoreSlot(deadline: MachineTime?) {
        addSlot()
        guard let deadline else { return }
        nodes[nodes.count - 1].deadline = deadline.millisecondsSince1970
    }

    /// Appends `timer` to a slot's list; `tail` is that list's last timer so far.
    package mutating func restore(
        _ timer: UInt32,
        inSlot slot: Int,
        after tail: UInt32?
    ) throws(DecodeError) {
        guard timer < nodes.count else { throw .invalid("a timer without a record") }
        let node = nodes[Int(timer)]
        guard node.previous == Self.none else { throw .invalid("a timer in two lists") }
        guard let deadline = deadline(of: timer), belongs(deadline, inSlot: slot) else {
            throw .invalid("a timer in the wrong slot")
        }
        if let tail {
            nodes[Int(tail)].next = timer
            nodes[Int(timer)].previous = tail
        } else {
            heads[slot] = timer
            nodes[Int(timer)].previous = Self.slotMark + UInt32(slot)
            occupied[slot / Self.slotsPerLevel] |= 1 << UInt64(slot % Self.slotsPerLevel)
        }
        count += 1
    }

    /// Whether `slot` is the slot for a deadline, or the slot from which it has yet to be moved
    /// down.
    package func belongs(_ deadline: MachineTime, inSlot slot: Int) -> Bool {
        let expectedSlot = self.slot(for: deadline)
        guard expectedSlot != slot else { return true }
        guard pendingLevel > 0, expectedSlot / Self.slotsPerLevel < pendingLevel else {
            return false
        }
        let index = Self.group(pendingLevel, of: current.millisecondsSince1970)
        return slot == pendingLevel * Self.slotsPerLevel + index
    }
}

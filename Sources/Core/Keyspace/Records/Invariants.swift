// Checks the inner structure of the index and the timer wheel, for tests and the simulator.

extension HashIndex {
    /// Returns a description of each violation; empty if all invariants hold.
    package func checkInvariants() -> [String] {
        var violations: [String] = []
        var sum = 0
        for number in 0..<bucketCount {
            for entry in bucket(number) {
                sum += 1
                if bucketNumber(of: entry.hash) != number { violations.append("a wrong bucket") }
            }
        }
        if sum != count { violations.append("the index is miscounted") }
        return violations
    }
}

extension TimerWheel {
    /// Returns a description of each violation; empty if all invariants hold.
    package func checkInvariants() -> [String] {
        var violations: [String] = []
        var linked = 0
        for slot in 0..<Self.slotCount {
            let bit = occupied[slot / Self.slotsPerLevel] >> UInt64(slot % Self.slotsPerLevel) & 1
            if (bit == 1) != (heads[slot] != Self.none) {
                violations.append("slot \(slot): bitmap")
            }
            var previous = Self.slotMark + UInt32(slot)
            var timer = first(inSlot: slot)
            while let timerID = timer, linked <= slots {
                linked += 1
                let node = nodes[Int(timerID)]
                if node.previous != previous { violations.append("timer \(timerID): back link") }
                if let deadline = deadline(of: timerID), !belongs(deadline, inSlot: slot) {
                    violations.append("timer \(timerID) in slot \(slot)")
                }
                previous = timerID
                timer = self.timer(after: timerID)
            }
        }
        let scheduled = (0..<slots).count { deadline(of: UInt32($0)) != nil }
        if linked != count { violations.append("\(linked) timers linked, \(count) counted") }
        if scheduled != count { violations.append("\(scheduled) deadlines, \(count) counted") }
        return violations
    }
}

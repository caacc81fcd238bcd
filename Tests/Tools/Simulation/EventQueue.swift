// The queue of future events, ordered by time and, at equal times, by the order of scheduling. A
// binary heap of small keys, with the payloads stored separately.

/// The events of the simulation, ordered by time.
struct EventQueue<Payload> {
    private struct Key {
        var time: UInt64
        var sequence: UInt64
        var slot: Int

        func isBefore(_ other: Key) -> Bool {
            time == other.time ? sequence < other.sequence : time < other.time
        }
    }

    private var heap: [Key] = []
    private var payloads: [Payload?] = []
    private var freeSlots: [Int] = []
    private var sequence: UInt64 = 0

    var count: Int { heap.count }

    mutating func schedule(_ payload: Payload, at time: UInt64) {
        let slot: Int
        if let reused = freeSlots.popLast() {
            slot = reused
            payloads[slot] = payload
        } else {
            slot = payloads.count
            payloads.append(payload)
        }
        sequence += 1
        heap.append(Key(time: time, sequence: sequence, slot: slot))
        siftUp(heap.count - 1)
    }

    /// Removes and returns the next event.
    mutating func next() -> (time: UInt64, payload: Payload)? {
        guard let first = heap.first, let last = heap.popLast() else { return nil }
        if !heap.isEmpty {
            heap[0] = last
            siftDown()
        }
        guard let payload = payloads[first.slot] else {
            preconditionFailure("a key without a payload")
        }
        payloads[first.slot] = nil
        freeSlots.append(first.slot)
        return (first.time, payload)
    }

    private mutating func siftUp(_ start: Int) {
        var index = start
        let key = heap[index]
        while index > 0 {
            let parent = (index - 1) / 2
            guard key.isBefore(heap[parent]) else { break }
            heap[index] = heap[parent]
            index = parent
        }
        heap[index] = key
    }

    private mutating func siftDown() {
        var index = 0
        let key = heap[0]
        while true {
            var child = 2 * index + 1
            guard child < heap.count else { break }
            if child + 1 < heap.count, heap[child + 1].isBefore(heap[child]) { child += 1 }
            guard heap[child].isBefore(key) else { break }
            heap[index] = heap[child]
            index = child
        }
        heap[index] = key
    }
}

// Checks what clients have done to lists: keys to which each write appends a mark of its own. The
// final value shows which writes took effect and in which order, so no search is needed.

struct ListHistory {
    /// Spread, they are in different groups.
    static let keys = ["{a}", "{b}"]
    static let markBytes = 7

    /// One attempt to read a list, or to append to it.
    struct Attempt {
        enum Outcome: Equatable {
            case unknown, notDone
            /// The client has timed out and closed its connection.
            case givenUp(at: UInt64)
            case appended(length: Int)
            case read(ArraySlice<UInt8>)
        }

        var list: Int
        var client: Int
        var connection: Int
        var sent: UInt64
        /// When a reply showed that it had taken effect.
        var answered = UInt64.max
        var outcome = Outcome.unknown
        /// The length of the list when the message after this write reached subscribers.
        var lengthAtMessage = Int.max
    }

    /// In the order in which they were sent.
    var attempts: [Attempt] = []
    /// The lists, as far as any node has applied them.
    var values = keys.map { _ in [UInt8]() }
    /// The requests that the network has held. A node cannot know that such a request is late.
    var delayed: [String] = []
    /// The times at which a close reaches a node during a pause that is too short to be noticed.
    var shortPauses: [ClosedRange<UInt64>] = []

    static func mark(of attempt: Int) -> String { "<\(10_000 + attempt)>" }

    private static func attempt(of mark: ArraySlice<UInt8>) -> Int {
        mark.dropFirst().dropLast().reduce(0) { 10 * $0 + Int($1 & 15) } - 10_000
    }

    mutating func published(_ mark: ArraySlice<UInt8>) {
        let number = Self.attempt(of: mark)
        attempts[number].lengthAtMessage = values[attempts[number].list].count
    }

    /// Returns the first rule that the history breaks.
    func violation() -> String? {
        // A write's rank is the length of the list after it. A read ranks just above what it saw.
        var ranks = [Int?](repeating: nil, count: attempts.count)
        for value in values {
            for end in stride(from: Self.markBytes, through: value.count, by: Self.markBytes) {
                let number = Self.attempt(of: value[end - Self.markBytes..<end])
                guard ranks[number] == nil else {
                    return "\(Self.mark(of: number)) took effect twice"
                }
                ranks[number] = end
            }
        }
        for (number, attempt) in attempts.enumerated() {
            let name = Self.mark(of: number)
            switch attempt.outcome {
            case .unknown, .givenUp: break
            case .notDone:
                if ranks[number] != nil { return "\(name) took effect, but its reply denies that" }
            case .appended(let length):
                if ranks[number] != length { return "\(name) is not where its reply says" }
                if length > attempt.lengthAtMessage { return "a message overtook \(name)" }
            case .read(let value):
                if !values[attempt.list].starts(with: value) { return "\(name) read a wrong value" }
                ranks[number] = value.count + 1
            }
        }
        return attempts.indices.lazy.compactMap { overtaking(of: $0, ranks) }.first
    }

    /// Describes an attempt that took effect before this one, although it had to follow it.
    private func overtaking(of number: Int, _ ranks: [Int?]) -> String? {
        guard let rank = ranks[number] else { return nil }
        let first = attempts[number]
        var repeats = 0
        for other in number + 1..<attempts.count where attempts[other].list == first.list {
            guard let otherRank = ranks[other], otherRank < rank else { continue }
            let later = attempts[other]
            let text = "\(Self.mark(of: other)) overtook \(Self.mark(of: number))"
            if first.answered < later.sent { return "\(text), which was answered before" }
            guard later.client == first.client else { continue }
            let isWrite = otherRank.isMultiple(of: Self.markBytes)
            if later.connection == first.connection {
                // Reads run side by side, and a write with an unknown outcome may follow a read.
                if isWrite || first.outcome == .appended(length: rank) {
                    return "\(text) on its connection"
                }
            } else if case .givenUp(let time) = first.outcome, isWrite, later.answered < .max {
                // The repeat may race with the close. The logout follows the reply to the repeat.
                repeats += 1
                let mark = Self.mark(of: number)
                if repeats > 1, !shortPauses.contains(where: { $0.contains(time) }),
                    !delayed.contains(where: { $0.utf8.contains(mark.utf8) })
                {
                    return "\(text), which its client had given up"
                }
            }
        }
        return nil
    }
}

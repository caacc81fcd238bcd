// Checks linearizability: is there an order of the operations, each taking effect between its call
// and its reply, in which a single copy of the object would have given the same replies?
//
// Uses the search of Wing and Gong (1993) with the memoization of Lowe (2017). Calls and replies
// form a list, ordered by time. An operation whose call precedes every remaining reply can be
// linearized next: it is removed from the list, and the search continues until no reply is left.
// Each combination of completed operations and state is tried only once. An open operation, one
// with an unknown outcome, can take effect at any time after its call, or never. Open operations
// have a separate list and are tried last, because few are needed to explain the replies.
//
// The checker must never report `broken` for a history that some order explains, however long the
// search.

/// An object, defined by its sequential behavior.
package protocol SequentialModel {
    associatedtype State: Hashable
    associatedtype Call: Sendable
    associatedtype Reply: Sendable

    var initial: State { get }

    /// Returns every state that can result from applying `operation` to `state` with the recorded
    /// reply (or any reply, if none was recorded). The operation takes effect within `interval`,
    /// which spans from its call to the next remaining reply. Returns an empty array if the reply
    /// is impossible, and `nil` if there are too many states.
    func states(
        after operation: Operation<Call, Reply>,
        within interval: Window,
        in state: State
    ) -> [State]?
}

package enum Limits {
    /// Maximum search steps for one object. Reaching the limit takes a few seconds.
    package static let searchStepsMax = 400_000
    /// Maximum sessions per subject whose expiry is uncertain. All combinations are tried.
    package static let uncertainSessionsMax = 12
}

extension SequentialModel {
    /// Checks the history of one object. The order of `history` does not matter.
    package func check(
        _ history: [Operation<Call, Reply>],
        stepsMax: Int = Limits.searchStepsMax
    ) -> Verdict {
        var search = Search(model: self, history: history)
        return search.run(stepsMax: stepsMax)
    }
}

private struct Search<Model: SequentialModel> {
    private struct Event {
        var operation: Int
        var isReply: Bool
        var next: Int
        var previous: Int
    }

    /// A linearized operation, with the resulting states that are left to try when backtracking.
    private struct Step {
        var operation: Int
        var previousState: Model.State
        var alternatives: ArraySlice<Model.State>
    }

    private struct VisitedKey: Hashable {
        var linearized: [UInt64]
        var state: Model.State
    }

    private let model: Model
    private let history: [Operation<Model.Call, Model.Reply>]
    /// Two circular linked lists. Index 0 is the sentinel of the completed operations, and
    /// `openHead` is the sentinel of the open operations.
    private var events: [Event] = []
    private let openHead = 1
    /// For each operation, the indexes of its call and its reply in `events`; 0 for no reply.
    private var callEvent: [Int]
    private var replyEvent: [Int]
    private var repliesLeft = 0
    private var steps: [Step] = []
    /// A bit set of the operations that are linearized so far.
    private var linearized: [UInt64]
    private var visited: Set<VisitedKey> = []
    /// Whether the model returned too many states.
    private var hasTooManyStates = false
    /// The length of the longest valid order so far, and the operation whose reply blocked it. Used
    /// only in the report.
    private var longestOrderLength = 0
    private var blockedOperation = 0

    init(model: Model, history: [Operation<Model.Call, Model.Reply>]) {
        self.model = model
        self.history = history.enumerated()
            .sorted { ($0.element.callTime, $0.offset) < ($1.element.callTime, $1.offset) }
            .map(\.element)
        callEvent = Array(repeating: 0, count: history.count)
        replyEvent = Array(repeating: 0, count: history.count)
        linearized = Array(repeating: 0, count: (history.count + 63) / 64)
        link()
    }

    /// Puts the events into their lists. At equal times calls come first, so that the operations
    /// overlap.
    private mutating func link() {
        var order: [(time: UInt64, rank: Int, operation: Int)] = []
        for (number, operation) in history.enumerated() {
            guard let returned = operation.returned else { continue }
            order.append((operation.callTime, 0, number))
            order.append((returned, 1, number))
            repliesLeft += 1
        }
        order.sort { ($0.time, $0.rank, $0.operation) < ($1.time, $1.rank, $1.operation) }
        for head in [0, openHead] {
            events.append(Event(operation: -1, isReply: false, next: head, previous: head))
        }
        for event in order {
            append(event.operation, isReply: event.rank == 1, to: 0)
        }
        for number in history.indices where history[number].returned == nil {
            append(number, isReply: false, to: openHead)
        }
    }

    private mutating func append(_ operation: Int, isReply: Bool, to head: Int) {
        let index = events.count
        let last = events[head].previous
        events.append(Event(operation: operation, isReply: isReply, next: head, previous: last))
        events[last].next = index
        events[head].previous = index
        if isReply { replyEvent[operation] = index } else { callEvent[operation] = index }
    }

    mutating func run(stepsMax: Int) -> Verdict {
        var state = model.initial
        var index = events[0].next
        var stepCount = 0
        while repliesLeft > 0 {
            stepCount += 1
            if stepCount > stepsMax || hasTooManyStates { return .undecided }
            let event = events[index]
            if event.isReply {
                // No later call can be linearized before this reply. Try the open operations.
                if steps.count >= longestOrderLength {
                    longestOrderLength = steps.count
                    blockedOperation = event.operation
                }
                index = events[openHead].next
                continue
            }
            // Open operations are ordered by call time. If this one was called after the next
            // reply, so were the remaining ones, and the search must backtrack.
            if index != openHead, history[event.operation].callTime <= nextReply() {
                index = advance(event.operation, &state) ? events[0].next : event.next
                continue
            }
            guard let next = backtrack(&state) else {
                return hasTooManyStates ? .undecided : .broken(report())
            }
            index = next
        }
        return .valid
    }

    /// Linearizes `operation` next. Returns `false` if that leads to no untried state.
    private mutating func advance(_ operation: Int, _ state: inout Model.State) -> Bool {
        // The operation's time stamp can be as old as its call, however late it takes effect.
        let interval = Window(from: history[operation].callTime, to: nextReply())
        let states = model.states(after: history[operation], within: interval, in: state)
        guard let candidates = states else {
            hasTooManyStates = true
            return false
        }
        mark(operation, isLinearized: true)
        let isOpen = history[operation].returned == nil
        for (index, candidate) in candidates.enumerated() {
            // An open operation without an effect can be left out.
            if isOpen, candidate == state { continue }
            guard visited.insert(VisitedKey(linearized: linearized, state: candidate)).inserted
            else { continue }
            steps.append(
                Step(
                    operation: operation,
                    previousState: state,
                    alternatives: candidates[(index + 1)...]
                )
            )
            state = candidate
            lift(operation)
            return true
        }
        mark(operation, isLinearized: false)
        return false
    }

    /// Undoes the last step, or tries another of its states. Returns the next event to try, or
    /// `nil` if none is left.
    private mutating func backtrack(_ state: inout Model.State) -> Int? {
        while var step = steps.popLast() {
            while let alternative = step.alternatives.popFirst() {
                guard
                    visited.insert(VisitedKey(linearized: linearized, state: alternative)).inserted
                else { continue }
                steps.append(step)
                state = alternative
                return events[0].next
            }
            state = step.previousState
            mark(step.operation, isLinearized: false)
            unlift(step.operation)
            return events[callEvent[step.operation]].next
        }
        return nil
    }

    /// Returns the time of the first remaining reply, by which the next operation must take effect.
    private func nextReply() -> UInt64 {
        var index = events[0].next
        while index != 0, !events[index].isReply { index = events[index].next }
        return index == 0 ? .max : history[events[index].operation].latestEffectTime
    }

    private mutating func mark(_ operation: Int, isLinearized: Bool) {
        let bit = UInt64(1) << UInt64(operation % 64)
        if isLinearized {
            linearized[operation / 64] |= bit
        } else {
            linearized[operation / 64] &= ~bit
        }
    }

    /// Removes the call and the reply of an operation from the list.
    private mutating func lift(_ operation: Int) {
        remove(callEvent[operation])
        guard replyEvent[operation] != 0 else { return }
        remove(replyEvent[operation])
        repliesLeft -= 1
    }

    /// Undoes the latest `lift`.
    private mutating func unlift(_ operation: Int) {
        if replyEvent[operation] != 0 {
            restore(replyEvent[operation])
            repliesLeft += 1
        }
        restore(callEvent[operation])
    }

    private mutating func remove(_ event: Int) {
        events[events[event].previous].next = events[event].next
        events[events[event].next].previous = events[event].previous
    }

    private mutating func restore(_ event: Int) {
        events[events[event].previous].next = event
        events[events[event].next].previous = event
    }

    private func report() -> String {
        let operation = history[blockedOperation]
        return "no order explains the reply of client \(operation.process): "
            + "\(operation.call) -> \(operation.reply.map { "\($0)" } ?? "any"), "
            + "called at \(operation.callTime), answered at \(operation.latestEffectTime)"
    }
}

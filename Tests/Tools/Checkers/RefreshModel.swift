// Models one session with refresh tokens, for the linearizability checker. Its timeouts must not
// pass during the run. An id and the refresh token that came with it are a pair, and have a number.
//
// The model requires: the current token always refreshes; so does the previous one until the
// current pair is used; in the grace period it gets the same pair, and later a new one; every other
// token is reported as stolen; an id is valid for its lifetime, and the previous one for the grace
// period; an end is final.

package enum RefreshCall: Hashable, Sendable {
    /// Creates the session, with the pair 0.
    case login
    case refresh(Int)
    /// Validates the id of a pair.
    case use(Int)
    /// Revokes by the refresh token of a pair.
    case logOut(Int)
}

package enum RefreshReply: Hashable, Sendable {
    case pair(Int)
    /// A retry of the login has come after the session's first refresh, or after its end.
    case tooLate
    case reused
    case valid
    /// The id has expired, and a refresh would help.
    case expired
    case revoked
    case unknown
    case count(Int)
}

package struct RefreshModel: SequentialModel {
    package struct State: Hashable, Sendable {
        enum Phase { case absent, live, ended }

        var phase = Phase.absent
        /// `nil` while no reply has revealed the pair.
        var current: Int?
        var previous: Int?
        var isUsed = true
        // Each is `nil` once it has passed.
        var graceEnd: Window?
        var idEnd: Window?
        var previousIDEnd: Window?
    }

    package typealias Attempt = Operation<RefreshCall, RefreshReply>

    let clocks: ClockBounds
    /// In nanoseconds.
    let idLifetime: UInt64
    let grace: UInt64
    /// Whether a stolen token ends the session.
    let endsOnTheft: Bool

    package init(clocks: ClockBounds, idLifetime: UInt64, grace: UInt64, endsOnTheft: Bool) {
        (self.clocks, self.idLifetime, self.grace, self.endsOnTheft) = (
            clocks, idLifetime, grace, endsOnTheft
        )
    }

    package var initial: State { State() }

    /// The same as `check`, specialized in this module.
    package func verdict(on history: [Attempt]) -> Verdict { check(history) }

    package func states(after attempt: Attempt, within interval: Window, in state: State)
        -> [State]?
    {
        var revealed: Int?
        if case .pair(let pair)? = attempt.reply { revealed = pair }
        let results: [(State, RefreshReply?)] =
            switch (attempt.call, state.phase) {
            case (.login, _): login(interval, state)
            case (.refresh, .absent), (.use, .absent): [(state, .unknown)]
            case (.refresh, .ended): [(state, .revoked)]
            case (.refresh(let pair), .live): refresh(pair, to: revealed, interval, state)
            case (.use(let pair), _): use(pair, interval, state)
            case (.logOut, .live): [(ended(state), .count(1))]
            case (.logOut, _): [(state, .count(0))]
            }
        return results.filter { attempt.reply == nil || attempt.reply == $0.1 }.map(\.0)
    }

    private func login(_ interval: Window, _ state: State) -> [(State, RefreshReply?)] {
        guard state.phase == .absent else {
            return [(state, state.phase == .live && state.current == 0 ? .pair(0) : .tooLate)]
        }
        return [
            (
                State(
                    phase: .live,
                    current: 0,
                    idEnd: clocks.end(after: idLifetime, within: interval)
                ), .pair(0)
            )
        ]
    }

    private func refresh(_ pair: Int, to revealed: Int?, _ interval: Window, _ state: State) -> [(
        State, RefreshReply?
    )] {
        /// Replaces the current pair with one that has not been seen as the current or previous.
        func issue(in before: State) -> [(State, RefreshReply?)] {
            guard revealed == nil || revealed != state.current && revealed != state.previous else {
                return []
            }
            var after = before
            (after.current, after.isUsed) = (revealed, false)
            after.graceEnd = clocks.end(after: grace, within: interval)
            after.idEnd = clocks.end(after: idLifetime, within: interval)
            return [(after, revealed.map { .pair($0) })]
        }
        if pair == state.current {
            var before = state
            before.previous = pair
            before.previousIDEnd = state.idEnd?.earlier(clocks.end(after: grace, within: interval))
            return issue(in: before)
        }
        guard pair == state.previous else { return [theft(state)] }
        return possibilities(\.graceEnd, interval, state).flatMap { state in
            guard state.graceEnd != nil else {
                return state.isUsed ? [theft(state)] : issue(in: state)
            }
            var after = state
            after.current = state.current ?? (revealed == pair ? nil : revealed)
            return [(after, after.current.map { .pair($0) })]
        }
    }

    private func theft(_ state: State) -> (State, RefreshReply?) {
        (endsOnTheft ? ended(state) : state, .reused)
    }

    private func ended(_ state: State) -> State {
        State(phase: .ended, current: state.current, previous: state.previous)
    }

    private func use(_ pair: Int, _ interval: Window, _ state: State) -> [(State, RefreshReply?)] {
        guard pair == state.current || pair == state.previous else { return [(state, .unknown)] }
        guard state.phase == .live else { return [(state, .revoked)] }
        let isCurrent = pair == state.current
        let end = isCurrent ? \State.idEnd : \State.previousIDEnd
        return possibilities(end, interval, state).flatMap { before -> [(State, RefreshReply?)] in
            var after = before
            if isCurrent, state.idEnd != nil { after.isUsed = true }
            // An id can expire between the check that asks to log its use and the entry.
            return before[keyPath: end] != nil
                ? [(after, .valid)] : [(before, .expired), (after, .expired)]
        }
    }

    /// Returns the state before and after a deadline, as far as the clocks allow each.
    private func possibilities(
        _ deadline: WritableKeyPath<State, Window?>,
        _ interval: Window,
        _ state: State
    ) -> [State] {
        guard let end = state[keyPath: deadline], clocks.mayHaveExpired(end, by: interval.to) else {
            return [state]
        }
        var passed = state
        passed[keyPath: deadline] = nil
        return clocks.mustHaveExpired(end, at: interval.from) ? [passed] : [state, passed]
    }
}

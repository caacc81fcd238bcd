// Models the life cycle of all sessions of one subject (user), for the linearizability checker.
// They are checked together, because revoke-all, list and the session limit involve all of them.
//
//     (none) -- create --> live -- revoke, revoke-all, limit --> revoked
//                           |---- a timeout -----------------> expired --- grace ---> (none)
//                           `---- rotate --> rotated, as valid as its successor in the grace period
//
// The model requires: no session is valid after its end; none ends earlier or later than the touch
// granularity and the clocks allow; an end is final; a retried login creates one session; another
// rotation of the same id returns the same successor; each request on a field is applied at most
// once, and each version is changed at most once.

package enum SessionCall: Hashable, Sendable {
    case create(SessionCreate)
    /// Validates a session. Restarts its idle timeout only if `isUse` is set.
    case validate(Int, isUse: Bool)
    case renew(Int, idle: UInt64?, life: UInt64?)
    case revoke(Int)
    case revokeAll(except: Int?)
    /// Ends all sessions of the policy, which only this subject uses.
    case endPolicy
    case list
    /// Replaces a session's id. `grace` is in nanoseconds.
    case rotate(Int, to: Int, grace: UInt64)
    /// Sets the field to the request's number. If `ifVersion` is given, the version must match.
    case set(Int, request: UInt64, ifVersion: UInt64?)
    /// Reads and removes the field.
    case take(Int, request: UInt64)
}

package struct SessionCreate: Hashable, Sendable {
    package enum Cap: Hashable, Sendable {
        case none
        case rejectAbove(Int)
        case evictAbove(Int)
    }

    /// The id of the session, chosen by the caller.
    package var session: Int
    /// The idle timeout in nanoseconds; 0 for none.
    package var idle: UInt64
    /// The absolute timeout in nanoseconds.
    package var life: UInt64
    package var cap: Cap

    package init(session: Int, idle: UInt64, life: UInt64, cap: Cap = .none) {
        self.session = session
        self.idle = idle
        self.life = life
        self.cap = cap
    }
}

package enum SessionReply: Hashable, Sendable {
    /// `birth` is the creation time that the system returned: the same for each retry.
    case created(birth: UInt64, evicted: Int)
    case limitReached
    case renewed
    case valid
    case expired
    case revoked
    case unknown
    case count(Int)
    /// Contains the direct successor.
    case rotated(Int)
    /// The successor's id belongs to another session.
    case handleTaken
    /// The reply to `endPolicy`, which reports no count.
    case ended
    case version(UInt64)
    case conflict(UInt64)
    case field(UInt64?)
    /// The sessions, in order of creation.
    case list([Int])
}

package struct SessionModel: SequentialModel {
    package struct Session: Hashable, Sendable {
        enum Phase: Hashable, Sendable {
            case live, revoked, expired
            /// The session continues under another id; `absoluteDeadline` is the end of the grace
            /// period.
            case rotated(Int)
            /// The id was rotated, and its grace period has ended.
            case graceEnded(Int)

            /// The id under which the session continues.
            var successor: Int? {
                switch self {
                case .rotated(let id), .graceEnded(let id): id
                case .live, .revoked, .expired: nil
                }
            }
        }

        var id: Int
        var phase = Phase.live
        /// The creation time, once a reply has revealed it.
        var birth: UInt64?
        /// The idle timeout; 0 for none.
        var idle: UInt64
        var idleDeadline: Window?
        /// The absolute deadline. For a rotated id, the end of its grace period; for a revoked
        /// session, the time of the revocation.
        var absoluteDeadline: Window
        /// When the id was rotated.
        var rotated: Window?
        var version: UInt64 = 1
        var field: UInt64?
        /// The answers to the latest requests on the field, oldest first.
        var answers: [Answer] = []

        struct Answer: Hashable, Sendable {
            var request: UInt64
            var reply: SessionReply
        }

        var end: Window { absoluteDeadline.earlier(idleDeadline) }
    }

    /// All live sessions and tombstones, oldest first.
    package struct State: Hashable, Sendable {
        var sessions: [Session] = []

        func index(of id: Int) -> Int? { sessions.firstIndex { $0.id == id } }
    }

    package typealias Call = SessionCall
    package typealias Reply = SessionReply
    package typealias Attempt = Operation<SessionCall, SessionReply>

    let clocks: ClockBounds
    let rules: SessionRules

    package init(clocks: ClockBounds, rules: SessionRules) {
        self.clocks = clocks
        self.rules = rules
    }

    package var initial: State { State() }

    package func states(
        after attempt: Attempt,
        within interval: Window,
        in state: State
    ) -> [State]? {
        var results: [State] = []
        if attempt.call == .list, case .list(let listed)? = attempt.reply {
            return self.stateAfterList(listed, interval, state).map { [$0] } ?? []
        }
        guard let startStates = possibleStates(attempt.call, interval, state) else { return nil }
        for startState in startStates {
            for (after, reply) in apply(attempt.call, interval, to: startState) {
                if let observed = attempt.reply, !matches(observed, reply) { continue }
                let updated = recordingCreationTime(attempt, after)
                if !results.contains(updated) { results.append(updated) }
            }
        }
        return results
    }

    /// Whether the observed reply matches the model's. The model replies with the creation time 0
    /// if it does not know the time yet, and 0 matches any observed time.
    private func matches(_ observed: SessionReply, _ reply: SessionReply) -> Bool {
        guard case .created(let birth, let evicted) = observed,
            case .created(let modelCreatedAt, let modelEvicted) = reply
        else { return observed == reply }
        return evicted == modelEvicted && (modelCreatedAt == 0 || modelCreatedAt == birth)
    }

    /// Records the creation time from the reply in the state.
    private func recordingCreationTime(_ attempt: Attempt, _ state: State) -> State {
        guard case .created(let birth, _)? = attempt.reply, case .create(let create) = attempt.call,
            let index = state.index(of: create.session)
        else { return state }
        var updated = state
        updated.sessions[index].birth = birth
        return updated
    }

    // MARK: Time

    /// Returns the states that the call may observe. Each session whose expiry is uncertain doubles
    /// their number. Returns `nil` if there are too many.
    private func possibleStates(_ call: SessionCall, _ interval: Window, _ state: State) -> [State]?
    {
        var possible = [state]
        var uncertain = 0
        for index in state.sessions.indices
        where dependsOnExpiry(call, state.sessions[index], state) {
            let session = state.sessions[index]
            let endedPhase: Session.Phase
            switch session.phase {
            case .live: endedPhase = .expired
            case .rotated(let next): endedPhase = .graceEnded(next)
            case .revoked, .expired, .graceEnded: continue
            }
            guard clocks.mayHaveExpired(session.end, by: interval.to) else { continue }
            var ended = possible
            for number in ended.indices { ended[number].sessions[index].phase = endedPhase }
            if clocks.mustHaveExpired(session.end, at: interval.from) {
                possible = ended
                continue
            }
            uncertain += 1
            guard uncertain <= Limits.uncertainSessionsMax else { return nil }
            possible += ended
        }
        return possible
    }

    /// Returns the state after a list call that returned `ids`, or `nil` if that reply is
    /// impossible. A list reveals which sessions have expired, but does not advance the state
    /// machine's time.
    private func stateAfterList(_ ids: [Int], _ interval: Window, _ state: State) -> State? {
        var after = state
        var live: [Int] = []
        for index in state.sessions.indices where state.sessions[index].phase == .live {
            let session = state.sessions[index]
            if ids.contains(session.id) {
                guard !clocks.mustBeRemoved(session.end, at: interval.from) else { return nil }
                live.append(session.id)
            } else {
                guard clocks.mayHaveExpired(session.end, by: interval.to) else { return nil }
                after.sessions[index].phase = .expired
            }
        }
        return live == ids ? after : nil
    }

    /// Whether the expiry of `session` can affect the reply to `call`.
    private func dependsOnExpiry(_ call: SessionCall, _ session: Session, _ state: State) -> Bool {
        switch call {
        case .create(let create):
            (create.cap != .none && session.phase == .live) || create.session == session.id
        case .validate(let id, _), .renew(let id, _, _), .revoke(let id), .rotate(let id, _, _),
            .set(let id, _, _), .take(let id, _):
            state.hasRotationPath(from: id, to: session)
        case .revokeAll, .endPolicy, .list: session.phase == .live
        }
    }

    // MARK: Calls

    /// Returns each possible pair of resulting state and reply.
    private func apply(
        _ call: SessionCall,
        _ interval: Window,
        to state: State
    ) -> [(State, SessionReply)] {
        switch call {
        case .create(let create): return self.create(create, interval, state)
        case .validate(let id, let isUse): return validate(id, isUse: isUse, interval, state)
        case .renew(let id, let idle, let life):
            return renew(id, idle, life, interval, state)
        case .revoke(let id):
            guard let index = state.liveSession(of: id, inGrace: false) else {
                return [(state, .count(0))]
            }
            var after = state
            revoke(index, interval, &after)
            return [(after, .count(1))]
        case .revokeAll(let except):
            var after = state
            var count = 0
            let exempt = except.flatMap { state.liveSession(of: $0, inGrace: false) }
            for index in after.sessions.indices
            where after.sessions[index].phase == .live && index != exempt {
                revoke(index, interval, &after)
                count += 1
            }
            return [(after, .count(count))]
        case .endPolicy:
            return apply(.revokeAll(except: nil), interval, to: state).map { ($0.0, .ended) }
        case .rotate(let id, let next, let grace):
            return rotate(id, to: next, grace, interval, state)
        case .set(let id, let request, let ifVersion):
            return applyFieldRequest(of: id, request, interval, state) {
                $0.set(request, ifVersion)
            }
        case .take(let id, let request):
            return applyFieldRequest(of: id, request, interval, state) { $0.take() }
        case .list:
            return [(state, .list(state.sessions.filter { $0.phase == .live }.map(\.id)))]
        }
    }

    private func create(
        _ create: SessionCreate,
        _ interval: Window,
        _ state: State
    ) -> [(State, SessionReply)] {
        guard let index = state.index(of: create.session) else {
            return [createNew(create, interval, state)]
        }
        let session = state.sessions[index]
        switch session.phase {
        case .live: return [(state, .created(birth: session.birth ?? 0, evicted: 0))]
        case .revoked, .rotated, .graceEnded:
            return [(state, .revoked)] + createAfterPurge(index, interval, state, create)
        case .expired: return [(state, .expired)] + createAfterPurge(index, interval, state, create)
        }
    }

    /// Returns the result of a login with a used handle if the tombstone may have been removed.
    private func createAfterPurge(
        _ index: Int,
        _ interval: Window,
        _ state: State,
        _ create: SessionCreate
    ) -> [(State, SessionReply)] {
        guard mayBePurged(state.sessions[index], by: interval.to) else { return [] }
        var cleared = state
        cleared.sessions.remove(at: index)
        return [createNew(create, interval, cleared)]
    }

    /// Returns the result of a login with a new handle.
    private func createNew(
        _ create: SessionCreate,
        _ interval: Window,
        _ state: State
    ) -> (State, SessionReply) {
        var after = state
        let live = state.sessions.indices.filter { state.sessions[$0].phase == .live }
        var evicted = 0
        switch create.cap {
        case .none: break
        case .rejectAbove(let cap): if live.count >= cap { return (state, .limitReached) }
        case .evictAbove(let cap):
            evicted = max(0, live.count - cap + 1)
            for index in live.prefix(evicted) { revoke(index, interval, &after) }
        }
        let idle = rules.idleSpan(create.idle)
        after.sessions.append(
            Session(
                id: create.session,
                birth: nil,
                idle: create.idle,
                idleDeadline: idle.map {
                    clocks.end(after: $0, within: interval)
                },
                absoluteDeadline: clocks.end(
                    after: create.life,
                    within: interval
                )
            )
        )
        return (after, .created(birth: 0, evicted: evicted))
    }

    func validate(
        _ id: Int,
        isUse: Bool,
        _ interval: Window,
        _ state: State
    ) -> [(State, SessionReply)] {
        guard let presentedIndex = state.index(of: id) else { return [(state, .unknown)] }
        if let index = state.liveSession(of: id, inGrace: true) {
            let session = state.sessions[index]
            guard isUse, let end = session.idleDeadline else { return [(state, .valid)] }
            // If the use was not logged, the deadline does not move. Either way, the deadline is at
            // least a full idle timeout after this use.
            let used = clocks.end(after: session.idle, within: interval)
            let logged = used.advanced(by: rules.granularity(session.idle))
            var after = state
            after.sessions[index].idleDeadline = Window(
                from: max(end.from, used.from),
                to: max(end.to, logged.to)
            )
            return [(after, .valid)]
        }
        let session = state.sessions[presentedIndex]
        let reply: SessionReply = session.phase == .expired ? .expired : .revoked
        guard mayBePurged(session, by: interval.to) else { return [(state, reply)] }
        var cleared = state
        cleared.sessions.remove(at: presentedIndex)
        return [(state, reply), (cleared, .unknown)]
    }

    private func renew(
        _ id: Int,
        _ idle: UInt64?,
        _ life: UInt64?,
        _ interval: Window,
        _ state: State
    ) -> [(State, SessionReply)] {
        guard let index = state.liveSession(of: id, inGrace: true) else {
            // For a tombstone, a renewal gets the same reply as a validate.
            return validate(id, isUse: false, interval, state)
        }
        var after = state
        if let idle { after.sessions[index].idle = idle }
        after.sessions[index].idleDeadline = rules.idleSpan(after.sessions[index].idle).map {
            clocks.end(after: $0, within: interval)
        }
        if let life {
            after.sessions[index].absoluteDeadline = clocks.end(
                after: life,
                within: interval
            )
        }
        return [(after, .renewed)]
    }

    private func revoke(_ index: Int, _ interval: Window, _ state: inout State) {
        state.sessions[index].phase = .revoked
        // The tombstone's lifetime starts here.
        state.sessions[index].idleDeadline = nil
        state.sessions[index].absoluteDeadline =
            clocks.end(after: 0, within: interval)
    }

    /// Whether the ended session's tombstone may have been removed by `latest`.
    private func mayBePurged(_ session: Session, by latest: UInt64) -> Bool {
        if let rotated = session.rotated {
            return clocks.mayHaveExpired(rotated.advanced(by: rules.tombstoneFloor), by: latest)
        }
        let grace = session.phase == .expired ? rules.expiredGrace : rules.tombstoneFloor
        return clocks.mayHaveExpired(session.end.advanced(by: grace), by: latest)
    }
}

extension SessionModel {
    /// The same as `check`. The compiler specializes the search in this module, which makes it
    /// several times faster than when called from another module.
    package func verdict(on history: [Operation<Call, Reply>]) -> Verdict { check(history) }
}

// Extends `SessionModel`, the specification for the linearizability checker, with the rotation of
// session ids and operations on a single session field.

extension SessionModel {
    /// Returns the possible states and replies after replacing `id` with `next`. The old id stays
    /// valid for `grace` nanoseconds. The call takes effect within `interval`.
    func rotate(
        _ id: Int,
        to next: Int,
        _ grace: UInt64,
        _ interval: Window,
        _ state: State
    ) -> [(State, SessionReply)] {
        guard let index = state.index(of: id) else { return [(state, .unknown)] }
        if let successor = state.sessions[index].phase.successor {
            // A retry gets the same successor. So does any other rotation in the grace period.
            var canReturnSuccessor = successor == next
            if case .rotated = state.sessions[index].phase { canReturnSuccessor = true }
            guard canReturnSuccessor, state.liveSession(of: successor, inGrace: true) != nil else {
                return validate(id, isUse: false, interval, state)
            }
            guard successor != next else { return [(state, .rotated(successor))] }
            // From level 6 on, it shortens the grace period, or is refused if it allows none.
            var after = state
            after.sessions[index].absoluteDeadline = state.sessions[index].absoluteDeadline
                .earlier(clocks.end(after: grace, within: interval))
            let strict =
                grace == 0 ? (state, SessionReply.handleTaken) : (after, .rotated(successor))
            return [(state, .rotated(successor)), strict]
        }
        guard state.sessions[index].phase == .live else {
            return validate(id, isUse: false, interval, state)
        }
        guard state.index(of: next) == nil else { return [(state, .handleTaken)] }
        var after = state
        var session = state.sessions[index]
        session.id = next
        session.birth = nil
        session.idleDeadline = rules.idleSpan(session.idle).map {
            clocks.end(after: $0, within: interval)
        }
        after.sessions[index].phase = .rotated(next)
        after.sessions[index].idleDeadline = nil
        after.sessions[index].absoluteDeadline = clocks.end(after: grace, within: interval)
        after.sessions[index].rotated = clocks.end(after: 0, within: interval)
        after.sessions.append(session)
        return [(after, .rotated(next))]
    }

    /// Applies a request to the field; a retry gets the first answer.
    func applyFieldRequest(
        of id: Int,
        _ request: UInt64,
        _ interval: Window,
        _ state: State,
        _ body: (inout Session) -> SessionReply
    ) -> [(State, SessionReply)] {
        guard let index = state.liveSession(of: id, inGrace: true) else {
            return validate(id, isUse: false, interval, state)
        }
        if let cached = state.sessions[index].answers.first(where: { $0.request == request }) {
            return [(state, cached.reply)]
        }
        var after = state
        let reply = body(&after.sessions[index])
        if case .conflict = reply { return [(state, reply)] }
        after.sessions[index].answers.append(Session.Answer(request: request, reply: reply))
        let excess = after.sessions[index].answers.count - rules.requestsRemembered
        if excess > 0 { after.sessions[index].answers.removeFirst(excess) }
        return [(after, reply)]
    }
}

extension SessionModel.State {
    /// Returns the index of the live session that `id` resolves to, following rotations. With
    /// `inGrace`, follows only rotations whose grace period has not ended.
    func liveSession(of id: Int, inGrace: Bool) -> Int? {
        var id = id
        while let index = index(of: id) {
            switch sessions[index].phase {
            case .live: return index
            case .rotated(let next): id = next
            case .graceEnded(let next):
                guard !inGrace else { return nil }
                id = next
            case .revoked, .expired: return nil
            }
        }
        return nil
    }

    /// Whether `id` identifies `session` or one of its predecessors.
    func hasRotationPath(from id: Int, to session: SessionModel.Session) -> Bool {
        var id: Int? = id
        while let current = id {
            if current == session.id { return true }
            id = index(of: current).flatMap { sessions[$0].phase.successor }
        }
        return false
    }
}

extension SessionModel.Session {
    mutating func set(_ value: UInt64, _ expectedVersion: UInt64?) -> SessionReply {
        if let expectedVersion, expectedVersion != version { return .conflict(version) }
        version += 1
        field = value
        return .version(version)
    }

    mutating func take() -> SessionReply {
        guard let value = field else { return .field(nil) }
        version += 1
        field = nil
        return .field(value)
    }
}

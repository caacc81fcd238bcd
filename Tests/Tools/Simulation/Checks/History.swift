// Records the operations of all clients and checks that they are linearizable. Each key, and each
// subject (user) with its sessions, is checked separately (linearizability is local: Herlihy and
// Wing, 1990).

import Checkers

struct History {
    private var keys: [Int: [Operation<RegisterCall, RegisterReply>]] = [:]
    private var subjects: [Int: [SessionModel.Attempt]] = [:]
    private var phones: [Int: [RefreshModel.Attempt]] = [:]

    /// Adds an attempt that was answered. Returns `false` if the reply does not match it.
    mutating func recordReply(
        _ work: Work,
        _ reply: WorkReply,
        client: Int,
        called: UInt64,
        at now: UInt64
    ) -> Bool {
        switch (work, reply) {
        case (.key(let key, let call, _), .key(let reply)):
            keys[key, default: []].append(
                Operation(process: client, called: called, returned: now, call: call, reply: reply)
            )
        case (.session(let subject, let call), .session(let reply)):
            subjects[subject, default: []].append(
                Operation(process: client, called: called, returned: now, call: call, reply: reply)
            )
        case (.phone(let work), .phone(let reply)):
            phones[work.phone, default: []].append(
                Operation(
                    process: client,
                    called: called,
                    returned: now,
                    call: work.call,
                    reply: reply
                )
            )
        default: return false
        }
        return true
    }

    /// Adds an attempt with an unknown outcome.
    mutating func recordUnknownOutcome(_ work: Work, client: Int, called: UInt64) {
        guard !work.isRead else { return }
        switch work {
        case .key(let key, let call, _):
            let operation = Operation<RegisterCall, RegisterReply>(
                process: client,
                called: called,
                call: call
            )
            keys[key, default: []].append(operation)
        case .session(let subject, let call):
            let attempt = SessionModel.Attempt(process: client, called: called, call: call)
            subjects[subject, default: []].append(attempt)
        case .phone(let work):
            phones[work.phone, default: []].append(
                Operation(process: client, called: called, call: work.call)
            )
        }
    }

    /// Adds the attempts that are still in flight at the end of the run.
    mutating func close(_ clients: [Client]) {
        for client in clients {
            guard let current = client.current, current.isInFlight || current.wasLost else {
                continue
            }
            recordUnknownOutcome(current.work, client: client.number, called: current.called)
        }
    }

    /// Returns one verdict for each object and checker, in a fixed order.
    func check(clocks: ClockBounds, rules: SessionRules, checksReads: Bool) -> [Verdict] {
        var verdicts: [Verdict] = []
        for key in keys.keys.sorted() {
            var history = keys[key] ?? []
            if !checksReads { history.removeAll { $0.call == .get } }
            verdicts.append(named("key \(key)", RegisterModel(clocks: clocks).verdict(on: history)))
            if key >= Workload.firstFloorKey { verdicts.append(FloorOracle.check(history)) }
        }
        for subject in subjects.keys.sorted() {
            var history = subjects[subject] ?? []
            if !checksReads { history = history.compactMap(withoutReads) }
            let model = SessionModel(clocks: clocks, rules: rules)
            verdicts.append(named("subject \(subject)", model.verdict(on: history)))
            let oracle = SessionOracle(clocks: clocks, rules: rules)
            verdicts.append(named("subject \(subject)", oracle.check(history)))
        }
        for (phone, attempts) in phones.sorted(by: { $0.key < $1.key }) {
            let history = attempts.map { attempt in
                // The reply may be stale, but the use may still have been logged.
                guard !checksReads, case .use = attempt.call else { return attempt }
                return Operation(
                    process: attempt.process,
                    called: attempt.callTime,
                    call: attempt.call
                )
            }
            let model = RefreshModel(
                clocks: clocks,
                idLifetime: PhoneWork.idLifetime,
                grace: PhoneWork.grace,
                endsOnTheft: PhoneWork.endsOnTheft(phone)
            )
            verdicts.append(named("phone \(phone)", model.verdict(on: history)))
        }
        return verdicts
    }

    /// Drops pure reads. Keeps a validation that counts as a use, because it may have restarted the
    /// idle timeout, but discards its possibly stale reply.
    private func withoutReads(_ attempt: SessionModel.Attempt) -> SessionModel.Attempt? {
        switch attempt.call {
        case .list, .validate(_, isUse: false): nil
        case .validate:
            SessionModel.Attempt(
                process: attempt.process,
                called: attempt.callTime,
                call: attempt.call
            )
        default: attempt
        }
    }

    private func named(_ name: String, _ verdict: Verdict) -> Verdict {
        if case .broken(let reason) = verdict { return .broken("\(name): \(reason)") }
        return verdict
    }
}

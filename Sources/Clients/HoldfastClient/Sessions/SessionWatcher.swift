// Checks the sessions of all `whileAlive` calls of a client together. Each interval has one task,
// which runs only while it has sessions.

import NIOConcurrencyHelpers

/// The session of one `whileAlive` call.
final class SessionWatch: Sendable {
    enum Finding {
        case alive(SessionHandle, loggedInAt: Timestamp)
        case ended
        case failed(HoldfastError)
    }

    private struct State {
        /// The latest handle: the cluster forgets the oldest of a session.
        var handle: SessionHandle
        var confirmedAt = ContinuousClock.now
        var failure: HoldfastError?
    }

    let interruptions: AsyncStream<SessionInterruption>
    let activity: SessionActivity?
    private let continuation: AsyncStream<SessionInterruption>.Continuation
    private let loggedInAt: Timestamp
    private let state: NIOLockedValueBox<State>

    init(_ session: ValidSession, _ activity: SessionActivity?) {
        (interruptions, continuation) = AsyncStream.makeStream(of: SessionInterruption.self)
        self.activity = activity
        loggedInAt = session.loggedInAt
        state = NIOLockedValueBox(State(handle: session.state.handle))
    }

    var handle: SessionHandle { state.withLockedValue { $0.handle } }

    /// Takes the result of a check. It proves the session's life only for the check's `start`.
    func record(_ finding: Finding, askedAt start: ContinuousClock.Instant) {
        switch finding {
        case .alive(let handle, let login) where login == loggedInAt:
            state.withLockedValue { $0 = State(handle: handle, confirmedAt: start) }
        case .alive: interrupt(.loggedInAgain)
        case .ended: interrupt(.ended)
        case .failed(let error) where error.code == .shutdown: interrupt(.unconfirmed, error)
        case .failed(let error): state.withLockedValue { $0.failure = error }
        }
    }

    /// Runs until it interrupts, or is cancelled. It does not wait for a check, which may hang.
    func interruptIfUnconfirmed(for outage: Duration) async {
        while true {
            let last = state.withLockedValue { $0 }
            let rest = outage - last.confirmedAt.duration(to: .now)
            guard rest > .zero else { return interrupt(.unconfirmed, last.failure) }
            guard await Router.sleepUnlessCancelled(for: rest) else { return }
        }
    }

    private func interrupt(_ reason: SessionInterruption.Reason, _ cause: HoldfastError? = nil) {
        continuation.yield(SessionInterruption(reason: reason, cause: cause))
        continuation.finish()
    }
}

final class SessionWatcher: Sendable {
    private struct Schedule {
        let task: Task<Void, Never>
        var watches: [ObjectIdentifier: SessionWatch] = [:]
    }

    /// The server's limit for one SESSION ALIVE.
    private static let handlesMax = 4_096

    private let schedules = NIOLockedValueBox<[Duration: Schedule]>([:])

    func add(_ watch: SessionWatch, every interval: Duration, asking sessions: Sessions) {
        schedules.withLockedValue { schedules in
            if schedules[interval] == nil {
                // Detached, because the checks do not belong to the first caller's trace.
                let task = Task.detached { await self.run(every: interval, sessions) }
                schedules[interval] = Schedule(task: task)
            }
            schedules[interval]?.watches[ObjectIdentifier(watch)] = watch
        }
    }

    func remove(_ watch: SessionWatch, every interval: Duration) {
        let unused: Schedule? = schedules.withLockedValue { schedules in
            schedules[interval]?.watches[ObjectIdentifier(watch)] = nil
            guard schedules[interval]?.watches.isEmpty == true else { return nil }
            return schedules.removeValue(forKey: interval)
        }
        unused?.task.cancel()
    }

    private func run(every interval: Duration, _ sessions: Sessions) async {
        var start = ContinuousClock.now
        while await Router.sleepUnlessCancelled(
            for: max(.zero, interval - start.duration(to: .now))
        ) {
            start = .now
            let watches = schedules.withLockedValue { $0[interval]?.watches ?? [:] }
            let byUse = Dictionary(grouping: watches.values) { $0.activity?.take() == true }
            await withDiscardingTaskGroup { group in
                for (isUsed, all) in byUse {
                    for first in stride(from: 0, to: all.count, by: Self.handlesMax) {
                        let batch = Array(all[first...].prefix(Self.handlesMax))
                        group.addTask { await Self.check(batch, touch: isUsed, sessions) }
                    }
                }
            }
        }
    }

    private static func check(_ watches: [SessionWatch], touch: Bool, _ sessions: Sessions) async {
        let start = ContinuousClock.now
        let findings = await sessions.alive(watches.map(\.handle), touch: touch)
        for (watch, finding) in zip(watches, findings) {
            if touch, case .failed = finding { watch.activity?.touch() }
            watch.record(finding, askedAt: start)
        }
    }
}

// Acquires and releases session locks. A waiting caller does not block the shared connection: it
// polls, reusing its request number to keep its position in the wait queue.

extension Sessions {
    /// Minimum and maximum polling interval. Both are far shorter than the time after which the
    /// server drops a silent caller from the wait queue.
    private static let pollIntervalMin = Duration.milliseconds(10)
    private static let pollIntervalMax = Duration.milliseconds(250)

    /// Acquires a session's lock.
    ///
    /// - Parameters:
    ///   - token: The session's token.
    ///   - lease: The longest time to hold the lock, up to ten minutes, rounded up to milliseconds.
    ///   - timeout: How long to wait while others hold the lock. Waiting callers get it in order.
    ///     A negative value counts as zero.
    ///   - deadline: Time limit for each request. The whole call takes at most `timeout` plus
    ///     `deadline`.
    /// - Returns: The lock; `held` if others held it for all of `timeout`.
    /// - Throws: ``HoldfastError``. A cancelled call first tries for a few seconds to release the
    ///   lock or its place in the queue. If that fails, or the outcome is unknown for another
    ///   reason, the lock may be held until its lease ends.
    public func lock(
        _ token: SessionToken,
        lease: Duration,
        waiting timeout: Duration = .zero,
        deadline: Duration? = nil
    ) async throws(HoldfastError) -> LockOutcome {
        let milliseconds = lease / .milliseconds(1)
        guard milliseconds > 0, milliseconds <= 600_000 else {
            throw .invalid("a lease must be above zero and at most ten minutes")
        }
        guard !Task.isCancelled else { throw Self.lockCancelled }
        let request = LockRequest(sessions: self, token: token)
        do throws(HoldfastError) {
            let lease = Int64(milliseconds.rounded(.up))
            return try await acquire(request, lease, waiting: max(timeout, .zero), deadline)
        } catch {
            if error.code == .cancelled {
                await Self.withoutCancellation { await request.withdraw() }
            }
            throw error
        }
    }

    /// Polls with exponential backoff until the lock is granted or `timeout` has passed. `lease` is
    /// in milliseconds.
    private func acquire(
        _ request: LockRequest,
        _ lease: Int64,
        waiting timeout: Duration,
        _ deadline: Duration?
    ) async throws(HoldfastError) -> LockOutcome {
        let end = ContinuousClock.now.advanced(by: timeout)
        let deadline = deadline ?? client.configuration.deadline
        let budget = TimeBudget(timeout + deadline)
        var pause = Self.pollIntervalMin
        while true {
            // Once `timeout` has passed, one last request without WAIT leaves the queue.
            let shouldQueue = ContinuousClock.now < end
            let fence = try await request.send(
                lease: lease,
                shouldQueue: shouldQueue,
                min(deadline, try budget.remaining())
            )
            guard let fence else { return .notValid }
            if fence > 0 { return .locked(SessionLock(token: request.token, fence: fence)) }
            guard shouldQueue else { return .held }
            // The server sends no notification when the lock becomes free, so poll. Each request
            // also keeps the caller's place in the queue.
            let remaining = ContinuousClock.now.duration(to: end)
            guard await Router.sleepUnlessCancelled(for: min(pause, remaining)) else {
                throw Self.lockCancelled
            }
            pause = min(pause * 2, Self.pollIntervalMax)
        }
    }

    private static var lockCancelled: HoldfastError {
        HoldfastError(
            .cancelled,
            outcome: .notDone,
            message: "the calling task was cancelled before it got the lock"
        )
    }

    /// Runs `body` to completion, even if the calling task is cancelled.
    private static func withoutCancellation(_ body: @escaping @Sendable () async -> Void) async {
        await Task { await body() }.value
    }

    /// Releases a lock.
    ///
    /// - Returns: Whether the final attempt released the lock. `false` if the lease had expired, or
    ///   an earlier attempt of the same call released the lock.
    @discardableResult
    public func unlock(
        _ lock: SessionLock,
        deadline: Duration? = nil
    ) async throws(HoldfastError) -> Bool {
        let arguments = Arguments("SESSION", "UNLOCK", lock.token.rawValue, String(lock.fence))
        return try await sendForInteger(arguments, lock.token, "SESSION UNLOCK", deadline) ?? 0 > 0
    }

    /// Runs `body` while holding a session's lock. The lock is released even if `body` throws or
    /// the calling task is cancelled.
    ///
    /// A lock is a lease. If `body` takes longer than the lease, another caller may hold the lock
    /// meanwhile: send the fencing number with each write, and have the receiving system reject
    /// numbers below the highest it has seen. A lock that cannot be released within a few seconds
    /// expires with its lease.
    ///
    /// - Parameters:
    ///   - token: The session's token.
    ///   - lease: The longest time to hold the lock, up to ten minutes.
    ///   - timeout: How long to wait while others hold the lock.
    ///   - body: The work. Runs on the caller's actor, and receives the fencing number.
    /// - Returns: What `body` returns; `nil` if others held the lock for all of `timeout`, or the
    ///   session is not valid: then `body` did not run.
    /// - Throws: ``HoldfastError``, or what `body` throws.
    public nonisolated(nonsending) func withLock<Result>(
        _ token: SessionToken,
        lease: Duration,
        waiting timeout: Duration = .zero,
        _ body: (_ fence: Int64) async throws -> Result
    ) async throws -> Result? {
        guard case .locked(let lock) = try await lock(token, lease: lease, waiting: timeout)
        else { return nil }
        do {
            let result = try await body(lock.fence)
            await release(lock)
            return result
        } catch {
            await release(lock)
            throw error
        }
    }

    /// Releases the lock. Ignores errors, which would hide the result of the caller's work; the
    /// lock expires with its lease anyway.
    private func release(_ lock: SessionLock) async {
        await Self.withoutCancellation {
            _ = try? await unlock(lock, deadline: Limits.lockReleaseTimeout)
        }
    }
}

/// One caller's request for a lock. Its number identifies the caller: if the request is sent again,
/// the server finds the caller's lock or place in the queue.
private struct LockRequest {
    let sessions: Sessions
    let token: SessionToken
    let id = Sessions.requestID()

    /// Returns the fencing number; 0 while another caller holds the lock, `nil` if the session is
    /// not valid. The caller joins or stays in the wait queue if `shouldQueue` is set, and leaves
    /// it otherwise.
    func send(
        lease: Int64,
        shouldQueue: Bool,
        _ deadline: Duration?
    ) async throws(HoldfastError) -> Int64? {
        var arguments = Arguments("SESSION", "LOCK", token.rawValue, String(lease), "REQ", id)
        if shouldQueue { arguments.add("WAIT") }
        return try await sessions.sendForInteger(arguments, token, "SESSION LOCK", deadline)
    }

    /// Releases the lock or the place in the queue, whichever the caller has by now.
    func withdraw() async {
        // A request without WAIT leaves the queue, and returns the fencing number if this caller
        // has the lock. If the lock is free, the request takes it, so ask for the shortest lease.
        let fence = try? await send(lease: 1, shouldQueue: false, Limits.lockReleaseTimeout)
        guard let fence, fence > 0 else { return }
        let lock = SessionLock(token: token, fence: fence)
        _ = try? await sessions.unlock(lock, deadline: Limits.lockReleaseTimeout)
    }
}

/// The result of a request for a lock.
public enum LockOutcome: Equatable, Sendable {
    /// The caller has the lock.
    case locked(SessionLock)
    /// Another caller has the lock.
    case held
    /// The session is not valid.
    case notValid
}

/// A lock that the caller has taken.
public struct SessionLock: Equatable, Sendable {
    let token: SessionToken
    /// The fencing number. It increases each time the session's lock is granted.
    public let fence: Int64
}

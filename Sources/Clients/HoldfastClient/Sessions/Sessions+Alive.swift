// Ties long-lived work, such as a WebSocket, to the life of a session.

import HoldfastWire
import NIOConcurrencyHelpers

extension Sessions {
    /// Runs `body`, and cancels it when the session ends or its holder logs in again. Rotations and
    /// refreshes do not disturb it. All calls with the same interval share their requests.
    ///
    /// - Parameters:
    ///   - session: The result of a validation that has just been made.
    ///   - interval: The time between two checks, above zero. A logout cancels `body` within one
    ///     interval and one round trip.
    ///   - outage: How long `body` continues without a successful check; above `interval`.
    ///   - activity: Restarts the session's idle timeout; without it, `body` is no use of the
    ///     session.
    ///   - body: The work. It must end when its task is cancelled.
    /// - Returns: What `body` returns.
    /// - Throws: ``SessionInterruption``, once `body` has ended; what `body` throws before that; or
    ///   ``HoldfastError`` for an invalid argument.
    public func whileAlive<Value: Sendable>(
        _ session: ValidSession,
        every interval: Duration = .seconds(5),
        tolerating outage: Duration = .seconds(30),
        activity: SessionActivity? = nil,
        _ body: @escaping @Sendable () async throws -> Value
    ) async throws -> Value {
        guard interval > .zero, outage > interval, outage <= Limits.deadlineMax else {
            throw HoldfastError.invalid(
                "'every' must be above zero, and 'tolerating' above that and at most 100 years"
            )
        }
        let watch = SessionWatch(session, activity)
        client.watcher.add(watch, every: interval, asking: self)
        defer { client.watcher.remove(watch, every: interval) }
        return try await withThrowingTaskGroup(of: Value?.self) { group in
            group.addTask { .some(try await body()) }
            group.addTask {
                for await interruption in watch.interruptions { throw interruption }
                return nil
            }
            group.addTask {
                await watch.interruptIfUnconfirmed(for: outage)
                return nil
            }
            defer { group.cancelAll() }
            for try await case let value? in group { return value }
            preconditionFailure("the body returns or throws")
        }
    }

    /// Sends SESSION ALIVE, and returns a finding for each handle, even if the call fails.
    func alive(_ handles: [SessionHandle], touch: Bool) async -> [SessionWatch.Finding] {
        var arguments = Arguments("SESSION", "ALIVE")
        if touch { arguments.add("TOUCH") }
        arguments.list += handles.map(\.wire.ascii)
        do throws(HoldfastError) {
            // Any node answers. One that is cut off returns only errors, so do not stay with one.
            let slot = UInt16.random(in: 0..<UInt16(HashSlot.count))
            let reply = try await send(arguments, slot, touch ? .idempotent : .read, nil)
            guard case .array(let entries) = reply, entries.count == handles.count else {
                throw .malformedReply("SESSION ALIVE")
            }
            return try entries.map { entry throws(HoldfastError) in try Self.finding(entry) }
        } catch {
            return Array(repeating: .failed(error), count: handles.count)
        }
    }

    private static func finding(_ entry: RESPValue) throws(HoldfastError) -> SessionWatch.Finding {
        if entry == .null { return .ended }
        guard let error = entry.asError else {
            let map = try ReplyMap(entry, "SESSION ALIVE")
            return .alive(try map.handle(), loggedInAt: try map.time("logged-in-at"))
        }
        return .failed(
            HoldfastError(
                .refused,
                outcome: error.effect == .unknown ? .unknown : .notDone,
                message: error.message,
                refusal: .init(rawValue: error.code)
            )
        )
    }
}

/// Why ``Sessions/whileAlive(_:every:tolerating:activity:_:)`` has cancelled its body.
public struct SessionInterruption: Error, Hashable, Sendable {
    /// What happened. Later versions may add reasons.
    public struct Reason: Hashable, Sendable, CustomStringConvertible {
        /// The reason in words.
        public let description: String

        /// The session was revoked, or has expired.
        public static let ended = Reason(description: "the session has ended")
        /// The session has had another login, such as a step-up. The holder must present the new
        /// token, which a thief does not have.
        public static let loggedInAgain = Reason(description: "the session has a newer login")
        /// No check has succeeded for too long, or the client is shut down. This is no logout.
        public static let unconfirmed = Reason(description: "the session could not be checked")
    }

    /// What happened.
    public let reason: Reason
    /// For `unconfirmed`: the error of the last check, if that has ended.
    public let cause: HoldfastError?

    /// The code with which to close a WebSocket: 1013 (try again later) for `unconfirmed`,
    /// otherwise 1008 (policy violation).
    public var closeCode: UInt16 { reason == .unconfirmed ? 1013 : 1008 }
}

/// Reports the uses of a session to one call of
/// ``Sessions/whileAlive(_:every:tolerating:activity:_:)``.
public struct SessionActivity: Sendable {
    private let isTouched = NIOLockedValueBox(false)

    /// Creates an activity without any use.
    public init() {}

    /// Notes a use, such as a message from the holder: the next check restarts the idle timeout,
    /// unless the session has a refresh token. That needs the role `app`.
    public func touch() { isTouched.withLockedValue { $0 = true } }

    /// Returns whether there was a use since the last call.
    func take() -> Bool { isTouched.withLockedValue { exchange(&$0, with: false) } }
}

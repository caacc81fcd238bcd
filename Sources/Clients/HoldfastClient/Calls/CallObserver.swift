// Records a metric and a trace span for each call, labeled with the command name. Requires the
// `Metrics` and `Tracing` traits; without them nothing is recorded. Names follow OpenTelemetry's
// conventions for database clients. Arguments must never be recorded: some are tokens.

#if Metrics
import Metrics
import NIOConcurrencyHelpers
#endif
#if Tracing
import Tracing
#endif

/// Reports each call to the process's metrics and tracer.
struct CallObserver: Sendable {
    #if Metrics
    private struct TimerKey: Hashable {
        var command: String
        var error: String?
    }

    /// Cached, because a metrics factory takes a lock to look up a timer.
    private let timers = NIOLockedValueBox<[TimerKey: Metrics.Timer]>([:])
    /// `nil` for the process's metrics.
    var factory: (any MetricsFactory)?
    #endif
    #if Tracing
    /// `nil` for the process's tracer.
    var tracer: (any Tracer)?
    #endif

    /// Runs `call`, which sends `arguments`, and records it.
    func observe<Reply>(
        _ arguments: [[UInt8]],
        _ call: () async throws(HoldfastError) -> Reply
    ) async throws(HoldfastError) -> Reply {
        #if Metrics || Tracing
        let observation = begin(Self.name(of: arguments))
        do throws(HoldfastError) {
            let reply = try await call()
            end(observation, nil)
            return reply
        } catch {
            end(observation, error)
            throw error
        }
        #else
        return try await call()
        #endif
    }
}

#if Metrics || Tracing
extension CallObserver {
    private struct Observation {
        var command: String
        #if Metrics
        var start = ContinuousClock.now
        #endif
        #if Tracing
        var span: any Span
        #endif
    }

    private static let system = "holdfast"

    /// Returns the command without its arguments, such as `SESSION CREATE` or `GET`.
    static func name(of arguments: [[UInt8]]) -> String {
        let first = arguments.first.map { String(decoding: $0, as: UTF8.self) } ?? ""
        guard ["SESSION", "HOLDFAST"].contains(first), arguments.count > 1 else { return first }
        return first + " " + String(decoding: arguments[1], as: UTF8.self)
    }

    private func begin(_ command: String) -> Observation {
        #if Tracing
        let tracer = tracer ?? InstrumentationSystem.tracer
        let span = tracer.startAnySpan(command, ofKind: .client)
        span.attributes["db.system.name"] = Self.system
        span.attributes["db.operation.name"] = command
        return Observation(command: command, span: span)
        #else
        return Observation(command: command)
        #endif
    }

    private func end(_ observation: Observation, _ error: HoldfastError?) {
        #if Metrics
        let key = TimerKey(command: observation.command, error: error?.code.description)
        timer(for: key).record(duration: .now - observation.start)
        #endif
        #if Tracing
        if let error {
            observation.span.attributes["error.type"] = error.code.description
            observation.span.recordError(error)
            observation.span.setStatus(SpanStatus(code: .error))
        }
        observation.span.end()
        #endif
    }

    #if Metrics
    private func timer(for key: TimerKey) -> Metrics.Timer {
        timers.withLockedValue { timers in
            if let timer = timers[key] { return timer }
            var dimensions = [
                ("db.system.name", Self.system), ("db.operation.name", key.command),
            ]
            if let error = key.error { dimensions.append(("error.type", error)) }
            let timer = Metrics.Timer(
                label: "db.client.operation.duration",
                dimensions: dimensions,
                factory: factory ?? MetricsSystem.factory
            )
            timers[key] = timer
            return timer
        }
    }
    #endif
}
#endif

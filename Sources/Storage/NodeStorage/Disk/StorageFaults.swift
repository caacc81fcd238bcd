// Collects the storage errors that a node survives, so that the lasting ones reach its report.
// Any thread may use it.

package import ClusterStatus
import NIOConcurrencyHelpers
import NodeBasics
import RaftCore

package final class StorageFaults: Sendable {
    private struct State {
        var lasting: Set<StorageFault> = []
        var hasSavedLog = false
        /// The latest failure of each kind, and whether another came shortly before it.
        var failures: [StorageFault: (at: Instant, isRepeated: Bool)] = [:]
    }

    /// Several times the pause between two attempts.
    private static let memory: UInt64 = 15_000_000_000
    private let state = NIOLockedValueBox(State())

    /// For a fault whose end the caller will notice. Returns whether this has changed it.
    @discardableResult
    package func set(_ fault: StorageFault, _ isPresent: Bool) -> Bool {
        state.withLockedValue {
            isPresent ? $0.lasting.insert(fault).inserted : $0.lasting.remove(fault) != nil
        }
    }

    /// For a failed attempt: the fault is present while such attempts keep failing.
    func record(_ fault: StorageFault, at now: Instant = MonotonicClock.now()) {
        state.withLockedValue {
            let end = $0.failures[fault]?.at.advanced(by: Self.memory)
            $0.failures[fault] = (now, end.map { now < $0 } ?? false)
        }
    }

    func present(at now: Instant) -> [StorageFault] {
        state.withLockedValue { state in
            guard !state.lasting.isEmpty || !state.failures.isEmpty else { return [] }
            state.failures = state.failures.filter { now < $1.at.advanced(by: Self.memory) }
            return StorageFault.allCases.filter {
                state.lasting.contains($0) || state.failures[$0]?.isRepeated == true
            }
        }
    }

    package var present: [StorageFault] { present(at: MonotonicClock.now()) }
    package var isCopy: Bool { !present.contains(where: \.spoilsCopy) }
    var hasLostLog: Bool { state.withLockedValue { $0.lasting.contains(.lostLog) } }

    /// Whether copies have taken the place of the lost log.
    var hasSavedLog: Bool {
        get { state.withLockedValue(\.hasSavedLog) }
        set { state.withLockedValue { $0.hasSavedLog = newValue } }
    }
}

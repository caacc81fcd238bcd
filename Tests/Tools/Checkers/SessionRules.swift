// The timeouts and limits of the tested system that the session model needs. The caller provides
// them: they must never come from the tested code.

/// The rules of the tested system, in nanoseconds.
package struct SessionRules: Hashable, Sendable {
    /// Divides the idle timeout to give the touch granularity. A use is logged only if the last
    /// logged use is older than the granularity.
    package var granularityDivisor: UInt64
    /// The maximum touch granularity.
    package var granularityMax: UInt64
    /// How long an expired session is reported as expired instead of unknown.
    package var expiredGrace: UInt64
    /// The minimum time for which a revoked session is reported as revoked instead of unknown.
    package var tombstoneFloor: UInt64
    /// The maximum number of replies that a session keeps to deduplicate retries.
    package var requestsRemembered = 16

    package init(
        granularityDivisor: UInt64,
        granularityMax: UInt64,
        expiredGrace: UInt64,
        tombstoneFloor: UInt64
    ) {
        self.granularityDivisor = granularityDivisor
        self.granularityMax = granularityMax
        self.expiredGrace = expiredGrace
        self.tombstoneFloor = tombstoneFloor
    }

    func granularity(_ idle: UInt64) -> UInt64 { min(idle / granularityDivisor, granularityMax) }

    /// How long after its last logged use a session ends; `nil` without an idle timeout.
    func idleSpan(_ idle: UInt64) -> UInt64? {
        idle == 0 ? nil : saturatingAdd(idle, granularity(idle))
    }
}

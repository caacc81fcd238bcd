// Judges whether this node can serve its own clients now. It remembers seconds, not a probation:
//
//     symptom      clients must leave until
//     stalls       ten seconds have passed without one
//     slow disk    a write takes less than a second; a follower does not wait for its own disk
//     network      the symptom is gone, and full-size frames have reached a majority
//     unsteady     the same
//
// It must never send clients away unless a majority serves: a balancer could be left without nodes.

/// All times are milliseconds of a monotonic clock.
struct Service: Sendable {
    /// Without its clients, a node with too small a quota stalls less often.
    private static let calmAfterStalls = 10_000 - Symptoms.memory
    private static let stuckWrite = 1_000

    private var stalledAt: Int?
    /// The symptom since which no test has passed.
    private var untested: Ailment?
    private(set) var hasFailedTest = false

    /// Whether a peer's clients are probably served.
    static func isServing(_ peer: Vitals) -> Bool {
        peer.standing != .stopping && (peer.symptom == nil || peer.symptom == .slowDisk)
    }

    mutating func recordTest(hasPassed: Bool) {
        hasFailedTest = !hasPassed
        if hasPassed { untested = nil }
    }

    /// Whether a test is due. A node without clients has few large frames, and would look cured.
    func needsTest(_ own: Vitals) -> Bool {
        untested != nil || hasFailedTest || own.ailment == .network
    }

    /// Returns why this node's clients would wait; `nil` if they would not.
    mutating func obstacle(_ own: Vitals, at now: Int) -> Ailment? {
        switch own.symptom {
        case .stalls: stalledAt = now
        case .network, .unsteady: untested = own.symptom
        case .slowDisk where own.writeMilliseconds >= Self.stuckWrite: return .slowDisk
        case .slowDisk, nil: break
        }
        if let stalledAt, now - stalledAt < Self.calmAfterStalls { return .stalls }
        return hasFailedTest ? .network : untested
    }
}

// Event counts of a group since it was created. They are replicated, so every replica reports the
// same numbers, and a restored replica continues counting.

package struct Counters: Equatable, Sendable {
    package internal(set) var commands: UInt64 = 0
    package internal(set) var created: UInt64 = 0
    package internal(set) var touched: UInt64 = 0
    package internal(set) var revoked: UInt64 = 0
    /// Sessions revoked by their subject's session limit; also counted in `revoked`.
    package internal(set) var evicted: UInt64 = 0
    package internal(set) var sessionsExpired: UInt64 = 0
    package internal(set) var valuesExpired: UInt64 = 0
    /// New ids of existing sessions, by rotation or refresh.
    package internal(set) var rotated: UInt64 = 0

    /// All counters, in the order of the snapshot header.
    var words: [UInt64] {
        [commands, created, touched, revoked, evicted, sessionsExpired, valuesExpired, rotated]
    }

    package init() {}

    /// Restores the counters from `words`, which must have `wordCount` elements.
    init(words: [UInt64]) {
        precondition(words.count == Counters.wordCount)
        commands = words[0]
        created = words[1]
        touched = words[2]
        revoked = words[3]
        evicted = words[4]
        sessionsExpired = words[5]
        valuesExpired = words[6]
        rotated = words[7]
    }

    static let wordCount = 8
}

/// Current sizes of the group.
package struct Gauges: Equatable, Sendable {
    /// Plain values, including expired ones not yet removed.
    package var values: Int
    /// Sessions, including expired ones not yet removed.
    package var sessions: Int
    package var tombstones: Int
    /// Subjects with a session.
    package var subjects: Int
    /// Bytes of keys, values and sessions with their record headers.
    package var payloadBytes: Int
    /// Estimated total memory usage of the state.
    package var memoryBytes: Int
}

// Limits of client requests, with their reasons. They are at least as strict as the state machine's
// limits, so that an invalid request is rejected here if possible, with an error that says what to
// do.

import Keyspace
import StateMachine

package struct RequestBounds: Sendable {
    /// Maximum length of a key. Every key is kept in memory.
    package static let keyBytesMax = 4_096
    /// Maximum length of a subject (user id), which is stored with each session.
    package static let subjectBytesMax = 1_024
    /// Maximum size of a session, including its fields. Sessions are not meant for bulk data.
    package static let sessionBytesMax = 64 * 1024
    /// Maximum number of fields per session.
    package static let fieldsMax = 256
    package static let fieldNameBytesMax = 256
    /// Maximum length of an IP address, device label or revocation reason: short texts for display.
    package static let labelBytesMax = 256
    package static let agentBytesMax = 1_024
    /// Maximum length of a connection's name, which CLIENT LIST returns for each connection.
    package static let clientNameBytesMax = 256
    package static let userNameBytesMax = Limits.userNameBytes
    /// Maximum grace period in seconds, as enforced by the state machine.
    package static let graceSecondsMax = Int64(Limits.rotationGrace.count / 1_000)
    /// Minimum time in seconds for which the state machine remembers a revoked session.
    package static let rememberSecondsMin = Int64(Limits.tombstoneFloor.count / 1_000)
    /// The default number of sessions, or of events per group, in one reply.
    package static let pageDefault = 100
    static let eventsMax = Limits.eventsPerRead
    /// The sessions of a subject with more are listed on another thread. Each takes a microsecond.
    static let listedInTurnMax = 256
    /// Maximum names after `LIST ... FIELDS`: each is searched in each session.
    package static let listedFieldsMax = 16
    /// Maximum size of those fields in one reply. A default page of the largest sessions fits.
    static let listedFieldBytesMax = 8 * 1024 * 1024
    /// Maximum lease of a lock: ten minutes, enough for the work of any one request.
    package static let leaseMillisecondsMax: Int64 = 600_000
    /// Maximum idle or absolute timeout, in seconds: a hundred years. Longer ones are errors.
    package static let secondsMax: Int64 = 100 * 366 * 86_400

    /// Maximum size of a value; configurable.
    package var valueBytesMax: Int

    package init(valueBytesMax: Int) { self.valueBytesMax = valueBytesMax }
}

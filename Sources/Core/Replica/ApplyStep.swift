// The steps of applying an entry, which a replica reports before it runs them. If a step ends the
// process, the driver's last record names the cause.

package import RaftCore

package enum ApplyStep: Hashable, Sendable {
    /// The work of an entry before its commands: decoding, expiry and sweeps.
    case entry(LogPosition)
    /// The command of that entry that has `offset` commands before it.
    case command(offset: Int)
    /// The rest of the entry waits for a later turn.
    case paused
    case finished
}

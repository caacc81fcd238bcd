// The requests that the receiving node answers itself.

package import HoldfastWire
package import Keyspace

/// A request that is not routed by slot: the receiving node handles it. Only `members`, `backup`,
/// `transaction` and `script` may have to wait for a group.
package enum LocalCommand: Sendable {
    /// A request whose reply is known already.
    case reply(RESPValue)
    case hello(HelloRequest)
    case select(Int64)
    case transaction(TransactionCommand)
    case script(ScriptCommand)
    case subscription(SubscriptionCommand)
    case client(ClientCommand)
    case quit
    case reset
    case info([String])
    case command(CommandQuery)
    case configGet([GlobPattern])
    case time
    case cluster(ClusterQuery)
    case members(MembersCommand)
    case upgradeStatus
    case holdUpgrade
    case backup(BackupCommand)
    case authenticate(Credentials)
    /// `HOLDFAST NONCE`: returns the nonce that nodes and the CLI use to prove that they hold the
    /// cluster's keys.
    case nonce
    case pulse
    /// `HOLDFAST FROM`, with the id of a node.
    case forwardingNode(UInt64)
    case users(UsersQuery)
    case salt(user: [UInt8])
    case slowLog(SlowLogCommand)
    case report
    /// `HOLDFAST STOPPING`, or `HOLDFAST STAYING`.
    case announceStop(Bool)
    /// `LATENCY HISTOGRAM` for the named commands, or for all commands if the list is empty.
    case latencies([String])
}

package enum SlowLogCommand: Sendable {
    /// At most this many entries, the newest first.
    case list(Int)
    case count
    case reset
}

/// `ACL USERS` and `ACL LIST`.
package enum UsersQuery: Sendable {
    case names
    case rules
}

/// The user and password of a login.
package struct Credentials: Sendable {
    /// `nil` for the user `default`.
    package var user: [UInt8]?
    package var password: [UInt8]
}

package struct HelloRequest: Sendable {
    package var version: RESPVersion?
    /// Whether the requested protocol version is not supported.
    package var isVersionUnknown = false
    /// The credentials in the AUTH option.
    package var credentials: Credentials?
    package var name: [UInt8]?
    package var application: String?
}

package enum CommandQuery: Sendable {
    case all
    case count
    case info([String])
    case docs([String])
    case list
}

package enum ClusterQuery: Sendable {
    case slots
    case shards
    case nodes
    case info
    case myID
    case keySlot([UInt8])
}

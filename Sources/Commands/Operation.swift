// Represents a parsed request before it is executed. There are three kinds, depending on where it
// runs:
//
//   local        the receiving node, whatever the slot: PING, HELLO, CLUSTER ...
//   keyed        one shard group: a write (through the log), a read, or a validation
//   multiGroup   several groups: a command with many keys, DBSIZE, SCAN
//
// `RequestReader` creates an operation, the server routes and executes it, and `ReplyWriter`
// encodes the reply.
//
// A session id consists of a handle, which names the session, and a secret. An operation normally
// has only the secret's hash, the digest. It contains plain secrets in three cases:
//
//   - SESSION CREATE: the new id, for the reply.
//   - SESSION ROTATE: the old and the new id, for the reply.
//   - AUTH and HELLO: the password.

package import Bytes
package import HoldfastWire
package import StateMachine

/// A valid request. The rare cases are indirect, to keep the enum small.
package enum Operation: Sendable {
    indirect case local(LocalCommand)
    case keyed(KeyedOperation)
    indirect case multiGroup(MultiGroupOperation)

    static func keyed(slot: UInt16, action: Action) -> Operation {
        .keyed(KeyedOperation(slot: slot, action: action))
    }
}

/// A request for one group.
package struct KeyedOperation: Sendable {
    package var slot: UInt16
    package var action: Action

    package init(slot: UInt16, action: Action) {
        self.slot = slot
        self.action = action
    }

    /// Whether the operation writes. On one connection, reads may be reordered with reads, and
    /// writes may be pipelined, but a read and a write must stay in order.
    package var isWrite: Bool {
        if case .write = action { return true }
        return false
    }
}

/// The request to a group. Indirect, because it is large and passed through several queues.
package indirect enum Action: Sendable {
    case write(Command, ReplyFormat)
    case read(ReadAction)
    case validate(ValidateAction)
    /// `HOLDFAST BACKUP CUT`: ensures that a snapshot covers all writes acknowledged so far.
    case backup

    package var isBackup: Bool { if case .backup = self { true } else { false } }
}

/// The kind of reply that a write command expects.
package enum ReplyFormat: Sendable {
    /// SET and SETEX: OK, or null if the condition was not met. Also for changes of users and of
    /// the cluster level.
    case okOrNull
    /// SETNX: 1 if the value was stored, otherwise 0.
    case oneOrZero
    /// DEL, EXPIRE and PERSIST, and their variants.
    case integer
    /// SET with GET, GETDEL and GETEX: the old value, or null.
    case valueOrNull
    /// `SESSION CREATE`: a map that describes the session and includes this id.
    case createdSession(SessionID)
    /// `SESSION RENEW`: a map that describes the session.
    case renewedSession
    /// `SESSION ROTATE`: a map that describes the session and includes its new id. Indirect,
    /// because few writes are rotations.
    indirect case rotatedSession(RotationReply)
    /// `SESSION SET`, `UNSET`, `TAKE`, `LOCK`, `UNLOCK`, `CHALLENGE` and `PROVE`: the command's
    /// result, or null if the session does not exist or has ended.
    case nullIfNoSession
    /// `HOLDFAST POLICY SET`, `HOLDFAST POLICY END` and `HOLDFAST LOG`: OK, or a conflict with the
    /// stored policy's revision.
    case okOrPolicyConflict
    /// `SESSION REVOKE` and `REVOKEALL`: the number of sessions that were revoked.
    case revokedCount
}

/// A read from one group.
package enum ReadAction: Sendable {
    case get(Key)
    case getMany([Key])
    case exists([Key])
    case length(Key)
    case type(Key)
    case timeToLive(Key, TimeUnit)
    /// `SESSION LIST`: the sessions of one subject (user).
    case sessionsOfSubject([UInt8])
    /// DBSIZE of one group.
    case keyCount
    /// One page of one group's keys.
    case scan(ScanAction)
    case policies
    case users
    case events(EventsAction)
}

package enum TimeUnit: Sendable {
    case seconds
    case milliseconds
}

/// SCAN within one group.
package struct ScanAction: Sendable {
    /// The position in the group; 0 is its start.
    package var position: UInt64
    package var count: Int
    package var pattern: GlobPattern?
    /// `false` if the TYPE option names anything but `string`, the only supported type.
    package var includesStrings: Bool
}

/// `SESSION VALIDATE` and `GET`.
package struct ValidateAction: Sendable {
    package var handle: SessionHandle
    package var digest: SecretDigest
    package var purpose: ValidatePurpose
    /// The address and user agent of the client that presented the id.
    package var client = ClientInfo()
    package var fields: FieldSelection
    package var reply: ValidateReply
}

/// How to encode the result of a validation.
package enum ValidateReply: Sendable {
    /// `SESSION VALIDATE`: the status, and the requested fields.
    case status
    /// `SESSION GET`: only the fields; null if the session is not valid.
    case fields
}

/// The fields of a session to return.
package enum FieldSelection: Sendable {
    case none
    case all
    case named([[UInt8]])
}

/// A request that may involve several groups.
package enum MultiGroupOperation: Sendable {
    /// DEL, UNLINK, EXISTS, MGET: each key is sent to its group.
    case keys(MultiKeyCommand, [Key])
    /// DBSIZE.
    case count
    case scan(ScanCursor, ScanAction)
    case policy(PolicyCommand)
    /// Returns at most `count` events of each group.
    case events(EventCursor, count: Int, includesAdminEvents: Bool)
    /// `HOLDFAST UPGRADE FINALIZE`: raises the cluster level in every group.
    case raiseLevel(ClusterLevel)
    case users(UsersRequest)

    package var isWrite: Bool {
        switch self {
        case .keys(.delete, _), .policy(.set), .policy(.end), .raiseLevel,
            .users(.command):
            true
        case .keys, .count, .scan, .policy, .events, .users: false
        }
    }
}

/// Commands with any number of keys.
package enum MultiKeyCommand: Sendable {
    case delete
    case exists
    case get

    /// The command's name in requests to a single group.
    package var name: String {
        switch self {
        case .delete: "DEL"
        case .exists: "EXISTS"
        case .get: "MGET"
        }
    }

    /// Returns the request for one group.
    package func action(_ keys: [Key]) -> Action {
        switch self {
        case .delete: .write(.delete(keys), .integer)
        case .exists: .read(.exists(keys))
        case .get: .read(.getMany(keys))
        }
    }
}

/// A SCAN cursor: a group and a position in it. 0 is the start of the first group, and also the
/// cursor after the last group.
///
///     bit 63: 0 | bit 62: this group only | bits 32...47: group | bits 0...31: position
package struct ScanCursor: Sendable, Equatable {
    package var group: Int
    package var position: UInt64
    /// Set in requests between nodes, which scan a single group.
    package var isSingleGroup: Bool

    package init(group: Int, position: UInt64, isSingleGroup: Bool = false) {
        self.group = group
        self.position = position
        self.isSingleGroup = isSingleGroup
    }

    /// Returns `nil` if the number is not a valid cursor.
    package init?(rawValue: UInt64) {
        // Of the top 16 bits, only bit 62 may be set.
        guard rawValue >> 48 & ~0x4000 == 0 else { return nil }
        group = Int(rawValue >> 32 & 0xffff)
        position = rawValue & 0xffff_ffff
        isSingleGroup = rawValue >> 62 & 1 == 1
    }

    package var rawValue: UInt64 {
        (isSingleGroup ? 1 << 62 : 0) | UInt64(group) << 32 | position
    }
}

/// A request that is not routed by slot: the receiving node handles it. Only `members` and `backup`
/// may have to wait for a group.
package enum LocalCommand: Sendable {
    case ping([UInt8]?)
    case echo([UInt8])
    case hello(HelloRequest)
    case select(Int64)
    case client(ClientCommand)
    case quit
    case reset
    case info([String])
    case command(CommandQuery)
    case configGet([GlobPattern])
    case role
    case time
    /// READONLY and READWRITE: all nodes read linearizably, so these have no effect.
    case readMode
    case cluster(ClusterQuery)
    case members(MembersCommand)
    /// `HOLDFAST UPGRADE STATUS`.
    case upgradeStatus
    case backup(BackupCommand)
    /// A command on a key or session that cannot exist, with its reply.
    case absent(AbsentReply)
    case authenticate(Credentials)
    /// `HOLDFAST NONCE`: returns the nonce that nodes and the CLI use to prove that they hold the
    /// cluster's keys.
    case nonce
    /// The reply to `CLIENT HELP` and similar commands.
    case help([String])
    case users(UsersQuery)
    /// The salt of a user's password.
    case salt(user: [UInt8])
    case slowLog(SlowLogCommand)
    case latency(LatencyQuery)
}

package enum SlowLogCommand: Sendable {
    /// At most this many entries, the newest first.
    case list(Int)
    case count
    case reset
}

package enum LatencyQuery: Sendable {
    /// `LATENCY LATEST`. Holdfast records no latency events.
    case latest
    /// `LATENCY HISTOGRAM` for the named commands, or for all commands if the list is empty.
    case histogram([String])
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
}

package enum ClientCommand: Sendable {
    case id
    case name
    case setName([UInt8])
    /// SETINFO, NO-EVICT, NO-TOUCH: accepted without effect.
    case accepted
    case info
    case list
    /// ACL WHOAMI.
    case user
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

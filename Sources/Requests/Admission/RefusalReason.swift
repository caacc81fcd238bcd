// Why a node refuses a request before any group sees it, in the order in which it checks:
// `ClientState.admit` when the request is parsed, and `authorize` when it starts.

package import HoldfastWire

package enum RefusalReason: Error, Equatable {
    /// The request is malformed, unknown or too large, or not allowed in a transaction.
    case invalid(ErrorReply)
    case wrongPort
    /// The node has waited in vain to learn where database 0 is.
    case newCluster
    case subscriber(command: String)
    case tooManyClients
    case onlyForNodes(isLoggedIn: Bool)
    case noUsersYet
    case loginRequired
    case role(user: String, command: String)
    case removedNode
    case usersUnknown
    case changesOneGroup(object: String)
    /// With the databases that the client's application has.
    case foreignDatabase(application: String, [UInt8])
    case sharedByApplications(command: String)

    /// Whether another node, or this one a moment later, might serve the request.
    var isUnavailable: Bool { self == .newCluster || self == .removedNode || self == .usersUnknown }

    package var error: ErrorReply {
        switch self {
        case .invalid(let error): error
        case .wrongPort:
            ErrorReply("ERR this command is for operators; send it to the cluster port")
        case .newCluster: .notDone("UNAVAILABLE a new cluster needs all its nodes once")
        case .subscriber(let command):
            ErrorReply(
                "ERR Can't execute '\(command)': only (P|S)SUBSCRIBE / (P|S)UNSUBSCRIBE / "
                    + "PING / QUIT / RESET are allowed in this context"
            )
        case .tooManyClients: .tooManyClients
        case .onlyForNodes(let isLoggedIn):
            // NOAUTH prompts a node to log in and to repeat the request.
            ErrorReply(
                (isLoggedIn ? "NOPERM" : "NOAUTH")
                    + " only nodes with the cluster's keys may send this"
            )
        case .noUsersYet:
            ErrorReply(
                "NOAUTH the cluster has no users yet, so each node serves only clients on its "
                    + "own machine; add users with 'holdfast users add'"
            )
        case .loginRequired: ErrorReply("NOAUTH Authentication required.")
        case .role(let user, let command):
            ErrorReply("NOPERM User \(user) has no permissions to run the '\(command)' command")
        case .removedNode:
            .notDone("UNAVAILABLE this node was removed from the cluster, connect to another one")
        case .usersUnknown: .notDone("UNAVAILABLE this node does not know the cluster's users yet")
        case .changesOneGroup(let object):
            ErrorReply("NOPERM only nodes may change \(object) in one group; leave SLOT out")
        case .foreignDatabase(let name, []):
            ErrorReply("NOPERM the application '\(name)' has no database; see 'holdfast apps set'")
        case .foreignDatabase(let name, let own):
            ErrorReply(
                "NOPERM this database is not among those of the application '\(name)': "
                    + own.map(String.init).joined(separator: ",")
            )
        case .sharedByApplications(let command):
            ErrorReply(
                "NOPERM '\(command)' concerns all applications; only an operator may send it"
            )
        }
    }
}

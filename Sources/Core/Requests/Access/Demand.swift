// Describes a request to `AccessPolicy`: its row, and what its arguments add.

package import Commands
import HoldfastWire
import StateMachine

package struct Demand: Sendable {
    /// What a request concerns. A node that is no member serves none on `data`.
    enum Subject {
        case data
        /// The data of one slot, so that a client can follow a MOVED.
        case slot
        /// The list of users, or a user's login.
        case users
        /// The node, or the connection.
        case node
        /// The node's settings and warnings.
        case report

        var isAtNode: Bool { self != .data && self != .slot }
        var needsCurrentUsers: Bool { self != .node && self != .report }
    }

    /// A change in the form in which nodes forward it.
    enum Change: String {
        case users
        case policy = "a policy"
        case rule = "a rule"
        case level = "the cluster level"
    }

    package private(set) var access: Access
    private(set) var scope = CommandScope.shared
    private(set) var servesGateway = false
    private(set) var servesSupport: Bool
    /// Whether an option shows the values of fields, which closes the command to `support`.
    private(set) var readsFields = false
    private(set) var servesBackup = false
    private(set) var subject = Subject.data
    private(set) var change: Change?

    package init(_ access: Access, servesSupport: Bool = false) {
        (self.access, self.servesSupport) = (access, servesSupport)
    }

    init(_ command: CommandSpec) {
        access = command.access
        scope = command.scope
        servesGateway = command.row.traits.contains(.servesGateway)
        servesSupport = command.row.traits.contains(.servesSupport)
        servesBackup = command.row.traits.contains(.servesBackup)
    }

    init(_ command: CommandSpec, _ operation: Operation) {
        self.init(command)
        switch operation {
        case .local(let command): subject = command.subject
        case .multiGroup(let operation): access = operation.stricterAccess ?? access
        case .keyed(let step):
            if !step.isPinned { subject = .slot }
            if case .read(_, .sessions(_, _, withFields: true)) = step.action { readsFields = true }
            guard case .write(let command, _) = step.action else { return }
            // The count would show whether a field has a value.
            if case .revokeAll(let revoke) = command { readsFields = revoke.readsFields }
            change =
                switch command {
                case .audited(.user, by: _): .users
                case .setPolicy, .endPolicy: .policy
                case .sessionKeys: .rule
                case .raiseLevel: .level
                default: nil
                }
        }
    }
}

extension LocalCommand {
    fileprivate var subject: Demand.Subject {
        switch self {
        case .transaction, .script, .subscription: .data
        case .authenticate(let credentials): credentials.isClusterLogin ? .node : .users
        case .hello(let hello):
            hello.application != nil || hello.credentials?.isClusterLogin == false ? .users : .node
        case .users: .users
        case .report: .report
        case .reply, .select, .client, .quit, .reset, .info, .command, .configGet, .time, .cluster,
            .members, .upgradeStatus, .backup, .nonce, .pulse, .forwardingNode, .salt, .slowLog,
            .latencies, .holdUpgrade, .announceStop:
            .node
        }
    }
}

extension Credentials {
    /// Whether the credentials claim possession of the cluster's keys instead of naming a user.
    package var isClusterLogin: Bool { user == Array(NodeNames.user.utf8) }
}

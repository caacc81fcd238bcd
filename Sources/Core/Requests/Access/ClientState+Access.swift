// Asks `AccessPolicy` about a client's requests, and records and words its denials. Also keeps the
// client within the databases of its application.

package import Commands
package import HoldfastWire
import StateMachine

extension ClientState {
    package var isBeforeLogin: Bool { node.access.isBeforeLogin(principal) }
    package var isStranger: Bool { node.access.isStranger(principal) }
    package var isConfined: Bool { node.access.isConfined(principal) }
    package func has(_ access: Access) -> Bool { node.access.grants(access, to: principal) }

    /// Returns `nil` if the request may run.
    func authorize(_ request: ClientRequest) -> ErrorReply? {
        if let denial = node.access.denial(of: request.demand, for: principal) {
            // A refused request forfeits a place beyond the client limit (`ConnectionReserve`).
            if !principal.hasKeys { withdrawReservation() }
            return deny(denial, request)
        }
        guard request.demand.scope == .database, node.hasApplications || !application.isDefault,
            !isFromNode
        else { return nil }
        return authorize(database: database)
    }

    func authorize(database: UInt8) -> ErrorReply? {
        let own = reader.application.databases
        guard !own.contains(database) else { return nil }
        host.recordRefusedCommand(by: userName, from: origin.address)
        let name = node.applications.name(of: application)
        return ErrorReply(
            own.numbers.isEmpty
                ? "NOPERM the application '\(name)' has no database; see 'holdfast apps set'"
                : "NOPERM this database is not among those of the application '\(name)': "
                    + own.numbers.map(String.init).joined(separator: ",")
        )
    }

    /// Enters the application that HELLO names.
    package func choose(_ name: String) throws(ErrorReply) {
        let id = node.applications.id(named: name.utf8)
        if let denial = node.access.denial(ofEntering: id, from: application, for: principal) {
            throw deny(denial)
        }
        enter(try node.applications.require(name))
    }

    /// Returns the error for an unread request of a client that `isBeforeLogin`.
    package func refuseBeforeLogin() -> ErrorReply {
        deny(node.access.denial(of: Demand(.user), for: principal) ?? .loginRequired)
    }

    /// Whether a request waits for the current users: at most as long as it would for a leader.
    func mustWaitForUsers(_ request: ClientRequest) -> Bool {
        // The tool logs in only when told to, and must get a status during an outage.
        if hasMissedLogin, case .local(.authenticate) = request.operation { return false }
        return node.access.delays(request.demand, for: principal)
            && !node.isOverdue(since: request.tick)
    }

    private func deny(_ denial: Denial, _ request: ClientRequest? = nil) -> ErrorReply {
        if denial.isAudited { host.recordRefusedCommand(by: userName, from: origin.address) }
        if denial == .loginRequired || denial == .notLocal { hasMissedLogin = true }
        let command = request.map { CommandTable.names[$0.command] } ?? ""
        let text =
            switch denial {
            case .usersUnknown: ErrorReply.usersUnknown.text
            case .removedNode: ErrorReply.removedNode.text
            case .loginRequired: "NOAUTH Authentication required."
            case .notLocal:
                "NOAUTH the cluster has no users yet, so each node serves only clients on its "
                    + "own machine; add users with 'holdfast users add'"
            case .onlyForNodes:
                // NOAUTH prompts a node to log in and to repeat the request.
                (principal.isAnonymous ? "NOAUTH" : "NOPERM")
                    + " only nodes with the cluster's keys may send this"
            case .role
            where principal.proof == .user(.support) && request?.demand.readsFields == true:
                "NOPERM the role 'support' has no permissions to read fields; leave out "
                    + "the options FIELDS, WHERE and UPTO"
            case .role:
                "NOPERM User \(String(decoding: userName, as: UTF8.self)) has no permissions to "
                    + "run the '\(command)' command"
            case .oneGroup:
                "NOPERM only nodes may change \(request?.demand.change?.rawValue ?? "") in one "
                    + "group; leave SLOT out"
            case .foreignApplication: "NOPERM only an operator may choose an application"
            case .allApplications:
                "NOPERM '\(command)' concerns all applications; only an operator may send it"
            }
        return denial == .removedNode ? .removedNode : ErrorReply(text)
    }
}

extension ErrorReply {
    package static let usersUnknown = notDone(
        "UNAVAILABLE this node does not know the cluster's users yet"
    )

    /// Whether another node, or this one a moment later, might serve the request.
    var isUnavailable: Bool { code == "UNAVAILABLE" }
}

// `HOLDFAST USERS`, which manages the users of the cluster. These commands contain no password,
// only its hash: the verifier, which `holdfast users` computes (see `PasswordVerifier`).
//
// The first group stores the users. A node forwards `LIST` to it with `SLOT 0`, and a change as
// `HOLDFAST LOG`. `ADD` takes no `SLOT`, which would skip the check that the node has keys.

import Bytes
import HoldfastWire
package import StateMachine

package enum UsersRequest: Sendable {
    case list
    case command(UserCommand)

    /// The request for the group that stores the users.
    var action: Action {
        switch self {
        case .list:
            .read { machine in .array(machine.userList.map { $0.listed(machine.applications) }) }
        case .command(let command): .write(.user(command)) { $0.reply }
        }
    }
}

extension CommandTable {
    static let users: [CommandRow] = [
        .init(
            "HOLDFAST USERS subcommand [argument...]",
            "Manages the users of the cluster.",
            .admin
        ),
        .init(
            "HOLDFAST USERS LIST [SLOT slot]",
            "Lists the users.",
            .monitor,
            RequestReader.listUsers
        ),
        .init(
            "HOLDFAST USERS ADD name role verifier [APP name]",
            "Adds a user.",
            .admin,
            RequestReader.addUser
        ),
        .init(
            "HOLDFAST USERS CHANGE name [ROLE role] [STATE <ON|OFF>] [VERIFIER verifier] "
                + "[SLOT slot]",
            "Changes a user's role, state or password.",
            .admin,
            RequestReader.changeUser
        ),
        .init(
            "HOLDFAST USERS MOVE name application",
            "Lets a user belong to another application.",
            .admin,
            RequestReader.moveUser
        ),
        .init(
            "HOLDFAST USERS REMOVE name [SLOT slot]",
            "Removes a user.",
            .admin,
            RequestReader.removeUser
        ),
        .init(
            "HOLDFAST USERS PASSWORD name <ADD verifier|DISCARD <OLD|NEW>>",
            "Adds a second password, or discards one of two.",
            .admin,
            RequestReader.changePassword
        ),
        .init(
            "HOLDFAST USERS SALT name",
            "Returns the salt of a user's password.",
            .admin,
            RequestReader.readSalt
        ),
        .init(
            "HOLDFAST USERS MATCH name verifier",
            "Returns 1 if the user has this verifier.",
            .admin,
            RequestReader.matchVerifier
        ),
        .init(
            "HOLDFAST USERS REPLACED name [verifier]",
            "Returns the salts of a user's replaced passwords, or 1 if one had this verifier.",
            .admin,
            RequestReader.readReplaced
        ),
    ]
}

extension RequestReader {
    func listUsers(_ frame: RequestFrame) throws(ErrorReply) -> Operation {
        let (slot, end) = try trailingSlot(frame)
        guard end == 3 else { throw .arity("holdfast|users|list") }
        return try Self.operation(.list, slot)
    }

    func addUser(_ frame: RequestFrame) throws(ErrorReply) -> Operation {
        let user = User(
            name: try userName(frame, 3),
            role: try role(frame, 4),
            verifier: try verifier(frame, 5)
        )
        guard frame.count > 6 else { return .multiGroup(.users(.command(.add(user)))) }
        guard frame.count == 8, frame.equals(6, "APP") else { throw .syntax }
        let application = try applicationName(frame, 7)
        return .multiGroup(.users(.command(.addTo(application: application, user))))
    }

    func moveUser(_ frame: RequestFrame) throws(ErrorReply) -> Operation {
        let move = UserCommand.move(try userName(frame, 3), to: try applicationName(frame, 4))
        return .multiGroup(.users(.command(move)))
    }

    func changeUser(_ frame: RequestFrame) throws(ErrorReply) -> Operation {
        let (slot, end) = try trailingSlot(frame)
        guard end >= 4 else { throw .arity("holdfast|users|change") }
        var change = ChangeUser(name: try userName(frame, 3))
        var option = OptionCursor(frame, from: 4, to: end)
        while option.next() {
            switch option.keyword {
            case "ROLE": change.role = try role(frame, option.value())
            case "STATE": change.isEnabled = try option.choose("ON", or: "OFF")
            case "VERIFIER": change.verifier = try verifier(frame, option.value())
            default: throw .syntax
            }
        }
        return try Self.operation(.command(.change(change)), slot)
    }

    func removeUser(_ frame: RequestFrame) throws(ErrorReply) -> Operation {
        let (slot, end) = try trailingSlot(frame)
        guard end == 4 else { throw .arity("holdfast|users|remove") }
        return try Self.operation(.command(.remove(try userName(frame, 3))), slot)
    }

    func changePassword(_ frame: RequestFrame) throws(ErrorReply) -> Operation {
        let name = try userName(frame, 3)
        let step: PasswordStep
        if frame.equals(4, "ADD") {
            step = .add(try verifier(frame, 5))
        } else if frame.equals(4, "DISCARD"), frame.equals(5, "OLD") || frame.equals(5, "NEW") {
            step = frame.equals(5, "OLD") ? .discardOld : .discardNew
        } else {
            throw .syntax
        }
        return .multiGroup(.users(.command(.password(of: name, step))))
    }

    func readSalt(_ frame: RequestFrame) throws(ErrorReply) -> Operation {
        .local(.salt(user: Array(try userName(frame, 3))))
    }

    func matchVerifier(_ frame: RequestFrame) throws(ErrorReply) -> Operation {
        let (name, verifier) = (try userName(frame, 3), try verifier(frame, 4))
        return Self.read(user: name) { .number($0?.verifiers.count { $0 == verifier } ?? 0) }
    }

    func readReplaced(_ frame: RequestFrame) throws(ErrorReply) -> Operation {
        guard frame.count <= 5 else { throw .syntax }
        let sought = frame.count == 5 ? try verifier(frame, 4) : nil
        return Self.read(user: try userName(frame, 3)) { user in
            let replaced = user?.replacedVerifiers ?? []
            if let sought { return .number(replaced.contains(sought) ? 1 : 0) }
            // A generated password has no salt.
            return .array(
                replaced.map {
                    .bulk($0.split(separator: UInt8(ascii: "$")).dropFirst().dropLast().first ?? [])
                }
            )
        }
    }

    private static func read(
        user name: ArraySlice<UInt8>,
        _ reply: @escaping @Sendable (User?) -> RESPValue
    ) -> Operation {
        let action = Action.read { reply($0.userList.first { $0.name == name }) }
        return .keyed(KeyedOperation(slot: 0, action: action, reach: .anyNode))
    }

    private static func operation(
        _ request: UsersRequest,
        _ slot: UInt16?
    ) throws(ErrorReply) -> Operation {
        guard let slot else { return .multiGroup(.users(request)) }
        guard slot == 0 else { throw .syntax }
        return .keyed(slot: slot, action: request.action)
    }

    func userName(
        _ frame: RequestFrame,
        _ index: Int
    ) throws(ErrorReply) -> ArraySlice<UInt8> {
        let name = frame.bytes(index)
        // The prefix is reserved for nodes and the CLI, which log in with the cluster's keys.
        guard 1...Limits.userNameBytes ~= name.count,
            name.allSatisfy({ (0x21...0x7e).contains($0) }), !name.starts(with: "holdfast-".utf8)
        else {
            throw ErrorReply(
                "ERR a user's name has 1 to \(Limits.userNameBytes) visible ASCII characters, and "
                    + "does not begin with 'holdfast-'"
            )
        }
        return name[...]
    }

    private func role(_ frame: RequestFrame, _ index: Int) throws(ErrorReply) -> UserRole {
        let word = Self.excerpt(frame, index, ErrorReply.excerptBytesMax).lowercased()
        guard let role = UserRole(name: word) else {
            throw ErrorReply("ERR the role must be one of \(UserRole.allNames)")
        }
        return role
    }

    /// Reads a password verifier. Refuses a malformed one, because no password would match it.
    private func verifier(
        _ frame: RequestFrame,
        _ index: Int
    ) throws(ErrorReply) -> ArraySlice<UInt8> {
        let verifier = frame.bytes(index)
        guard verifier.count <= Limits.verifierBytes, Self.isVerifier(verifier) else {
            throw ErrorReply("ERR invalid password verifier; create it with 'holdfast users'")
        }
        return verifier[...]
    }

    /// Returns whether the text is `sha256$DIGEST` or `scrypt$SALT$DIGEST`, in lower-case
    /// hexadecimal and with a digest of 32 bytes.
    private static func isVerifier(_ text: [UInt8]) -> Bool {
        let parts = text.split(separator: UInt8(ascii: "$"), omittingEmptySubsequences: false)
        switch (String(decoding: parts[0], as: UTF8.self), parts.count) {
        case ("sha256", 2): return Hex.bytes(parts[1])?.count == 32
        case ("scrypt", 3): return Hex.bytes(parts[1]) != nil && Hex.bytes(parts[2])?.count == 32
        default: return false
        }
    }
}

extension UserRole {

    package init?(name: String) {
        guard let role = Self.allCases.first(where: { $0.name == name }) else { return nil }
        self = role
    }

    package static var allNames: String { allCases.map(\.name).joined(separator: ", ") }

    /// Returns whether users with this role may send a command.
    package func allows(_ access: Access) -> Bool {
        switch (self, access) {
        case (_, .node): false
        case (_, .anyone), (_, .user), (.operation, _): true
        case (.check, .checker), (.app, .checker), (.app, .app), (.monitor, .monitor): true
        case (.check, _), (.app, _), (.monitor, _), (.support, _), (.backup, _): false
        }
    }
}

extension User {
    fileprivate func listed(_ applications: ApplicationTable) -> RESPValue {
        .map(
            [
                .init("name", .bulk(name)), .init("role", .text(role.name)),
                .init("state", .text(isEnabled ? "on" : "off")),
                .init("passwords", .number(verifiers.count)),
            ]
                + (application == .default
                    ? [] : [.init("app", .text(applications.name(of: application)))])
        )
    }
}

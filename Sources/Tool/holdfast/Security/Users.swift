// Implements `holdfast users`: manages the users of the cluster. Passwords are never sent to a
// node, which gets only a verifier.

import ArgumentParser
import Bytes
import ClusterStatus
import Commands
import HoldfastAdmin
import NodeBasics
import Secrets
package import StateMachine

struct UsersCommand: AsyncParsableCommand {
    static let configuration = CommandConfiguration(
        commandName: "users",
        abstract: "Adds, changes, lists and removes the users of a cluster.",
        discussion: """
            Once there is a user, clients must log in. Roles: 'app' uses sessions and values, \
            'check' only validates sessions, 'monitor' reads the cluster's status, 'backup' \
            takes backups, 'operator' may do everything. \
            This tool needs no user if it can read the cluster's keys. Exit codes: \
            0 done, 1 refused, 69 no node answers, 78 the configuration is another cluster's.

            A change returns when every node that answers knows it. The others are named on \
            standard error.
            """,
        subcommands: [
            UsersAdd.self, UsersPassword.self, UsersRole.self, UsersMove.self, UsersDisable.self,
            UsersEnable.self,
            UsersRemove.self, UsersList.self,
        ]
    )
}

struct UserOptions: ParsableArguments {
    @OptionGroup var options: ClusterWideOptions

    @Argument(help: "The user's name.")
    var name: String

    /// Makes a change to a user, calls `show`, and waits until the nodes know the change. If
    /// `change` returns `false`, reports `problem` instead, or that the user is unknown.
    func change(
        orReport problem: String? = nil,
        _ change: (KnownCluster) async throws -> Bool,
        show: () -> Void
    ) async throws {
        let known = await options.cluster.discover()
        let watch = UserChangeWatch(before: await known.requireAccess())
        guard try await change(known) else {
            throw CommandFailure(problem ?? "no user '\(name)'; see 'holdfast users list'")
        }
        // Before the wait: an interruption must not lose a new password.
        show()
        await watch.finish(known, changing: "users")
    }

    /// Does the same for a subcommand of USERS, and prints the user's name with `result`.
    func send(_ verb: String, _ words: String..., saying result: String) async throws {
        try await change {
            try await $0.changeUser([verb, name] + words)
        } show: {
            options.show(["name": .text(name)], or: ["\(name) \(result)"])
        }
    }
}

/// A password from a file, or a generated one.
struct PasswordOptions: ParsableArguments {
    @Option(
        help: "A file with the new password. Default: a generated one, which is printed once.",
        completion: .file()
    )
    var newPasswordFile: String?

    @Flag(help: "Print only the generated password, as --password-file reads it.")
    var quiet = false

    /// Returns the password, and a function that returns its verifier. That needs no salt unless it
    /// is to share one.
    func resolve() -> (password: String, verifier: (_ salt: String?) -> String) {
        guard let newPasswordFile else {
            let new = PasswordVerifier.generate()
            return (new.password, { _ in new.verifier.text })
        }
        let password = readPassword(newPasswordFile)
        guard password.utf8.count >= UserSetting.passwordBytesMin else {
            fail(.usage("the password is shorter than \(UserSetting.passwordBytesMin) bytes"))
        }
        return (
            password, { PasswordVerifier.scrypt(password: Array(password.utf8), salt: $0).text }
        )
    }

    func show(_ password: String, of user: UserOptions, isSecond: Bool = false) {
        let (name, json) = (user.name, user.options.json)
        guard newPasswordFile == nil else {
            guard json || !quiet else { return }
            return printOutput(["name": .text(name)], if: json, else: "\(name): done")
        }
        let object: JSON = ["name": .text(name), "password": .text(password)]
        let line =
            json
            ? object.encoded
            : quiet ? password : "the password of \(name), shown only now: \(password)"
        printOutput(
            [line],
            adviceIfLost: "the new password is in effect but lost: "
                + (isSecond
                    ? "remove it with 'holdfast users password --discard-new'"
                    : "set another with 'holdfast users password'")
        )
    }
}

struct UsersAdd: AsyncParsableCommand {
    static let configuration = CommandConfiguration(
        commandName: "add",
        abstract: "Adds a user and prints the generated password."
    )

    @OptionGroup var user: UserOptions
    @OptionGroup var password: PasswordOptions

    @Option(help: "\(UserRole.allNames).")
    var role: UserRole

    @Option(name: .customLong("app"), help: "The user's application; needed if there are several.")
    var application: String?

    func run() async throws {
        let secret = password.resolve()
        let (name, role) = (user.name, role.name)
        try UserSetting(name: name, role: role, app: application).check(replacing: nil)
        if application == nil, !self.role.spansCluster,
            case let apps = try await user.options.cluster.connect().listing().apps.map(\.name),
            apps.count > 1
        {
            throw ValidationError(
                "name the user's application with --app: \(apps.joined(separator: ", "))"
            )
        }
        let problem =
            "the user '\(name)' exists already; 'holdfast users password' sets a new password"
        try await user.change(orReport: problem) {
            let app = application.map { ["APP", $0] } ?? []
            return try await $0.changeUser(["ADD", name, role, secret.verifier(nil)] + app)
        } show: {
            password.show(secret.password, of: user)
        }
    }
}

struct UsersPassword: AsyncParsableCommand {
    static let configuration = CommandConfiguration(
        commandName: "password",
        abstract: "Sets a user's password, and closes the connections that used another.",
        discussion: """
            To change a password without an outage, add the new one with --retain-current, give it \
            to all clients, and then run this with --discard-old. Without these flags the new \
            password replaces both.
            """
    )

    enum Step: EnumerableFlag {
        case retainCurrent, discardOld, discardNew

        static func help(for step: Step) -> ArgumentHelp? {
            switch step {
            case .retainCurrent: "Keep the present password valid too, and close no connection."
            case .discardOld: "Set no password: end the older of two, and its connections."
            case .discardNew: "Set no password: end the newer of two, and its connections."
            }
        }
    }

    @Flag var step: Step?

    @OptionGroup var user: UserOptions
    @OptionGroup var password: PasswordOptions

    func validate() throws {
        guard password.newPasswordFile == nil || step == nil || step == .retainCurrent else {
            throw ValidationError("--discard-old and --discard-new take no --new-password-file")
        }
    }

    func run() async throws {
        guard step == nil || step == .retainCurrent else {
            let which = step == .discardOld ? "OLD" : "NEW"
            return try await user.send("PASSWORD", "DISCARD", which, saying: "has one password")
        }
        let (name, secret) = (user.name, password.resolve())
        let isChosen = password.newPasswordFile != nil
        try await user.change { known in
            // A new verifier would close the connections, also for the same password.
            let stored =
                isChosen && step == nil
                ? try await known.verifier(of: name, for: secret.password) : nil
            if isChosen, stored == nil, try await known.hasReplaced(secret.password, of: name) {
                reportWarnings([
                    "this brings back a password that was replaced, and may have leaked"
                ])
            }
            guard step == nil else {
                // The two passwords share a salt.
                let verifier = try await secret.verifier(known.salt(of: name))
                return try await known.changeUser(["PASSWORD", name, "ADD", verifier])
            }
            let verifier = stored ?? secret.verifier(nil)
            return try await known.changeUser(["CHANGE", name, "VERIFIER", verifier])
        } show: {
            password.show(secret.password, of: user, isSecond: step != nil)
        }
    }
}

struct UsersRole: AsyncParsableCommand {
    static let configuration = CommandConfiguration(
        commandName: "role",
        abstract: "Changes the role of a user, and closes the user's connections."
    )

    @OptionGroup var user: UserOptions

    @Argument(help: "\(UserRole.allNames).")
    var role: UserRole

    func run() async throws {
        try await user.send("CHANGE", "ROLE", role.name, saying: "has the role \(role.name)")
    }
}

struct UsersMove: AsyncParsableCommand {
    static let configuration = CommandConfiguration(
        commandName: "move",
        abstract: "Moves a user to another application, and closes the user's connections.",
        discussion: "The sessions that the user has created stay in their application."
    )

    @OptionGroup var user: UserOptions

    @Argument(help: "The application, or 'default'.")
    var application: String

    func run() async throws {
        try await user.send("MOVE", application, saying: "belongs to \(application)")
    }
}

struct UsersDisable: AsyncParsableCommand {
    static let configuration = CommandConfiguration(
        commandName: "disable",
        abstract: "Disables a user, and closes the user's connections."
    )

    @OptionGroup var user: UserOptions

    func run() async throws {
        try await user.send("CHANGE", "STATE", "OFF", saying: "is disabled")
    }
}

struct UsersEnable: AsyncParsableCommand {
    static let configuration = CommandConfiguration(
        commandName: "enable",
        abstract: "Enables a disabled user."
    )

    @OptionGroup var user: UserOptions

    func run() async throws {
        try await user.send("CHANGE", "STATE", "ON", saying: "is enabled")
    }
}

struct UsersRemove: AsyncParsableCommand {
    static let configuration = CommandConfiguration(
        commandName: "remove",
        abstract: "Removes a user. Without users, each node serves only its own machine."
    )

    @OptionGroup var user: UserOptions

    func run() async throws { try await user.send("REMOVE", saying: "is removed") }
}

struct UsersList: AsyncParsableCommand {
    static let configuration = CommandConfiguration(
        commandName: "list",
        abstract: "Lists the users and their roles."
    )

    @OptionGroup var options: ClusterWideOptions

    func run() async throws {
        let users = try await options.cluster.connect().users()
        guard !options.json else {
            let items = users.map { user -> JSON in
                let item: JSON = [
                    "name": .text(user.name), "role": .text(user.role),
                    "enabled": .flag(user.isEnabled), "passwords": .number(user.passwordCount),
                ]
                return user.application.map { item + ["app": .text($0)] } ?? item
            }
            return printOutput(json: ["users": .list(items)])
        }
        if users.isEmpty {
            printOutput("no users: each node serves only its own machine, unless it has --insecure")
        }
        let rows = users.map { user in
            let state = user.isEnabled ? "" : "   disabled"
            let passwords = user.passwordCount > 1 ? "   two passwords" : ""
            let application = user.application.map { " of \($0)" } ?? ""
            return [user.name, user.role + application + state + passwords]
        }
        printOutput(columns(rows))
    }
}

extension UserRole: ExpressibleByArgument {
    package init?(argument: String) { self.init(name: argument.lowercased()) }
    package static var allValueStrings: [String] { allCases.map(\.name) }
}

extension UserChangeWatch {
    /// Waits until the nodes know a change, and names those that may not.
    func finish(_ known: KnownCluster, changing table: String) async {
        var watch = self
        await watch.wait(for: known)
        guard !watch.unconfirmed.isEmpty else { return }
        reportError(
            "the change is stored, but these nodes may use the previous \(table) until they "
                + "catch up: " + watch.unconfirmed.joined(separator: "; ")
        )
    }
}

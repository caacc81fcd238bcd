// Stores the users of a cluster, in its first shard group. The state machine only stores them; the
// nodes check passwords and rights.

import Bytes
import HoldfastWire
import Keyspace

/// The rights of a user.
package enum UserRole: UInt8, CaseIterable, Sendable {
    /// Validates sessions.
    case check = 1
    /// Uses sessions and values.
    case app = 2
    /// Reads the state of the cluster.
    case monitor = 3
    /// Has all rights.
    case operation = 4
    /// Finds and ends sessions.
    case support = 5
    /// Copies the sealed snapshots and log. From level 7 on.
    case backup = 6

    /// Whether the role is for the whole cluster, and not for one application.
    package var spansCluster: Bool { self == .monitor || self == .operation || self == .backup }

    /// The role's name in requests, replies and events. Replicas store it, so it never changes.
    package var name: String {
        switch self {
        case .check: "check"
        case .app: "app"
        case .monitor: "monitor"
        case .operation: "operator"
        case .support: "support"
        case .backup: "backup"
        }
    }
}

package struct User: Equatable, Sendable {
    package var name: ArraySlice<UInt8>
    package var role: UserRole
    package var isEnabled = true
    package var application = ApplicationID.default
    /// The hash against which a password is checked.
    package var verifier: ArraySlice<UInt8>
    /// The hash of the previous password, while that is still valid.
    package var oldVerifier: ArraySlice<UInt8>?
    /// The hashes of the passwords that have ended, the newest first. The tool asks for them, so
    /// that it brings no leaked password back.
    package var replacedVerifiers: [ArraySlice<UInt8>] = []

    package init(name: ArraySlice<UInt8>, role: UserRole, verifier: ArraySlice<UInt8>) {
        self.name = name
        self.role = role
        self.verifier = verifier
    }

    /// The hashes of all valid passwords, the newest first.
    package var verifiers: [ArraySlice<UInt8>] { [verifier] + (oldVerifier.map { [$0] } ?? []) }
}

/// A step in changing a password without locking out the clients that have the previous one.
package enum PasswordStep: Equatable, Sendable {
    /// Makes this verifier the new password, and keeps the present one valid.
    case add(ArraySlice<UInt8>)
    /// Completes the change. Does nothing if the user has one password.
    case discardOld
    /// Undoes the change. Does nothing if the user has one password.
    case discardNew
}

/// A change to an existing user; `nil` keeps a property.
package struct ChangeUser: Equatable, Sendable {
    package var name: ArraySlice<UInt8>
    package var role: UserRole?
    package var isEnabled: Bool?
    /// Replaces both passwords, if the user has two.
    package var verifier: ArraySlice<UInt8>?

    package init(name: ArraySlice<UInt8>) { self.name = name }
}

package enum UserCommand: Equatable, Sendable {
    case add(User)
    case change(ChangeUser)
    case remove(ArraySlice<UInt8>)
    /// Restricts each node to local clients until the first user is added.
    case close
    /// Requires cluster level 3.
    case password(of: ArraySlice<UInt8>, PasswordStep)
    /// This and the next case require cluster level 4.
    case addTo(application: String, User)
    case move(ArraySlice<UInt8>, to: String)
}

struct UserTable: Equatable, Sendable {
    /// Sorted by name.
    private(set) var all: [User] = []
    /// Whether nodes serve only local clients until the first user is added.
    private(set) var isClosed = false

    private func index(of name: ArraySlice<UInt8>) -> Int? { all.firstIndex { $0.name == name } }

    func user(named name: ArraySlice<UInt8>) -> User? { index(of: name).map { all[$0] } }

    /// Applies a change. Returns `notStored` if the user to add exists, or the user to change or
    /// remove does not.
    mutating func apply(
        _ command: UserCommand,
        _ applications: ApplicationTable,
        at level: ClusterLevel
    ) -> Outcome {
        do throws(ErrorReply) {
            switch command {
            case .add(let user): return add(user)
            case .addTo(let application, var user):
                user.application = try applications.require(application)
                try Self.check(user.role, in: user.application)
                return add(user)
            case .move(let name, let application):
                return try move(name, to: try applications.require(application))
            case .change(let change): return try self.change(change, at: level)
            case .remove(let name): return remove(name)
            case .close:
                isClosed = true
                return .ok
            case .password(let name, let step): return changePassword(of: name, step, at: level)
            }
        } catch {
            return .reply(RESPValue(error))
        }
    }

    /// Changes an application and moves its new users, or changes nothing.
    mutating func apply(_ change: ApplicationChange, to applications: inout ApplicationTable)
        -> Outcome
    {
        var (users, table) = (self, applications)
        do throws(ErrorReply) {
            let id = try table.apply(change, users: all)
            for name in change.settings.users where try users.move(name, to: id) != .ok {
                let shown = String(decoding: name, as: UTF8.self)
                throw ErrorReply("ERR there is no user '\(shown)'; see 'holdfast users list'")
            }
        } catch {
            return .reply(RESPValue(error))
        }
        (self, applications) = (users, table)
        return .ok
    }

    private static func check(_ role: UserRole, in application: ApplicationID) throws(ErrorReply) {
        guard role.spansCluster, application != .default else { return }
        throw ErrorReply(
            "ERR the role '\(role.name)' is for the whole cluster; a user of an application has "
                + "the role 'app' or 'check'"
        )
    }

    private mutating func move(_ name: ArraySlice<UInt8>, to application: ApplicationID)
        throws(ErrorReply) -> Outcome
    {
        guard let index = index(of: name) else { return .notStored }
        try Self.check(all[index].role, in: application)
        all[index].application = application
        return .ok
    }

    private mutating func add(_ user: User) -> Outcome {
        guard index(of: user.name) == nil else { return .notStored }
        guard all.count < Limits.users else { return .refused(.tooManyUsers) }
        var user = user
        // Copied: a slice would keep the entry's bytes in memory as long as the user.
        user.name = Array(user.name)[...]
        user.verifier = Array(user.verifier)[...]
        let next = all.firstIndex { user.name.lexicographicallyPrecedes($0.name) }
        all.insert(user, at: next ?? all.endIndex)
        return .ok
    }

    private mutating func change(_ change: ChangeUser, at level: ClusterLevel) throws(ErrorReply)
        -> Outcome
    {
        guard let index = index(of: change.name) else { return .notStored }
        var user = all[index]
        if let role = change.role {
            try Self.check(role, in: user.application)
            user.role = role
        }
        if let isEnabled = change.isEnabled { user.isEnabled = isEnabled }
        if let verifier = change.verifier {
            (user.verifier, user.oldVerifier) = (Array(verifier)[...], nil)
        }
        store(user, at: index, level)
        return .ok
    }

    /// Replaces a user, and remembers the passwords that end.
    private mutating func store(_ user: consuming User, at index: Int, _ level: ClusterLevel) {
        if level.has(.replacedPasswords) {
            let valid = user.verifiers
            let ended = (all[index].verifiers + user.replacedVerifiers).filter {
                !valid.contains($0)
            }
            user.replacedVerifiers = Array(ended.prefix(Limits.replacedPasswords))
        }
        all[index] = user
    }

    private mutating func changePassword(
        of name: ArraySlice<UInt8>,
        _ step: PasswordStep,
        at level: ClusterLevel
    ) -> Outcome {
        guard let index = index(of: name) else { return .notStored }
        var user = all[index]
        switch step {
        case .add(let verifier):
            guard verifier != user.verifier else { return .ok }
            // Clients may use either password, so neither is dropped unasked.
            guard user.oldVerifier == nil else { return .refused(.tooManyPasswords) }
            (user.verifier, user.oldVerifier) = (Array(verifier)[...], user.verifier)
        case .discardOld: user.oldVerifier = nil
        case .discardNew:
            (user.verifier, user.oldVerifier) = (user.oldVerifier ?? user.verifier, nil)
        }
        store(user, at: index, level)
        return .ok
    }

    private mutating func remove(_ name: ArraySlice<UInt8>) -> Outcome {
        guard let index = index(of: name) else { return .notStored }
        all.remove(at: index)
        return .ok
    }
}

// MARK: Encoding

// Names and verifiers are length-prefixed. The table, in a snapshot:
//
//     isClosed u8 | number of users, varint | name | role u8 | verifier | flags u8 | ...
//
// Flag 1: the user is enabled. Flag 2, from cluster level 3 on: the old verifier follows.
// Flag 4, from level 4 on: the application's number follows.
// Flag 8, from level 6 on: the number of replaced verifiers follows, and then each.
//
// A `UserCommand`, in the log, by its first byte:
//
//     1 add      name | role u8 | verifier
//     2 change   name | role u8 | isEnabled u8 | verifier
//     3 remove   name
//     4 close
//     5 add a password     name | verifier
//     6 discard the old    name
//     7 discard the new    name
//     8 add to an application   its name | name | role u8 | verifier
//     9 move                    name | the application's name

extension UserTable {
    func encode(into writer: inout ByteWriter) {
        writer.write(isClosed)
        writer.writeCount(all.count)
        for user in all {
            user.encode(into: &writer)
            var flags: UInt8 = (user.isEnabled ? 1 : 0) | (user.oldVerifier == nil ? 0 : 2)
            if !user.replacedVerifiers.isEmpty { flags |= 8 }
            writer.write(flags | (user.application == .default ? 0 : 4))
            if let old = user.oldVerifier { writer.writeLengthPrefixed(old) }
            if user.application != .default { writer.write(user.application.number) }
            guard flags & 8 != 0 else { continue }
            writer.writeCount(user.replacedVerifiers.count)
            for verifier in user.replacedVerifiers { writer.writeLengthPrefixed(verifier) }
        }
    }

    init(from reader: inout ByteReader, at level: ClusterLevel) throws(DecodeError) {
        isClosed = try reader.readFlag()
        let count = try reader.readCount(limit: Limits.users)
        for _ in 0..<count {
            var user = try User(from: &reader)
            let flags = try reader.readUInt8()
            guard flags <= (level < .third ? 1 : level < .fourth ? 3 : level < .sixth ? 7 : 15)
            else {
                throw .unknownTag(flags)
            }
            user.isEnabled = flags & 1 != 0
            if flags & 2 != 0 { user.oldVerifier = Array(try reader.readVerifier())[...] }
            if flags & 4 != 0 { user.application = try ApplicationID(from: &reader) }
            for _
                in 0..<(flags & 8 == 0 ? 0 : try reader.readCount(limit: Limits.replacedPasswords))
            {
                user.replacedVerifiers.append(Array(try reader.readVerifier())[...])
            }
            if let last = all.last, !last.name.lexicographicallyPrecedes(user.name) {
                throw .invalid("users out of order")
            }
            user.name = Array(user.name)[...]
            user.verifier = Array(user.verifier)[...]
            all.append(user)
        }
    }

    var digest: UInt64 {
        guard !all.isEmpty || isClosed else { return 0 }
        var writer = ByteWriter(capacity: 128 * all.count)
        encode(into: &writer)
        return DigestFunction.contribution(writer.bytes, deadline: nil)
    }
}

extension UserCommand {
    func encode(into writer: inout ByteWriter) {
        switch self {
        case .add(let user):
            writer.write(1 as UInt8)
            user.encode(into: &writer)
        case .change(let change):
            writer.write(2 as UInt8)
            change.encode(into: &writer)
        case .remove(let name):
            writer.write(3 as UInt8)
            writer.writeLengthPrefixed(name)
        case .close: writer.write(4 as UInt8)
        case .addTo(let application, let user):
            writer.write(8 as UInt8)
            writer.writeLengthPrefixed(ArraySlice(application.utf8))
            user.encode(into: &writer)
        case .move(let name, let application):
            writer.write(9 as UInt8)
            writer.writeLengthPrefixed(name)
            writer.writeLengthPrefixed(ArraySlice(application.utf8))
        case .password(let name, .add(let verifier)):
            writer.write(5 as UInt8)
            writer.writeLengthPrefixed(name)
            writer.writeLengthPrefixed(verifier)
        case .password(let name, let step):
            writer.write(UInt8(step == .discardOld ? 6 : 7))
            writer.writeLengthPrefixed(name)
        }
    }

    init(from reader: inout ByteReader) throws(DecodeError) {
        let kind = try reader.readUInt8()
        switch kind {
        case 1: self = .add(try User(from: &reader))
        case 2: self = .change(try ChangeUser(from: &reader))
        case 3: self = .remove(try reader.readUserName())
        case 4: self = .close
        case 5: self = .password(of: try reader.readUserName(), .add(try reader.readVerifier()))
        case 6: self = .password(of: try reader.readUserName(), .discardOld)
        case 7: self = .password(of: try reader.readUserName(), .discardNew)
        case 8: self = try .addTo(application: reader.readApplicationName(), User(from: &reader))
        case 9: self = try .move(reader.readUserName(), to: reader.readApplicationName())
        default: throw .unknownTag(kind)
        }
    }
}

extension User {
    func encode(into writer: inout ByteWriter) {
        writer.writeLengthPrefixed(name)
        writer.write(role.rawValue)
        writer.writeLengthPrefixed(verifier)
    }

    init(from reader: inout ByteReader) throws(DecodeError) {
        let name = try reader.readUserName()
        let role = try reader.readEnum(UserRole.self)
        self.init(name: name, role: role, verifier: try reader.readVerifier())
    }
}

extension ChangeUser {
    func encode(into writer: inout ByteWriter) {
        writer.writeLengthPrefixed(name)
        // Roles start at 1, so 0 can encode `nil`.
        writer.write(role?.rawValue ?? 0)
        // 0 disables the user, 1 enables it, and 2 leaves it unchanged.
        writer.write(isEnabled.map { $0 ? 1 : 0 } ?? 2 as UInt8)
        // A verifier is never empty, so empty means `nil`.
        writer.writeLengthPrefixed(verifier ?? [])
    }

    init(from reader: inout ByteReader) throws(DecodeError) {
        self.init(name: try reader.readUserName())
        let role = try reader.readUInt8()
        if role != 0 {
            guard let role = UserRole(rawValue: role) else { throw .unknownTag(role) }
            self.role = role
        }
        let state = try reader.readUInt8()
        guard state <= 2 else { throw .unknownTag(state) }
        isEnabled = state == 2 ? nil : state == 1
        let verifier = try reader.readLengthPrefixed(limit: Limits.verifierBytes)
        self.verifier = verifier.isEmpty ? nil : verifier
    }
}

extension ByteReader {
    mutating func readUserName() throws(DecodeError) -> ArraySlice<UInt8> {
        let name = try readLengthPrefixed(limit: Limits.userNameBytes)
        guard !name.isEmpty else { throw .invalid("a user without a name") }
        return name
    }

    fileprivate mutating func readVerifier() throws(DecodeError) -> ArraySlice<UInt8> {
        let verifier = try readLengthPrefixed(limit: Limits.verifierBytes)
        guard !verifier.isEmpty else { throw .invalid("a user without a password") }
        return verifier
    }
}

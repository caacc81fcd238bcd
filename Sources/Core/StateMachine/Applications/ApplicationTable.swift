// Stores the applications of a cluster in its first group, beside the users. Every node has that
// group, and keeps a copy of the table for its connections and its leaders.

package import Bytes
package import HoldfastWire
import Keyspace

/// The settings of an application; `nil` keeps one.
package struct ApplicationSettings: Equatable, Sendable {
    package var name: String
    /// Distinct numbers from 1 to 15.
    package var databases: [UInt8]?
    package var memoryBytesMax: Int?
    /// The users that move to it. In a step of their own, they would lose their database meanwhile.
    package var users: [ArraySlice<UInt8>] = []

    package init(name: String, databases: [UInt8]? = nil, memoryBytesMax: Int? = nil) {
        (self.name, self.databases, self.memoryBytesMax) = (name, databases, memoryBytesMax)
    }
}

package enum ApplicationChange: Equatable, Sendable {
    case add(ApplicationSettings)
    case set(ApplicationSettings)
    case remove(String)

    var settings: ApplicationSettings {
        switch self {
        case .add(let settings), .set(let settings): settings
        case .remove(let name): ApplicationSettings(name: name)
        }
    }
}

package struct ApplicationTable: Equatable, Sendable {
    /// By number.
    private var all = [Application(name: "default")]

    package init() {}

    /// Whether only the default application exists.
    package var isSingle: Bool { all.dropFirst().allSatisfy(\.isRemoved) }

    /// Those that are not removed.
    package var ids: [ApplicationID] {
        all.indices.filter { !all[$0].isRemoved }.compactMap(ApplicationID.init)
    }

    /// Returns `nil` if it is removed, or newer than this copy of the table.
    package subscript(id: ApplicationID) -> Application? {
        id.index < all.count && !all[id.index].isRemoved ? all[id.index] : nil
    }

    package func id(named name: some Sequence<UInt8>) -> ApplicationID? {
        all.firstIndex { !$0.isRemoved && $0.name.utf8.elementsEqual(name) }
            .flatMap(ApplicationID.init)
    }

    package func name(of id: ApplicationID) -> String {
        id.index < all.count ? all[id.index].name : "#\(id.number)"
    }

    package func owner(ofDatabase database: UInt8) -> ApplicationID {
        all.firstIndex { $0.databases.contains(database) }.flatMap(ApplicationID.init) ?? .default
    }

    package func application(of owner: EventOwner) -> ApplicationID {
        owner.application(self.owner(ofDatabase:))
    }

    package func scope(of id: ApplicationID) -> ApplicationScope {
        guard id == .default else {
            return ApplicationScope(id: id, databases: DatabaseSet(self[id]?.databases ?? []))
        }
        let taken = DatabaseSet(all.flatMap(\.databases))
        return ApplicationScope(id: id, databases: DatabaseSet(bits: ~taken.bits))
    }

    /// The limits on memory, as if one group had all data.
    package var quotas: [Quota] {
        ids.filter { all[$0.index].memoryBytesMax > 0 }.map {
            Quota(scope: scope(of: $0), bytes: all[$0.index].memoryBytesMax)
        }
    }

    // MARK: Changes

    /// Changes nothing if it throws. `ApplicationsPlan` checks what other groups store.
    @discardableResult
    package mutating func apply(_ change: ApplicationChange, users: [User] = []) throws(ErrorReply)
        -> ApplicationID
    {
        var changed = self
        let id: ApplicationID
        switch change {
        case .add(let settings):
            id = try changed.add(settings.name)
            try changed.set(settings, of: id)
        case .set(let settings):
            id = try require(settings.name)
            try changed.set(settings, of: id)
        case .remove(let name):
            id = try require(name)
            guard id != .default else {
                throw ErrorReply("ERR the default application cannot be removed")
            }
            if let user = users.first(where: { $0.application == id }) {
                throw ErrorReply(
                    "ERR the user '\(String(decoding: user.name, as: UTF8.self))' belongs to "
                        + "'\(name)'; remove or move its users first"
                )
            }
            changed.all[id.index] = Application(name: name, isRemoved: true)
        }
        self = changed
        return id
    }

    package func require(_ name: String) throws(ErrorReply) -> ApplicationID {
        guard let id = id(named: name.utf8) else {
            throw ErrorReply("ERR there is no application '\(name)'; see 'holdfast apps list'")
        }
        return id
    }

    /// A name that was removed gets its number back.
    private mutating func add(_ name: String) throws(ErrorReply) -> ApplicationID {
        guard id(named: name.utf8) == nil else {
            throw ErrorReply("ERR the application '\(name)' exists; 'holdfast apps set' changes it")
        }
        guard let id = ApplicationID(all.firstIndex { $0.name == name } ?? all.count) else {
            throw ErrorReply(
                "LIMIT the cluster has had \(ApplicationID.count) names of applications; use the "
                    + "name of a removed one"
            )
        }
        if id.index == all.count { all.append(Application(name: name)) }
        all[id.index].isRemoved = false
        return id
    }

    private mutating func set(_ settings: ApplicationSettings, of id: ApplicationID)
        throws(ErrorReply)
    {
        if let bytes = settings.memoryBytesMax { all[id.index].memoryBytesMax = bytes }
        guard let databases = settings.databases else { return }
        guard id != .default else {
            throw ErrorReply("ERR the default application has all databases that no other has")
        }
        for database in databases {
            let owner = owner(ofDatabase: database)
            guard owner != id, owner != .default else { continue }
            throw ErrorReply(
                "ERR database \(database) belongs to '\(name(of: owner))'; choose another"
            )
        }
        all[id.index].databases = databases
    }
}

// MARK: Encoding

// The table:   n | n x (settings | is removed u8), beginning with the default application
// Settings:    name | has databases u8 | length-prefixed numbers | has a limit u8 | bytes
// A change:    1 add, 2 set or 3 remove | settings
//              4 add or 5 set | settings | n | n x the name of a user

extension ApplicationTable {
    package func encode(into writer: inout ByteWriter) {
        writer.writeCount(all.count)
        for one in all {
            ApplicationSettings(
                name: one.name,
                databases: one.databases,
                memoryBytesMax: one.memoryBytesMax
            ).encode(into: &writer)
            writer.write(one.isRemoved)
        }
    }

    package init(from reader: inout ByteReader) throws(DecodeError) {
        all = try reader.readList(limit: ApplicationID.count, bytesMin: 5) {
            reader throws(DecodeError) in
            let settings = try ApplicationSettings(from: &reader)
            return Application(
                name: settings.name,
                databases: settings.databases ?? [],
                memoryBytesMax: settings.memoryBytesMax ?? 0,
                isRemoved: try reader.readFlag()
            )
        }
        let databases = all.flatMap(\.databases)
        guard all.first?.isRemoved == false, all[0].databases.isEmpty,
            Set(databases).count == databases.count, Set(all.map(\.name)).count == all.count
        else { throw .invalid("malformed applications") }
    }

    var digest: UInt64 {
        var writer = ByteWriter(capacity: 64 * all.count)
        encode(into: &writer)
        return DigestFunction.contribution(writer.bytes, deadline: nil)
    }
}

extension ApplicationSettings {
    fileprivate func encode(into writer: inout ByteWriter) {
        writer.writeLengthPrefixed(ArraySlice(name.utf8))
        writer.writeOptional(databases) { $0.writeLengthPrefixed($1[...]) }
        writer.writeOptional(memoryBytesMax) { $0.writeCount($1) }
    }

    fileprivate init(from reader: inout ByteReader) throws(DecodeError) {
        name = try reader.readApplicationName()
        if try reader.readFlag() {
            let numbers = Array(try reader.readLengthPrefixed(limit: Database.selectable))
            guard Set(numbers).count == numbers.count,
                numbers.allSatisfy({ 1..<Database.selectable ~= Int($0) })
            else { throw .invalid("malformed databases") }
            databases = numbers
        }
        if try reader.readFlag() { memoryBytesMax = try reader.readCount(limit: Quota.bytesMax) }
    }

    /// As in a request.
    var text: String {
        let list = databases.map { $0.map(String.init).joined(separator: ",") }
        return [list.map { "DATABASES \($0)" }, memoryBytesMax.map { "MAXMEMORY \($0)" }]
            .compactMap(\.self).joined(separator: " ")
    }
}

extension ApplicationChange {
    func encode(into writer: inout ByteWriter) {
        let users = settings.users
        let kind: UInt8 =
            switch self {
            case .add: users.isEmpty ? 1 : 4
            case .set: users.isEmpty ? 2 : 5
            case .remove: 3
            }
        writer.write(kind)
        settings.encode(into: &writer)
        guard !users.isEmpty else { return }
        writer.writeCount(users.count)
        for name in users { writer.writeLengthPrefixed(name) }
    }

    init(from reader: inout ByteReader) throws(DecodeError) {
        let kind = try reader.readUInt8()
        var settings = try ApplicationSettings(from: &reader)
        if kind == 4 || kind == 5 {
            for _ in 0..<(try reader.readCount(limit: Limits.users)) {
                settings.users.append(try reader.readUserName())
            }
            guard !settings.users.isEmpty else { throw .invalid("a move without users") }
        }
        switch kind {
        case 1, 4: self = .add(settings)
        case 2, 5: self = .set(settings)
        case 3: self = .remove(settings.name)
        default: throw .unknownTag(kind)
        }
    }
}

extension ByteReader {
    mutating func readApplicationName() throws(DecodeError) -> String {
        let name = try readLengthPrefixed(limit: Application.nameBytesMax)
        guard Application.isName(name) else { throw .invalid("malformed name of an application") }
        return String(decoding: name, as: UTF8.self)
    }
}

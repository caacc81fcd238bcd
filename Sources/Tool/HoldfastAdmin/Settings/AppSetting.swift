// An application as a setting, and as the cluster lists it.

package import Bytes
package import ClusterConfig
import ClusterStatus
import Commands
package import HoldfastWire

package struct AppSetting: Setting {
    var name: String
    var databases: [Int64]
    var memoryBytesMax: Int

    package init(name: String, databases: [Int64] = [], memoryBytesMax: Int = 0) {
        (self.name, self.databases, self.memoryBytesMax) = (name, databases, memoryBytesMax)
    }

    /// Reads `max-memory`.
    package static func memoryLimit(_ text: String) throws(InvalidValue) -> Int {
        try ByteSize(text, in: ApplicationsRequest.memoryLimits, allowsZero: true).bytes
    }

    package var title: String { "application '\(name)'" }

    package var properties: KeyValuePairs<String, JSON> {
        [
            "databases": databases.isEmpty ? .null : .list(databases.map(JSON.integer)),
            "max-memory": memoryBytesMax == 0
                ? .null : .text(ByteSize(bytes: memoryBytesMax).exactText),
        ]
    }

    /// Names the databases only if they change, since that needs all nodes.
    func subcommand(replacing old: Self?) -> [String] {
        let list = ["DATABASES", databases.map(String.init).joined(separator: ",")]
        return ["APPS", old == nil ? "ADD" : "SET", name, "MAXMEMORY", "\(memoryBytesMax)"]
            + (databases == old?.databases ?? [] ? [] : list)
    }

    /// Names the rules of databases that change hands. They stay, because a middleware may move
    /// with its database.
    package func review(replacing old: Self?, in stored: Settings) -> [String] {
        let moved = Set(databases).symmetricDifference(old?.databases ?? [])
        return stored.rules.filter { moved.contains(Int64($0.database)) }.map { rule in
            "database \(rule.database) keeps its rule '\(rule.prefix)', which drops writes to "
                + "deleted keys (\(rule.marks) now). If its owner has no such sessions: 'holdfast "
                + "session-keys remove PREFIX --database \(rule.database)'"
        }
    }
}

extension AppSetting {
    package init(_ listed: ListedApp) {
        self.init(name: listed.name, memoryBytesMax: listed.number("max-memory"))
        if name != "default" { databases = listed.databases }
    }
}

/// The reply to HOLDFAST APPS LIST.
package struct AppListing: Sendable {
    package let apps: [ListedApp]
    package let databasesWithKeys: [Int64]

    package init?(_ reply: RESPValue) {
        let fields = ReplyFields(reply)
        guard case .array(let apps)? = fields["apps"],
            case .array(let databases)? = fields["databases"]
        else { return nil }
        self.apps = apps.map { ListedApp(fields: ReplyFields($0)) }
        databasesWithKeys = databases.compactMap { ReplyFields($0).number("database") }
            .map(Int64.init(clamping:))
    }

    package subscript(name: String) -> ListedApp? { apps.first { $0.name == name } }

    /// Throws if a database of `old` has gone to `default` with keys. The cluster had looked for
    /// them while the application could still write.
    package func checkReturns(of old: AppSetting) throws(AdminFailure) {
        let returned = old.databases.filter { self["default"]?.databases.contains($0) == true }
        guard let database = returned.first(where: databasesWithKeys.contains) else { return }
        throw .refused(
            "the change is stored, but database \(database) got keys while it went to 'default'. "
                + "If they belong to '\(old.name)', give it that database again"
        )
    }
}

package struct ListedApp: Sendable {
    let fields: ReplyFields

    package var name: String { fields.text("name") ?? "?" }
    package var sessions: Int { number("sessions") }
    package var keys: Int { number("keys") }

    package func number(_ name: String) -> Int { Int(clamping: fields.number(name) ?? 0) }

    package var databases: [Int64] {
        guard case .array(let items)? = fields["databases"] else { return [] }
        return items.compactMap { if case .integer(let number) = $0 { number } else { nil } }
    }
}

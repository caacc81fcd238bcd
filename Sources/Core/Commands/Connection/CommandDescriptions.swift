// Answers COMMAND and its subcommands from the command table, in the formats of Redis 7.

package import HoldfastWire

extension CommandQuery {
    /// The commands that a query can name, such as `get` and `session|create`.
    private static let named = CommandTable.all + CommandTable.all.flatMap(\.subcommands)

    package var reply: RESPValue {
        let all = CommandTable.all
        switch self {
        case .all: return .array(all.map(\.info))
        case .count: return .number(all.count)
        case .list: return .array(all.map { .text($0.name) })
        case .info(let names):
            // Shared, because a request may name a command a million times.
            let entries = Dictionary(
                uniqueKeysWithValues: Self.named.map { ($0.fullName, $0.info) }
            )
            return .array(names.map { entries[$0.lowercased()] ?? .null })
        case .docs(let names):
            // Each command once: otherwise a small request could ask for gigabytes.
            let wanted = Set(names.map { $0.lowercased() })
            return .map(
                (names.isEmpty ? all : Self.named.filter { wanted.contains($0.fullName) }).map(
                    \.docs
                )
            )
        }
    }
}

extension CommandSpec {
    fileprivate var fullName: String { CommandTable.names[number] }

    /// The command's ten-element entry. ACL categories, tips, key specifications and subcommands
    /// are left empty.
    fileprivate var info: RESPValue {
        let keys = row.syntax.shape.keys
        return .array([
            .text(fullName), .number(row.syntax.shape.arity), .set(row.flags.map(RESPValue.status)),
            .number(keys.first), .number(keys.last), .number(keys.step),
            .array([]), .array([]), .array([]), .array([]),
        ])
    }

    fileprivate var docs: RESPPair {
        var pairs: [RESPPair] = [
            .init("summary", .text(row.summary)), .init("group", .text(group)),
        ]
        var arguments = row.syntax.arguments
        if !subcommands.isEmpty, row.syntax.path.count == 1 {
            pairs.append(.init("subcommands", .map(subcommands.map(\.docs))))
            arguments = []
        } else if !subcommands.isEmpty {
            // Redis has one level of subcommands, and redis-cli relies on that.
            let choices = subcommands.map { $0.row.syntax.text.split(separator: " ").dropFirst(2) }
            arguments =
                CommandSyntax(
                    "<\(choices.map { $0.joined(separator: " ") }.joined(separator: "|"))>"
                ).arguments
        }
        if !arguments.isEmpty { pairs.append(.init("arguments", .array(arguments.map(\.docs)))) }
        return RESPPair(key: .text(fullName), value: .map(pairs))
    }
}

extension CommandSyntax.Argument {
    fileprivate var docs: RESPValue {
        var pairs: [RESPPair] = [.init("name", .text(name)), .init("type", .text(kind.rawValue))]
        if let keyword { pairs.append(.init("token", .text(keyword))) }
        let flags = (isOptional ? ["optional"] : []) + (isRepeated ? ["multiple"] : [])
        if !flags.isEmpty { pairs.append(.init("flags", .set(flags.map(RESPValue.status)))) }
        if !parts.isEmpty { pairs.append(.init("arguments", .array(parts.map(\.docs)))) }
        return .map(pairs)
    }
}

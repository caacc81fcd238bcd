// Answers COMMAND and its subcommands from the command table, in the formats of Redis 7.

package import HoldfastWire

extension CommandQuery {
    package var reply: RESPValue {
        let all = CommandTable.all
        switch self {
        case .all: return .array(all.map(\.info))
        case .count: return .number(all.count)
        case .list: return .array(all.map { .text($0.name) })
        case .info(let names):
            // Shared, because a request may name a command a million times.
            let entries = Dictionary(uniqueKeysWithValues: all.map { ($0.number, $0.info) })
            return .array(
                names.map {
                    CommandTable.spec(named: $0.utf8).flatMap { entries[$0.number] } ?? .null
                }
            )
        case .docs(let names):
            // Each command once: otherwise a small request could ask for gigabytes.
            let numbers = Set(names.compactMap { CommandTable.spec(named: $0.utf8)?.number })
            return .map(all.filter { names.isEmpty || numbers.contains($0.number) }.map(\.docs))
        }
    }
}

extension CommandSpec {
    /// The command's ten-element entry. ACL categories, tips, key specifications and subcommands
    /// are left empty.
    fileprivate var info: RESPValue {
        let keys = row.syntax.shape.keys
        return .array([
            .text(name), .number(row.syntax.shape.arity), .set(row.flags.map(RESPValue.status)),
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
        return RESPPair(key: .text(CommandTable.names[number]), value: .map(pairs))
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

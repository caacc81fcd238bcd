// Reads the line that describes a command's arguments, so that arity, key positions, HELP, COMMAND
// DOCS and the reference page cannot disagree:
//
//     SESSION CREATE subject [IDLE seconds] [MAX count <REJECT|EVICT>] [SET <field value>...]
//
// The leading words in capitals name the command. Later ones are keywords, and the other words are
// values. `[ ]` is optional, `< >` groups, `|` separates alternatives, and `...` repeats what
// precedes it. A value with one of the `keyNames` decides the slot.

/// The name and the arguments of a command.
package struct CommandSyntax: Sendable {
    /// The kinds of arguments, named as in Redis' COMMAND DOCS.
    package enum Kind: String, Sendable {
        case key, string, block, oneof
        case keyword = "pure-token"
    }

    package struct Argument: Sendable {
        package var kind: Kind
        package var name: String
        /// The keyword that the argument is, or begins with.
        package var keyword: String?
        package var isOptional = false
        package var isRepeated = false
        /// The parts of a `block`, or the alternatives of a `oneof`.
        package var parts: [Argument] = []
    }

    package let text: String
    /// The command's name, followed by those of its subcommands, in lower case.
    package let path: [String]
    package let arguments: [Argument]
    package let shape: CommandShape

    private static let keyNames = ["key", "newkey", "source", "destination"]

    /// Reads a line of a command table.
    package init(_ text: String) {
        var spaced = ""
        for character in text.replacing("...", with: " ... ") {
            spaced += "[]<>|".contains(character) ? " \(character) " : "\(character)"
        }
        var words = spaced.split(separator: " ").map(String.init)[...]
        self.text = text
        path = words.prefix { $0.first?.isUppercase == true }.map { $0.lowercased() }
        words.removeFirst(path.count)
        arguments = Self.readSequence(&words)
        precondition(words.isEmpty, "unbalanced brackets")
        let (count, isFixed) = Self.width(of: arguments)
        let arity = isFixed ? path.count + count : -(path.count + count)
        shape = CommandShape(arity: arity, keys: Self.keys(in: arguments, from: path.count))
    }

    private static func readSequence(_ words: inout ArraySlice<String>) -> [Argument] {
        var arguments: [Argument] = []
        while let word = words.first, !["]", ">", "|"].contains(word) {
            words.removeFirst()
            if word == "..." {
                arguments[arguments.count - 1].isRepeated = true
            } else if word == "[" || word == "<" {
                var alternatives = [joined(readSequence(&words))]
                while words.popFirst() == "|" { alternatives.append(joined(readSequence(&words))) }
                arguments.append(group(.oneof, alternatives))
                arguments[arguments.count - 1].isOptional = word == "["
            } else if word.first?.isLowercase == true {
                arguments.append(
                    Argument(kind: keyNames.contains(word) ? .key : .string, name: word)
                )
            } else {
                arguments.append(Argument(kind: .keyword, name: word.lowercased(), keyword: word))
            }
        }
        return arguments
    }

    /// Returns a sequence as one argument. A leading keyword becomes the keyword of the rest.
    private static func joined(_ parts: [Argument]) -> Argument {
        guard parts.count > 1, parts[0].kind == .keyword else { return group(.block, parts) }
        var rest = group(.block, Array(parts.dropFirst()))
        guard rest.keyword == nil, !rest.isOptional else { return group(.block, parts) }
        rest.keyword = parts[0].keyword
        return rest
    }

    private static func group(_ kind: Kind, _ parts: [Argument]) -> Argument {
        guard parts.count > 1 else { return parts[0] }
        return Argument(kind: kind, name: parts.map(\.name).joined(separator: "-"), parts: parts)
    }

    /// Returns the fewest words that the arguments take, and whether they never take more.
    private static func width(of arguments: [Argument]) -> (count: Int, isFixed: Bool) {
        var total = (count: 0, isFixed: true)
        for argument in arguments {
            var own = argument.kind == .block ? width(of: argument.parts) : (1, true)
            if argument.kind == .oneof {
                let all = argument.parts.map { width(of: [$0]) }
                let fewest = all.map(\.count).min() ?? 0
                own = (fewest, all.allSatisfy { $0 == (fewest, true) })
            }
            if argument.kind != .keyword, argument.keyword != nil { own.0 += 1 }
            total.count += argument.isOptional ? 0 : own.0
            total.isFixed = total.isFixed && own.1 && !argument.isOptional && !argument.isRepeated
        }
        return total
    }

    private static func keys(in arguments: [Argument], from start: Int) -> (Int, Int, Int) {
        let found = arguments.indices.filter {
            (arguments[$0].parts.first ?? arguments[$0]).kind == .key
        }
        guard let first = found.first, let last = found.last else { return (0, 0, 0) }
        guard arguments[last].isRepeated else { return (start + first, start + last, 1) }
        return (start + first, -1, max(arguments[last].parts.count, 1))
    }
}

/// What each request needs of a syntax. It has no references, which all threads would contend for.
package struct CommandShape: Sendable {
    /// The number of arguments, including the names. As in Redis, -N means at least N.
    package let arity: Int
    /// The positions of the keys, as in Redis: `last` is -1 if they repeat to the end. All are zero
    /// if there is no key.
    package let keys: (first: Int, last: Int, step: Int)

    /// Returns whether a request may have `count` arguments. A repeated key needs all that go with
    /// it.
    package func allows(_ count: Int) -> Bool {
        guard arity < 0 else { return count == arity }
        return count >= -arity && (keys.last >= 0 || (count - keys.first).isMultiple(of: keys.step))
    }

    /// Returns the positions of the keys in a request of `count` arguments.
    package func keyPositions(of count: Int) -> StrideTo<Int> {
        let end = keys.last < 0 ? count : keys.first == 0 ? 0 : keys.last + 1
        return stride(from: keys.first, to: end, by: max(keys.step, 1))
    }
}

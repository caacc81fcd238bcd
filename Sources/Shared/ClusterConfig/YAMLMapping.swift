// Reads typed values from one mapping of a YAML file. Each method checks the value and reports an
// invalid one with its line. `finish` rejects keys that were not read, so that a misspelled setting
// is not silently ignored. A key whose value is null counts as absent.

import TextFiles

package struct YAMLMapping {
    let file: String
    /// The path of this mapping, for messages: "timing", "nodes[2]"; empty for the whole file.
    private let path: String
    package let line: Int?
    private let values: [String: YAMLNode]
    private let keys: [(name: String, line: Int?)]
    private var consumedKeys: Set<String> = []

    init(_ node: YAMLNode, file: String, path: String) throws(ConfigurationError) {
        self.file = file
        self.path = path
        line = node.line
        guard case .mapping(let mapping) = node.value else {
            throw ConfigurationError(
                file: file,
                line: node.line,
                problem: "\(path.isEmpty ? "the file" : "'\(path)'") must hold keys and values"
            )
        }
        var values: [String: YAMLNode] = [:]
        var keys: [(name: String, line: Int?)] = []
        for (key, value) in mapping {
            guard let name = key.text else {
                throw ConfigurationError(
                    file: file,
                    line: key.line,
                    problem: "a key must be a string"
                )
            }
            if !value.isNull { values[name] = value }
            keys.append((name, key.line))
        }
        self.values = values
        self.keys = keys
    }

    /// Reads a whole file.
    package init(path: String) throws(ConfigurationError) {
        let text = try ClusterConfiguration.read(path)
        try self.init(YAMLNode(parsing: text, file: path), file: path, path: "")
    }

    /// Returns an error that names `key` and the line of its value.
    package func error(_ key: String, _ problem: String) -> ConfigurationError {
        let line = values[key]?.line ?? keys.first { $0.name == key }?.line ?? line
        return ConfigurationError(file: file, line: line, problem: "'\(fullPath(key))' \(problem)")
    }

    private func fullPath(_ key: String) -> String { path.isEmpty ? key : "\(path).\(key)" }

    // MARK: Values

    package func isNull(_ key: String) -> Bool {
        values[key] == nil && keys.contains { $0.name == key }
    }

    /// Reads a string; `nil` if the key is absent.
    package mutating func text(_ key: String) throws(ConfigurationError) -> String? {
        consumedKeys.insert(key)
        guard let node = values[key] else { return nil }
        guard let text = node.text, !text.isEmpty else {
            throw error(key, "must be a non-empty string")
        }
        return text
    }

    /// Reads a list of strings, the first of which must not be empty; `nil` if the key is absent.
    /// The error for any other value shows `example`.
    package mutating func texts(
        _ key: String,
        example: String,
        canBeEmpty: Bool = false
    ) throws(ConfigurationError) -> [String]? {
        consumedKeys.insert(key)
        guard let node = values[key] else { return nil }
        if canBeEmpty, node.items?.isEmpty == true { return [] }
        guard node.items?.contains(where: \.isNull) != true else {
            throw error(
                key,
                "has an item without a value: remove it, or put 'null' or '~' in quotes"
            )
        }
        let texts = node.items?.compactMap(\.text) ?? []
        guard let first = texts.first, !first.isEmpty, texts.count == node.items?.count else {
            throw error(key, "must be a list of strings, such as '\(example)'")
        }
        return texts
    }

    package mutating func requiredText(_ key: String) throws(ConfigurationError) -> String {
        guard let text = try text(key) else { throw missing(key) }
        return text
    }

    /// Returns the error for a required key that is absent. If an unread key is similar, the error
    /// reports that as a misspelling.
    package func missing(_ key: String, _ problem: String = "is missing") -> ConfigurationError {
        if isNull(key) { return error(key, "needs a value") }
        let unread = keys.filter { !consumedKeys.contains($0.name) }
        guard let nearest = Spelling.nearest(to: key, among: unread.map(\.name)) else {
            return error(key, problem)
        }
        return unknown(nearest, "did you mean '\(key)'?")
    }

    private func unknown(_ key: String, _ advice: String) -> ConfigurationError {
        let line = keys.first { $0.name == key }?.line
        return .init(file: file, line: line, problem: "'\(fullPath(key))' is not known; \(advice)")
    }

    /// Reads a string, and converts it; `nil` if the key is absent.
    package mutating func value<Value>(
        _ key: String,
        _ convert: (String) throws(InvalidValue) -> Value
    ) throws(ConfigurationError) -> Value? {
        guard let text = try text(key) else { return nil }
        do { return try convert(text) } catch { throw self.error(key, error.problem) }
    }

    /// Reads one of `words`, in any letter case; `nil` if the key is absent.
    package mutating func choice(_ key: String, of words: [String]) throws(ConfigurationError)
        -> String?
    {
        guard let text = try text(key) else { return nil }
        let spellings = [text.lowercased(), Self.switches[text.lowercased()]]
        if let word = words.first(where: spellings.contains) { return word }
        let others = words.dropLast().joined(separator: "', '")
        throw error(key, "must be '\(others)' or '\(words[words.count - 1])', not '\(text)'")
    }

    mutating func choice<Value: CaseIterable & RawRepresentable<String>>(_ key: String)
        throws(ConfigurationError) -> Value?
    {
        try choice(key, of: Value.allCases.map(\.rawValue)).flatMap(Value.init)
    }

    /// Reads a path, which may be relative to the file; `nil` if the key is absent.
    package mutating func path(_ key: String) throws(ConfigurationError) -> String? {
        try text(key).map { $0.utf8.starts(with: "/".utf8) ? $0 : splitPath(file).directory + $0 }
    }

    /// Reads a string without spaces, of at most 255 bytes: a name or a host.
    mutating func requiredWord(_ key: String) throws(ConfigurationError) -> String {
        guard let word = try word(key) else { throw missing(key) }
        return word
    }

    /// Reads a string without spaces; `nil` if the key is absent.
    mutating func word(_ key: String) throws(ConfigurationError) -> String? {
        guard let text = try text(key) else { return nil }
        guard text.utf8.count <= 255, text.utf8.allSatisfy({ $0 > 0x20 && $0 != 0x7f }) else {
            throw error(key, "must be one word of at most 255 bytes")
        }
        return text
    }

    /// Reads a host name or address without a port; `nil` if the key is absent.
    mutating func host(_ key: String) throws(ConfigurationError) -> String? {
        try word(key) == nil ? nil : value(key, HostName.parse)
    }

    mutating func requiredHost(_ key: String) throws(ConfigurationError) -> String {
        guard let host = try host(key) else { throw missing(key) }
        return host
    }

    /// Reads a whole number in `range`; `nil` if the key is absent.
    package mutating func number(
        _ key: String,
        in range: ClosedRange<Int>
    ) throws(ConfigurationError) -> Int? {
        guard let text = try text(key) else { return nil }
        guard let number = Int(text), range.contains(number) else {
            throw error(
                key,
                "must be a whole number from \(range.lowerBound) to \(range.upperBound), "
                    + "not '\(text)'"
            )
        }
        return number
    }

    mutating func requiredNumber(
        _ key: String,
        in range: ClosedRange<Int>
    ) throws(ConfigurationError) -> Int {
        guard let number = try number(key, in: range) else { throw missing(key) }
        return number
    }

    /// Reads a duration such as `50ms` or `5s`, in milliseconds; `nil` if the key is absent.
    mutating func duration(
        _ key: String,
        in range: ClosedRange<Int>
    ) throws(ConfigurationError) -> Int? {
        guard let text = try text(key) else { return nil }
        guard let span = TimeSpan(text), span.hasUnit || span.milliseconds == 0 else {
            throw error(key, "needs units, the largest first, as in '50ms', '5s' or '1m30s'")
        }
        guard range.contains(span.milliseconds) else {
            throw error(key, "must be from \(range.lowerBound)ms to \(range.upperBound)ms")
        }
        return span.milliseconds
    }

    /// Reads a `ByteSize`, in bytes; `nil` if the key is absent.
    package mutating func size(
        _ key: String,
        in range: ClosedRange<Int>,
        allowsZero: Bool = false
    ) throws(ConfigurationError) -> Int? {
        try value(key) { text throws(InvalidValue) in
            try ByteSize(text, in: range, allowsZero: allowsZero).bytes
        }
    }

    /// Reads a percentage such as `1%` or `0.5%`, in permille; `nil` if the key is absent.
    mutating func permille(
        _ key: String,
        in range: ClosedRange<Int>
    ) throws(ConfigurationError) -> Int? {
        guard let parts = try text(key).map(Quantity.all) else { return nil }
        if parts.map(\.unit) == ["%"], let count = parts[0].exact(times: 10), range ~= count {
            return count
        }
        let bounds = [range.lowerBound, range.upperBound].map { "\($0 / 10).\($0 % 10)%" }
        throw error(
            key,
            "must be a percentage from \(bounds[0]) to \(bounds[1]), such as '1%' or '0.5%'"
        )
    }

    /// Reads a nested mapping; `nil` if the key is absent.
    package mutating func mapping(_ key: String) throws(ConfigurationError) -> YAMLMapping? {
        consumedKeys.insert(key)
        guard let node = values[key] else { return nil }
        return try YAMLMapping(node, file: file, path: fullPath(key))
    }

    /// Reads a list of mappings, which may be absent or empty.
    package mutating func list(_ key: String) throws(ConfigurationError) -> [YAMLMapping] {
        consumedKeys.insert(key)
        guard let node = values[key] else { return [] }
        guard let items = node.items else { throw error(key, "must be a list") }
        return try items.indices.map { index throws(ConfigurationError) in
            try YAMLMapping(items[index], file: file, path: "\(fullPath(key))[\(index)]")
        }
    }

    /// Reads mappings whose names the file chooses.
    package mutating func named(_ key: String) throws(ConfigurationError) -> [(
        name: String, line: Int?, values: YAMLMapping
    )] {
        guard var all = try mapping(key) else { return [] }
        return try all.keys.map { key throws(ConfigurationError) in
            guard let values = try all.mapping(key.name) else {
                throw all.error(key.name, "is empty: indent its settings below it, or write {}")
            }
            return (key.name, key.line, values)
        }
    }

    /// Reads `true` or `false`; `nil` if the key is absent.
    package mutating func flag(_ key: String) throws(ConfigurationError) -> Bool? {
        try choice(key, of: ["on", "off"]).map { $0 == "on" }
    }

    private static let switches = ["true": "on", "yes": "on", "false": "off", "no": "off"]

    /// Throws an error for the first key without a value, such as a template leaves.
    package func requireValues() throws(ConfigurationError) {
        if let key = keys.first(where: { values[$0.name] == nil }) { throw missing(key.name) }
    }

    /// Throws an error for the first key that was not read.
    package func finish() throws(ConfigurationError) {
        guard let key = keys.first(where: { !consumedKeys.contains($0.name) })?.name else { return }
        let known = consumedKeys.sorted()
        let advice = Spelling.nearest(to: key, among: known).map { "did you mean '\($0)'?" }
        throw unknown(key, advice ?? "allowed here: " + known.joined(separator: ", "))
    }
}

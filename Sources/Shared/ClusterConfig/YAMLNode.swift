// Parses a YAML document into a tree, by the events of libyaml. Each node knows its line. All
// scalars stay text, except null: `YAMLMapping` gives them their types.

import CYAML
import TextFiles

struct YAMLNode {
    enum Value {
        case scalar(String, isNull: Bool)
        case sequence([YAMLNode])
        case mapping([(key: YAMLNode, value: YAMLNode)])
    }

    fileprivate(set) var value: Value
    /// The line of the node's start, counted from 1.
    let line: Int
    /// The number of levels below the node, including those of aliases.
    fileprivate let height: Int

    var text: String? { if case .scalar(let text, _) = value { text } else { nil } }
    var items: [YAMLNode]? { if case .sequence(let items) = value { items } else { nil } }
    /// Whether the node is `null`, `~` or empty, and not in quotes; or has the tag `!!null`.
    var isNull: Bool { if case .scalar(_, let isNull) = value { isNull } else { false } }
}

extension YAMLNode {
    /// Parses the only document in `yaml`; `file` is its name, for messages.
    init(parsing yaml: String, file: String) throws(ConfigurationError) {
        let parser = YAMLParser(yaml, file: file)
        guard try parser.skipToDocument() != nil, let root = try parser.node(depth: 0) else {
            throw ConfigurationError(file: file, problem: "is empty")
        }
        if let line = try parser.skipToDocument() {
            throw parser.error("is not one YAML document: a second one begins here", line)
        }
        self = root
    }
}

private final class YAMLParser {
    /// Limits the recursion of parsing, and of freeing the tree. A configuration has three levels.
    private static let depthMax = 32
    private static let nullWords: Set = ["", "~", "null", "Null", "NULL"]

    private let file: String
    // Allocated, because libyaml keeps pointers to both.
    private let state = UnsafeMutablePointer<yaml_parser_t>.allocate(capacity: 1)
    private let input: UnsafeMutableBufferPointer<UInt8>
    private var anchors: [String: YAMLNode] = [:]

    init(_ yaml: String, file: String) {
        self.file = file
        // One more byte, so that an empty text has an address too.
        input = .allocate(capacity: yaml.utf8.count + 1)
        let count = input.initialize(fromContentsOf: yaml.utf8)
        yaml_parser_initialize(state)
        yaml_parser_set_encoding(state, YAML_UTF8_ENCODING)
        yaml_parser_set_input_string(state, input.baseAddress, count)
    }

    deinit {
        yaml_parser_delete(state)
        state.deallocate()
        input.deallocate()
    }

    /// Returns the line at which the next document starts; `nil` at the end of the text.
    func skipToDocument() throws(ConfigurationError) -> Int? {
        while true {
            var event = try nextEvent()
            defer { yaml_event_delete(&event) }
            if event.type == YAML_DOCUMENT_START_EVENT { return event.start_mark.line + 1 }
            if event.type == YAML_STREAM_END_EVENT { return nil }
        }
    }

    /// Reads the next node; `nil` at the end of a sequence or mapping.
    func node(depth: Int) throws(ConfigurationError) -> YAMLNode? {
        var event = try nextEvent()
        defer { yaml_event_delete(&event) }
        let line = event.start_mark.line + 1
        guard depth < Self.depthMax else { throw error("is nested too deeply", line) }
        let value: YAMLNode.Value
        let anchor: UnsafeMutablePointer<UInt8>?
        switch event.type {
        case YAML_ALIAS_EVENT:
            guard let node = anchors[String(cString: event.data.alias.anchor)] else {
                throw error("is not YAML: found undefined alias", line)
            }
            return node
        case YAML_SCALAR_EVENT:
            (value, anchor) = (Self.scalar(event), event.data.scalar.anchor)
        case YAML_SEQUENCE_START_EVENT:
            var items: [YAMLNode] = []
            while let item = try node(depth: depth + 1) { items.append(item) }
            (value, anchor) = (.sequence(items), event.data.sequence_start.anchor)
        case YAML_MAPPING_START_EVENT:
            (value, anchor) = (try mapping(depth: depth + 1), event.data.mapping_start.anchor)
        default: return nil
        }
        let children: [YAMLNode] =
            switch value {
            case .scalar: []
            case .sequence(let items): items
            case .mapping(let pairs): pairs.flatMap { [$0.key, $0.value] }
            }
        let height = children.map { $0.height + 1 }.max() ?? 0
        guard height < Self.depthMax else { throw error("is nested too deeply", line) }
        let node = YAMLNode(value: value, line: line, height: height)
        if let anchor { anchors[String(cString: anchor)] = node }
        return node
    }

    private static func scalar(_ event: yaml_event_t) -> YAMLNode.Value {
        let scalar = event.data.scalar
        let bytes = UnsafeBufferPointer(start: scalar.value, count: scalar.length)
        let text = String(decoding: bytes, as: UTF8.self)
        guard let tag = scalar.tag else {
            let isPlain = scalar.style == YAML_PLAIN_SCALAR_STYLE
            return .scalar(text, isNull: isPlain && nullWords.contains(text))
        }
        return .scalar(text, isNull: String(cString: tag) == YAML_NULL_TAG)
    }

    private func mapping(depth: Int) throws(ConfigurationError) -> YAMLNode.Value {
        var pairs: [(key: YAMLNode, value: YAMLNode)] = []
        var lineByName: [String: Int] = [:]
        while let key = try node(depth: depth), let value = try node(depth: depth) {
            // Scripts append their limits to the file that `holdfast init` has written with one.
            if depth == 1, key.text == "limits",
                let index = pairs.firstIndex(where: { $0.key.text == "limits" }),
                case .mapping(let first) = pairs[index].value.value,
                case .mapping(let later) = value.value
            {
                let names = Set(later.map(\.key.text))
                pairs[index].value.value = .mapping(
                    first.filter { !names.contains($0.key.text) } + later
                )
                continue
            }
            if let name = key.text, let line = lineByName.updateValue(key.line, forKey: name) {
                throw error("'\(name)' appears here more than once", line)
            }
            pairs.append((key, value))
        }
        return .mapping(pairs)
    }

    /// The caller must delete the event.
    private func nextEvent() throws(ConfigurationError) -> yaml_event_t {
        var event = yaml_event_t()
        guard yaml_parser_parse(state, &event) != 1 else { return event }
        let parser = state.pointee
        let problem = parser.problem.map { String(cString: $0) } ?? "out of memory"
        // For a forbidden character, libyaml reports only the offset.
        let line =
            parser.error == YAML_READER_ERROR
            ? input.prefix(parser.problem_offset).count { $0 == UInt8(ascii: "\n") }
            : parser.problem_mark.line
        let lines = String(decoding: input.dropLast(), as: UTF8.self).trimmedLines
        var hint = ""
        if lines.dropFirst(line).first?.first(where: { $0 != " " }) == "\t" {
            hint = "; indent with spaces, not tabs"
        } else if let index = lines.prefix(line + 1).lastIndex(where: { $0.contains("\u{a0}") }) {
            hint = "; replace the no-break space in line \(index + 1) with a space"
        }
        throw error("is not YAML: \(problem)\(hint)", line + 1)
    }

    func error(_ problem: String, _ line: Int) -> ConfigurationError {
        ConfigurationError(file: file, line: line, problem: problem)
    }
}

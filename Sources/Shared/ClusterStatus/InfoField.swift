// Converts between typed values and the text of INFO. One table of fields both writes and reads.
//
// Reading never fails: a field that is missing or malformed keeps its default, so that nodes and
// tools of two releases understand each other.

/// A named value of `Root`.
struct InfoField<Root>: Sendable {
    let name: String
    let text: @Sendable (Root) -> String
    let read: @Sendable (inout Root, Substring) -> Void

    init<Value: InfoValue>(_ name: String, _ path: any WritableKeyPath<Root, Value> & Sendable) {
        self.name = name
        text = { $0[keyPath: path].infoText }
        read = { root, text in
            if let value = Value(infoText: text) { root[keyPath: path] = value }
        }
    }
}

protocol InfoValue: SendableMetatype {
    var infoText: String { get }
    init?(infoText: Substring)
}

extension InfoValue where Self: LosslessStringConvertible {
    var infoText: String { description }
    init?(infoText: Substring) { self.init(String(infoText)) }
}

extension InfoValue where Self: RawRepresentable<String> {
    var infoText: String { rawValue }
    init?(infoText: Substring) { self.init(rawValue: String(infoText)) }
}

extension Int: InfoValue {}
extension Int64: InfoValue {}
extension UInt64: InfoValue {}
extension String: InfoValue {}

extension Bool: InfoValue {
    var infoText: String { self ? "1" : "0" }
    init(infoText: Substring) { self = infoText == "1" }
}

extension Optional: InfoValue where Wrapped: InfoValue {
    var infoText: String { self?.infoText ?? "" }
    init(infoText: Substring) { self = Wrapped(infoText: infoText) }
}

/// `a,b`
extension Array: InfoValue where Element: InfoValue {
    var infoText: String { joined(by: ",") }
    init(infoText: Substring) { self.init(infoText, separator: ",") }

    func joined(by separator: String) -> String { map(\.infoText).joined(separator: separator) }

    init(_ text: Substring, separator: Unicode.Scalar) {
        self = text.utf8.split(separator: UInt8(ascii: separator))
            .compactMap { Element(infoText: Substring($0)) }
    }
}

/// `a=1,b=2`
extension Dictionary: InfoValue where Key: InfoValue & Comparable, Value: InfoValue {
    var infoText: String {
        sorted { $0.key < $1.key }.map { "\($0.infoText)=\($1.infoText)" }.infoText
    }

    init(infoText: Substring) {
        self.init()
        for (name, text) in InfoReply.fields(infoText) {
            if let key = Key(infoText: name) { self[key] = Value(infoText: text) }
        }
    }
}

import HoldfastWire

@testable import Keyspace

func bytes(_ text: String) -> ArraySlice<UInt8> { Array(text.utf8)[...] }

/// Parses a line of words. The number of arguments must fit the command.
func call(_ line: String, valueBytesMax: Int = 1_024) -> Call {
    let words = bytes(line).split(separator: 0x20, omittingEmptySubsequences: false)
    guard let call = Call(words, valueBytesMax: valueBytesMax) else {
        preconditionFailure("no command fits '\(line)'")
    }
    return call
}

/// A keyspace whose clock is at 1,000,000 ms.
struct Store {
    var keyspace = Keyspace(seed: HashSeed(low: 1, high: 2))

    init() { keyspace.time = MachineTime(millisecondsSince1970: 1_000_000) }

    /// Advances only the clock, so that expired keys stay stored.
    mutating func pass(_ milliseconds: UInt64) {
        keyspace.time = keyspace.time.advanced(by: Milliseconds(milliseconds))
    }

    /// Runs commands that are separated by `; `, and returns their replies in the same form.
    mutating func callAsFunction(_ lines: String) -> String {
        lines.split(separator: "; ").map { Self.text(keyspace.apply(call(String($0)))) }
            .joined(separator: "; ")
    }

    static func text(_ reply: RESPValue) -> String {
        switch reply {
        case .status(let text), .error(let text): text
        case .integer(let number): "\(number)"
        case .bulk(let value): "'\(String(decoding: value, as: UTF8.self))'"
        case .null: "nil"
        case .array(let values): "[\(values.map(text).joined(separator: " "))]"
        case .set(let values): "{\(values.map(text).sorted().joined(separator: " "))}"
        case .map(let pairs):
            "{\(pairs.map { "\(text($0.key))=\(text($0.value))" }.sorted().joined(separator: " "))}"
        default: "\(reply)"
        }
    }
}

extension MachineTime {
    static func test(_ offset: UInt64) -> MachineTime {
        MachineTime(millisecondsSince1970: 1_700_000_000_000 + offset)
    }
}

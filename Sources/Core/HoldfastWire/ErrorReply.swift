// An error reply: a code in capitals, a space and a message. Two documented phrases state whether
// the request has had an effect, and they are written and read here. Nodes and proxies need more
// than that, and exchange a `Failure`.

/// An error reply, and what it says about the request.
package struct ErrorReply: Error, Hashable, Sendable {
    /// The whole reply, including its code.
    package let text: String
    /// The failure, if the code and the effect do not show it.
    var mark: Failure?

    package init(_ text: String) { self.text = text }

    package static func == (left: Self, right: Self) -> Bool { left.text == right.text }
    package func hash(into hasher: inout Hasher) { hasher.combine(text) }

    /// The first word, such as `ERR`.
    package var code: String { Self.string(text.utf8.prefix { $0 != UInt8(ascii: " ") }) }
    /// The text after the code.
    package var message: String { Self.string(text.utf8.dropFirst(code.utf8.count + 1)) }
    /// The text without the effect and the advice, which follow a semicolon.
    package var cause: String { Self.string(text.utf8.prefix { $0 != UInt8(ascii: ";") }) }

    static func string(_ bytes: Substring.UTF8View) -> String {
        String(decoding: bytes, as: UTF8.self)
    }

    func starts(with prefix: String) -> Bool { text.utf8.starts(with: prefix.utf8) }

    // MARK: Effect

    package enum Effect: Sendable {
        /// The request changed nothing, and never will.
        case notDone
        /// A write may have been executed, or may still be.
        case unknown
    }

    private static let notDonePhrase = "nothing was done"
    private static let unknownPhrase = "outcome is unknown"

    /// Creates the reply to a request that changed nothing. `problem` begins with the code, and
    /// `advice` with punctuation.
    package static func notDone(_ problem: String, advice: String = "") -> ErrorReply {
        ErrorReply("\(problem); \(notDonePhrase)\(advice)")
    }

    /// Creates the reply to a write that may take effect.
    package static func unknown(_ cause: String, detail: String = "") -> ErrorReply {
        ErrorReply(
            "UNAVAILABLE \(cause); the \(unknownPhrase)\(detail.isEmpty ? "" : " (\(detail))")"
        )
    }

    package var effect: Effect {
        // Other errors may quote the request, and with it any phrase.
        code == "UNAVAILABLE" && text.contains(Self.unknownPhrase) ? .unknown : .notDone
    }

    /// Whether the text has one of the two phrases.
    package var statesEffect: Bool { effect == .unknown || text.contains(Self.notDonePhrase) }

    // MARK: Requests that a retry cannot help

    /// Whether the login was refused, or the command for this user.
    package var isDenial: Bool { ["WRONGPASS", "NOAUTH", "NOPERM"].contains(code) }

    /// Maximum number of bytes of a request that an error reply quotes, as in Redis.
    package static let excerptBytesMax = 128

    package static let tooManyClients = ErrorReply("ERR max number of clients reached")
    package var isTooManyClients: Bool { starts(with: "ERR max number of clients") }
    package static let syntax = ErrorReply("ERR syntax error")
    package var isUnknownCommand: Bool { starts(with: "ERR unknown command") }
    package static let notInteger = ErrorReply("ERR value is not an integer or out of range")

    package static func arity(_ command: String) -> ErrorReply {
        ErrorReply("ERR wrong number of arguments for '\(command)' command")
    }
}

extension RESPValue {
    package init(_ error: ErrorReply) { self = .error(error.text) }

    /// The reply as an error; `nil` if it is none.
    package var asError: ErrorReply? {
        if case .error(let text) = self { ErrorReply(text) } else { nil }
    }
}

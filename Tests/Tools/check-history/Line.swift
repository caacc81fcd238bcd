// Decodes the lines of a history, and chooses the checkers for each kind of object. A line is one
// attempt of a client, written by scripts/chaos.d/workloads.py:
//
//     {"object": "register-7", "client": 3, "called": 100, "returned": 250,
//      "call": ["set", 5], "reply": ["ok"]}

import Checkers

/// One attempt of one client.
struct Line: Decodable {
    /// The object's kind and number, such as `register-7`.
    var object: String
    var client: Int
    /// When the call was sent, in nanoseconds.
    var called: UInt64
    /// When the reply arrived; `nil` if the outcome is unknown.
    var returned: UInt64?
    var call: Message
    /// `nil` if any reply is possible.
    var reply: Message?

    /// A call or a reply: its name, then its arguments.
    struct Message: Decodable {
        var name: String
        /// An absent optional argument is encoded as -1.
        var arguments: [Int64]

        init(from decoder: any Decoder) throws {
            var list = try decoder.unkeyedContainer()
            name = try list.decode(String.self)
            arguments = []
            while !list.isAtEnd { arguments.append(try list.decode(Int64.self)) }
        }

        /// Returns the argument at `index`, or `nil` if it is negative.
        func optionalNumber(_ index: Int) throws -> UInt64? {
            guard arguments.indices.contains(index) else { throw Unreadable(message: self) }
            return arguments[index] < 0 ? nil : UInt64(arguments[index])
        }

        func number(_ index: Int) throws -> UInt64 {
            guard let number = try optionalNumber(index) else { throw Unreadable(message: self) }
            return number
        }

        func id(_ index: Int) throws -> Int { Int(try number(index)) }
    }

    struct Unreadable: Error { var message: Message }

    /// Checks the attempts on one object.
    static func check(_ lines: [Line], _ clocks: ClockBounds) throws -> [Verdict] {
        switch lines[0].object.prefix(while: { $0 != "-" }) {
        case "register":
            let history = try lines.map { try $0.operation(registerCall, registerReply) }
            return [RegisterModel(clocks: clocks).verdict(on: history)]
        case "list":
            return [AppendOracle.check(try lines.map { try $0.operation(appendCall, appendReply) })]
        case "lock":
            let history = try lines.map { try $0.operation(lockCall, lockReply) }
            return [LockOracle(clocks: clocks).check(history)]
        case "subject":
            let history = try lines.map { try $0.operation(sessionCall, sessionReply) }
            return [
                SessionOracle(clocks: clocks, rules: rules).check(history),
                SessionModel(clocks: clocks, rules: rules).verdict(on: history),
            ]
        case "phone":
            // As in scripts/chaos.d/phones.py.
            let isEven = lines[0].object.utf8.last?.isMultiple(of: 2) == true
            let model = RefreshModel(
                clocks: clocks,
                idLifetime: 3 * second,
                grace: second,
                endsOnTheft: isEven
            )
            return [
                model.verdict(on: try lines.map { try $0.operation(refreshCall, refreshReply) })
            ]
        default: throw Unreadable(message: lines[0].call)
        }
    }

    private static let second: UInt64 = 1_000_000_000
    /// Copied from docs/reference/sessions.md, to stay independent of the code under test.
    private static let rules = SessionRules(
        granularityDivisor: 16,
        granularityMax: 60 * second,
        expiredGrace: 60 * second,
        tombstoneFloor: 600 * second
    )

    private func operation<Call: Sendable, Reply: Sendable>(
        _ readCall: (Message) throws -> Call,
        _ readReply: (Message) throws -> Reply
    ) throws -> Operation<Call, Reply> {
        var operation = Operation<Call, Reply>(
            process: client,
            called: called,
            call: try readCall(call)
        )
        operation.returned = returned
        operation.reply = try reply.map(readReply)
        return operation
    }

    private static func registerCall(_ message: Message) throws -> RegisterCall {
        switch message.name {
        case "get": .get
        case "set": .set(RegisterSet(value: try message.number(0)))
        case "set-absent": .set(RegisterSet(value: try message.number(0), condition: .ifAbsent))
        case "swap": .set(RegisterSet(value: try message.number(0), returnsOld: true))
        case "take": .take
        default: throw Unreadable(message: message)
        }
    }

    private static func registerReply(_ message: Message) throws -> RegisterReply {
        switch message.name {
        case "ok": .ok
        case "not-stored": .notStored
        case "value": .value(try message.optionalNumber(0))
        default: throw Unreadable(message: message)
        }
    }

    private static func appendCall(_ message: Message) throws -> AppendCall {
        switch message.name {
        case "append": .append(try message.number(0))
        case "read": .read
        default: throw Unreadable(message: message)
        }
    }

    private static func appendReply(_ message: Message) throws -> AppendReply {
        switch message.name {
        case "appended": .appended
        case "refused": .refused
        case "list": .list(try message.arguments.indices.map(message.number))
        default: throw Unreadable(message: message)
        }
    }

    private static func lockCall(_ message: Message) throws -> LockCall {
        switch message.name {
        case "lock": .lock(lease: try message.number(0))
        case "unlock": .unlock(fence: try message.number(0))
        default: throw Unreadable(message: message)
        }
    }

    private static func lockReply(_ message: Message) throws -> LockReply {
        switch message.name {
        case "granted": .granted(fence: try message.number(0))
        case "held": .held
        case "unlocked": .unlocked(try message.number(0) > 0)
        default: throw Unreadable(message: message)
        }
    }
}

// Runs Redis commands from text, for the tests of session keys.

import Bytes
import HoldfastWire
import TestKit
import Testing

@testable import Keyspace
@testable import StateMachine

/// Parses a command, or those of a transaction with ` & ` between them.
func keyCommand(_ line: Substring, in database: UInt8 = 0) throws -> Command {
    var transaction = Transaction()
    for part in line.split(separator: " & ") {
        var call = try #require(Call(bytes(String(part)).split(separator: 0x20)))
        call.database = database
        try transaction.add(call)
    }
    return transaction.calls.count == 1 ? .call(transaction.calls[0]) : .transaction(transaction)
}

extension StateMachine {
    static var latest: StateMachine {
        var machine = fresh()
        _ = machine.apply(.raiseLevel(.latest))
        return machine
    }

    @discardableResult
    mutating func addRule(_ prefix: String, in database: UInt8 = 0, seed: UInt64 = 1)
        -> Bool
    {
        var rule = SessionKeyRule(prefix: Array(prefix.utf8))
        (rule.database, rule.exemptSuffix, rule.remember) = (
            database, Array("!".utf8), Milliseconds(100)
        )
        return apply(.sessionKeys(.add(rule, seed: HashSeed(low: seed, high: 2)))) == .reply(.ok)
    }

    mutating func run(_ lines: String, in database: UInt8 = 0) throws {
        for line in lines.split(separator: "; ") { _ = apply(try keyCommand(line, in: database)) }
    }

    mutating func fill(_ prefix: String, _ count: Int) throws {
        try run("MSET" + (0..<count).map { " \(prefix)\($0) v" }.joined())
    }

    func has(_ name: String, in database: UInt8 = 0) -> Bool {
        keyspace.find(DatabaseKey(bytes(name), in: database)) != nil
    }

    var allEvents: [SessionEvent] {
        events(after: nil, limit: 1_000, includesAdminEvents: true) ?? []
    }
}

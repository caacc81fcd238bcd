// Runs scripts as a leader does, after their trip to another node.

import Bytes
import Commands
import HoldfastWire
import Keyspace
import Scripting
import Secrets
import StateMachine
import Testing

@Suite("Scripts")
struct ScriptTests {
    private var machine = StateMachine(seed: HashSeed(low: 1, high: 2), level: .latest)
    private let reader = RequestReader(
        secrets: SystemSecrets(),
        bounds: RequestBounds(valueBytesMax: 1 << 20)
    )
    private var scope = KeyScope(database: 3, isTogether: true, groupCount: 2)
    private var limits = ScriptLimits()

    // A build without optimization is many times slower.
    init() { limits.milliseconds = 200 }

    private func request(_ words: [String]) -> RequestFrame {
        RequestFrame(arguments: words.map { Array($0.utf8) })
    }

    private mutating func run(_ program: Program) throws -> RESPValue {
        guard
            case .keyed(let received) = try reader.read(
                program.operation.forwarded(for: request(["EVAL"]))
            ),
            case .script(let program, _) = received.action
        else { throw ErrorReply.syntax }
        var sandbox = Sandbox(machine.keyspace, now: machine.time)
        let result = Result { () throws(ErrorReply) in try program.run(in: &sandbox, reader, limits)
        }
        let evaluation = Evaluation(result, in: sandbox) { _ in false }
        #expect(machine.apply(evaluation.command) != .refused(.keysChanged))
        return evaluation.reply
    }

    private mutating func eval(_ source: String, _ rest: [String] = ["0"]) throws -> RESPValue {
        guard
            case .local(.script(.run(let script))) = try reader.read(
                request(["EVAL", source] + rest)
            )
        else {
            throw ErrorReply.syntax
        }
        return try run(try Program(script, in: scope))
    }

    @Test(
        "values are converted as in Redis",
        arguments: [
            (
                "return {1, 2.9, 'a\\0', true, false, nil, 7}",
                RESPValue.array([.integer(1), .integer(2), .text("a\0"), .integer(1), .null])
            ),
            ("return ARGV[1] + #KEYS[1]", .integer(42)),
            ("return redis.call('get', KEYS[1]) == false", .integer(1)),
            ("redis.call('set', KEYS[1], 10 / 2) return redis.call('get', KEYS[1])", .text("5")),
            ("return redis.call('mset', unpack({'a', 1}))", .ok),
            ("return redis.error_reply('MINE no')", .error("MINE no")),
            (
                "redis.call('hset', 'h', 'f', 'v') return redis.call('hgetall', 'h')",
                .array([.text("f"), .text("v")])
            ),
            (
                "return redis.pcall('nope').err",
                .text("ERR Unknown Redis command called from script")
            ),
            (
                "return select(2, pcall(redis.call, 'keys', '*'))",
                .text("ERR This Redis command is not allowed from script")
            ),
            ("#!lua\nreturn redis.sha1hex(''):sub(1, 4):upper()", .text("DA39")),
        ]
    )
    mutating func conversions(source: String, expected: RESPValue) throws {
        #expect(try eval(source, ["1", "ab", "40"]) == expected)
    }

    @Test("the writes before an error take effect")
    mutating func error() throws {
        let text =
            try eval("redis.call('set', 'a', 'x')\nredis.call('incr', 'a')").asError?.text ?? ""
        #expect(
            text.hasPrefix("ERR value is not an integer") && text.hasSuffix("on @user_script:2.")
        )
        #expect(machine.gauges.values == 1)
    }

    @Test(
        "no script outruns the limits, and one that meets them changes nothing",
        arguments: [
            "while true do end", "while true do pcall(function() while true do end end) end",
            "local function f() return pcall(f) or f() end while true do f() end",
            "local s = 'x' while true do s = s .. s end",
            "local t = {} while true do t[#t + 1] = {} end", "local t = {} t[1] = t return t",
            "local t = {'x'} for _ = 1, 22 do t = {t, t, t, t} end return t",
            "while true do redis.pcall('incr', 'n') end",
            "local s = 'x' for _ = 1, 20 do s = s .. s end for n = 1, 9 do "
                + "redis.pcall('set', n, s) end",
            "local s = 'x' for _ = 1, 23 do s = s .. s end local t = s:upper():lower() while s "
                + "== t do end",
        ]
    )
    mutating func limits(source: String) throws {
        let reply = try eval("redis.call('set', 'first', 1) " + source)
        #expect(reply.asError?.code == "ERR" && machine.gauges.values == 0, "\(reply)")
    }

    @Test("a list with an absurd length is not shifted")
    mutating func sparseList() throws {
        let source =
            "local t = {} for n = 40, 0, -1 do t[1 << n] = 1 end return #t > 1e6 and not "
            + "pcall(table.remove, t, 1)"
        #expect(try eval(source) == .integer(1))
    }

    @Test(
        "only the listed functions exist",
        arguments: [
            "load", "dofile", "require", "os", "io", "debug", "package", "coroutine",
            "setmetatable", "getmetatable", "rawset",
            "collectgarbage", "print", "xpcall", "_G", "('').rep", "string.find", "string.gsub",
            "string.dump", "table.sort", "table.move",
        ]
    )
    mutating func missing(name: String) throws {
        #expect(
            try eval(
                "local found, value = pcall(function() return \(name) end) return found and "
                    + "value ~= nil"
            ) == .null
        )
    }

    @Test("bytecode is not loaded")
    mutating func bytecode() throws {
        #expect(
            try eval("\u{1b}Lua").asError?.text.contains("attempt to load a binary chunk") == true
        )
    }

    @Test("in a spread database a script reaches only the slot of its keys")
    mutating func spread() throws {
        scope = KeyScope()
        #expect(try eval("return redis.call('set', '{a}2', 1)", ["1", "a"]) == .ok)
        #expect(
            try eval("return redis.call('set', 'b', 1)", ["1", "a"]).asError?.code == "CROSSSLOT"
        )
        #expect(throws: ErrorReply.self) { try eval("return 1", ["2", "a", "b"]) }
    }

    @Test("a transaction runs commands and scripts in their order")
    mutating func transaction() throws {
        var transaction = ClientTransaction()
        try transaction.begin()
        let script = ["EVAL", "return redis.call('incrby', 'n', 10)", "0"]
        try transaction.queue(reply: .status("PONG"))
        for words in [script, ["INCR", "n"], script, ["GET", "n"]] {
            try transaction.queue(try reader.read(request(words), in: scope), in: scope)
        }
        let reply = transaction.reply(with: try run(try #require(try transaction.programToRun())))
        #expect(
            reply
                == .array([.status("PONG"), .integer(10), .integer(11), .integer(21), .text("21")])
        )
    }

    @Test("after a WATCH that failed, EXEC runs nothing")
    func lostWatch() throws {
        var transaction = ClientTransaction()
        let keys = try transaction.beginWatch([[1]], in: scope).keys
        _ = transaction.watch(keys, .error("UNAVAILABLE no leader"))
        try transaction.begin()
        #expect(try transaction.programToRun() == nil)
    }
}

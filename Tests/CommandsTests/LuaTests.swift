// The language of scripts. The expected results are those of redis-server 7.0, unless a test says
// otherwise.

import Bytes
import CLua
import Commands
import HoldfastWire
import Keyspace
import Scripting
import Secrets
import StateMachine
import TestConditions
import Testing

@Suite("Lua")
struct LuaTests {
    private var machine = StateMachine(seed: HashSeed(low: 1, high: 2), level: .latest)
    private let reader = RequestReader(
        secrets: SystemSecrets(),
        bounds: RequestBounds(valueBytesMax: 1 << 20)
    )
    private var limits = ScriptLimits()

    // A build without optimization is many times slower.
    init() { limits.milliseconds = 200 }

    private func script(_ text: String, command: String = "EVAL") throws -> Script {
        let words = [command, text, "0", "9", "10"].map { Array($0.utf8) }
        guard case .local(.script(.run(let script))) = try reader.read(.init(arguments: words))
        else { throw ErrorReply.syntax }
        return script
    }

    private mutating func run(_ script: Script) throws -> RESPValue {
        let program = try Program(
            script,
            in: KeyScope(database: 3, isTogether: true, groupCount: 2)
        )
        var sandbox = Sandbox(machine.keyspace, now: machine.time)
        let result = Result { () throws(ErrorReply) in try program.run(in: &sandbox, reader, limits)
        }
        let evaluation = Evaluation(result, in: sandbox) { _ in false }
        _ = machine.apply(evaluation.command)
        return evaluation.reply
    }

    /// Returns the texts of a function's results, joined with spaces.
    private mutating func shown(_ body: String) throws -> RESPValue {
        let source = """
            local all = {(function() \(body) end)()}
            for i, value in ipairs(all) do all[i] = tostring(value) end
            return table.concat(all, ' ')
            """
        return try run(try script(source))
    }

    private static let results: [(String, String)] = [
        ("return math.min(ARGV[1], ARGV[2]), math.max('100', '20', -1)", "9 100"),
        ("return 10 / 2 .. '', 2 ^ 53 .. '', 100000000000000", "5 9.007199254741e+15 1e+14"),
        ("return 9007199254740993 == 9007199254740992, 0xffffffffffffffff > 0", "true true"),
        ("return 9223372036854775807 + 1 > 0, '9223372036854775807' + 1 > 0", "true true"),
        ("local n = #ARGV for _ = 1, 6 do n = n * n end return n", "1.844674407371e+19"),
        ("for i in ipairs{1} do for k in pairs{1} do return -(i - k), -#'' end end", "-0 -0"),
        ("local n = redis.call('incrby', 'n', 2 ^ 40) return n * n", "1.2089258196146e+24"),
        ("return redis.call('echo', 100000000000000000)", "1e+17"),
        ("local n, m = 5 % #'', 5 % math.huge return n ~= n, m ~= m, 1 % 0.1", "true true 0"),
        ("return -2 ^ 2, 2 ^ -1, 2 ^ 3 ^ 2, 7 * 3 % 4 * 2, 1 .. 2 + 3 .. 4", "-4 0.5 512 2 154"),
        ("local function f() return 1, 2 end return 'a' .. f(), 5 % f()", "a1 0"),
        ("local s = 'a' .. 'b' (tostring)(1) return s -- 1 .. 2\n", "ab"),
        (#"return '\x41\u{41}\z', '\\x', [[1 .. #2]], '//'"#, #"x41u{41}z \x 1 .. #2 //"#),
        ("local s = '' for i = '1', ARGV[1], '4' do s = s .. i end return s", "159"),
        ("for i = 0.1, 1 do return string.format('%.17g', i) end", "0.099999999999999978"),
        ("for i = 1, 0 / 0 do return 'entered' end return 'skipped'", "skipped"),
        ("return tonumber('inf'), tonumber('0x10', 16), tonumber('1.5', 10)", "inf 16 1.5"),
        (#"return tonumber('-1', 16), tonumber('10\0a')"#, "1.844674407371e+19 10"),
        ("return string.format('%d %s %q %x', 3.7, 4 / 2, 5, '255')", #"3 2 "5" ff"#),
        (#"return string.format('%s%c|%q', 'a\0b', 0, '\r\0')"#, #"a|"\r\000""#),
        ("return ('hello'):sub(1.9, '2.5'), string.len(10 / 2), select(1.5, 'a')", "he 1 a"),
        ("return math.log(1, 1), math.ceil(-0.5), math.modf(-3)", "0 -0 -3 -0"),
        ("return table.concat({1, 4 / 2, 1e15}, 0 / 1)", "10201e+15"),
        ("local t = {1} table.insert(t, 5, 'x') return t[5], table.maxn(t)", "x 5"),
        ("return table.maxn({}), table.maxn({[1.5] = 1, [-2] = 1, a = 1})", "0 1.5"),
        ("return select('#', table.remove({})), select('#', table.remove({1}, 7))", "0 0"),
        ("return pcall(function() error(4 / 2) end)", "false user_script:1: 2"),
        ("return pcall(function() assert(false, 'no') end)", "false user_script:1: no"),
        ("return redis.LOG_WARNING, redis.sha1hex(2 / 2) == redis.sha1hex('1')", "3 true"),
    ]

    @Test("a script gives the result of Lua 5.1", arguments: results)
    mutating func lua51(body: String, expected: String) throws {
        #expect(try shown(body) == .text(expected))
    }

    private static let nativeResults: [(String, String)] = [
        ("return 10 // 2, 10 / 2, 9007199254740993", "5 5.0 9007199254740993"),
        ("return math.tointeger(2 ^ 53) + 1", "9007199254740993"),
        ("return (0xcbf29ce4 ~ 97) * 16777619 & 0xffffffff", "2481743199"),
        ("return 1 << 62, ~0, 8 >> 1 | 1", "4611686018427387904 -1 5"),
        (#"goto done ::done:: return '\x41'"#, "A"),
        ("local n <const> = 1.0 return n", "1.0"),
        ("return 'a\\z\n  b'", "ab"),
        ("return math.min(ARGV[1], ARGV[2]) // 1, table.maxn({1, 2})", "9 2"),
    ]

    @Test("a script with a feature that Redis lacks runs as Lua 5.4", arguments: nativeResults)
    mutating func lua54(body: String, expected: String) throws {
        #expect(try shown(body) == .text(expected))
    }

    @Test(
        "a result that cannot be that of Redis is an error",
        arguments: [
            "return ('a'):sub(1, math.huge)", "return string.format('%d', 2 ^ 63)",
            "for i = 1, 1, 0 do return 1 end", "return {double = 1.5}", "return {{map = {a = 1}}}",
            "local s = 'x' for _ = 1, 13 do s = s .. s end return {ok = s}",
            #"return {{ok = '\255'}}"#,
        ]
    )
    mutating func refusals(source: String) throws {
        #expect(try run(try script(source)).asError?.code == "ERR")
    }

    @Test("an error names its line")
    mutating func line() throws {
        let reply = try run(try script("#!lua\nlocal a = 1 % 2\nreturn a .. nil -- end"))
        #expect(reply.asError?.text.hasPrefix("ERR user_script:3: attempt to concatenate") == true)
    }

    @Test(
        "rewriting hides no error of syntax",
        arguments: ["a .. b", "return #", "return 0x", "for i = 1 do end", "return 1 --[["]
    )
    func syntax(source: String) throws {
        let script = try script(source)
        #expect(throws: ErrorReply.self) { try Lua.check(script) }
    }

    /// Each would take minutes, or never end, between two instructions.
    @Test(
        "a single step ends with the script's time",
        .realTime,
        .timeLimit(.minutes(1)),
        arguments: [
            "local t = {} for i = 1, 262146 do t[i * 524287] = 1 end",
            "table.insert({}, -2 ^ 31, 1)",
            "local t = {} for n = 40, 0, -1 do t[2 ^ n] = 1 end table.remove(t, 1)",
        ]
    )
    mutating func longStep(source: String) throws {
        let reply = try run(try script(source))
        #expect(reply.asError?.text.hasPrefix("ERR the script ran for more than") == true)
        #expect(try run(try script("return 1")) == .integer(1))
    }

    @Test("a script that is late only once succeeds, and writes once", .realTime)
    mutating func stall() throws {
        let program = try Program(
            try script("return redis.call('INCR', 'k')"),
            in: KeyScope(database: 3, isTogether: true, groupCount: 2)
        )
        var runs = 0
        var sandbox = Sandbox(machine.keyspace, now: machine.time) { [limits] _ in
            runs += 1
            let end = script_processor_time() + UInt64(limits.milliseconds) * 2_000_000
            while runs == 1, script_processor_time() < end {}
            return nil
        }
        #expect(try program.run(in: &sandbox, reader, limits) == .integer(1))
        #expect(runs == 2 && sandbox.effects.calls.count == 1)
    }

    @Test("deep nesting is an error", arguments: ["(", "{", "#", "2^", "do ", "function "])
    mutating func nesting(opener: String) throws {
        let source = "return " + String(repeating: opener, count: 7_000)
        #expect(try run(try script(source)).asError?.text.hasPrefix("ERR Error compiling") == true)
    }

    private static let write = "\nreturn redis.pcall('set', 'k', 1)"

    @Test("the flag no-writes forbids writes, also if the source is found by its sum")
    mutating func noWrites() throws {
        let direct = try script("#!lua flags=allow-stale,no-writes\r" + Self.write)
        var found = try script(direct.sum, command: "EVALSHA")
        found.source = direct.source
        for script in [direct, found] {
            #expect(try run(script).asError?.text.hasPrefix("ERR Write commands are not") == true)
        }
        #expect(machine.gauges.values == 0)
        #expect(try run(try script("#!lua flags= flags=allow-oom" + Self.write)) == .ok)
    }

    @Test("EVAL_RO runs a script with a line of flags only if the line has no-writes")
    mutating func readOnlyCommand() throws {
        let refused = try run(try script("#!lua\nreturn 1", command: "EVAL_RO"))
        #expect(refused.asError?.text.hasPrefix("ERR Can not execute a script with write") == true)
        let allowed = try script("#!lua flags=no-writes\nreturn 1", command: "EVAL_RO")
        #expect(try run(allowed) == .integer(1))
    }

    @Test(
        "an invalid line of flags is an error",
        arguments: [
            ("#!lua", "ERR Invalid script shebang"),
            ("#!python\n", "ERR Unexpected engine in script shebang: #!python"),
            ("#!lua name=a\n", "ERR Unknown lua shebang option: name=a"),
            ("#!lua flags=no-write\n", "ERR Unexpected flag in script shebang: no-write"),
            ("#!lua flags=no-writes,\n", "ERR Unexpected flag in script shebang: "),
        ]
    )
    func invalidFlags(source: String, expected: String) throws {
        let script = try script(source)
        #expect(throws: ErrorReply(expected)) { try Lua.check(script) }
    }
}

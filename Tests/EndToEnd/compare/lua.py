"""Generates random Lua scripts, and compares their results. Redis has Lua 5.1, and Holdfast imitates it with Lua 5.4.

The scripts avoid the differences that docs/guides/redis.md lists: tables with holes, the order of keys, a constant -0,
and calls that only Redis refuses.
"""
import random
import re

from commands import Command
from resp import Reply

# Each probe runs in `pcall`, so that an error hides no other probe. Numbers are shown in three ways.
PRELUDE = """local function id(...) return ... end
local function show(is_done, ...)
  if not is_done then return {err = 'FAILED ' .. tostring((...))} end
  local all = {select('#', ...)}
  for i = 1, select('#', ...) do
    local v = select(i, ...)
    if v ~= v then v = 'nan' end
    all[i + 1] = {type(v), type(v) == 'number' and {v, tostring(v), string.format('%.17g', v)} or v}
  end
  return all
end
local zero = #''
"""
PROBES = 8
VALUES = [b"9", b"10", b"2.5"]

# A grammar: <name> stands for one of the lines, or of the words, of that name.
WORDS = {
    "literal": """1 2 3 7 10 255 0.1 .5 2.5 3. 1e2 1E-3 1e14 1e15 1e100 1e308 0x10 0XfF 0x1p4 0xffffffffffffffff 99999999999999
        123456789012345 4294967296 9007199254740993 9223372036854775807 9223372036854775808 18446744073709551617""",
    "numeral": r"""'9' '10' '-3' '2.5' '1e2' '0x10' '\0327\32' '007' '+1' '5.' '-0' 'inf' '-Infinity' '1e999' '0x.8p1' '1\0002'
        '9007199254740993' '9223372036854775808' '0xffffffffffffffffff' ARGV[1] ARGV[2] ARGV[3]""",
    "word": r"""'' 'a' 'Hello' 'z\0y' '\x41\z\u{41}' '\\x41' "1..2%3#" '\r\n\t\"\200' [[1..\x]] [==[]]#1]==] '--1' '1e' '0x' 'ff'
        '1\0321' '-' '//' KEYS[1]""",
    "index": "zero 1 2 3 4 5 9 -1 -2 -9 1.9 -1.9 0.5 '2' '-1' '2.7' ARGV[3] #ARGV nil",
    "place": "zero 1 2 3 4 -1 1.9 '2' 5",
    "step": "1 2 -1 0.1 0.3 -0.7 '1' '-2' '0.5' 1e17",
    "base": "2 8 10 16 36 '16' 16.5 1 37 nil",
    "operator": "+ - * / % % ^",
    "order": "< <= > >= == ~=",
    "unary": "abs ceil floor exp log sqrt modf",
    "whole": "d 5d -5d 05d +d .3d i u x X #x o",
    "real": "f .0f .2f 10.3f e g .14g .17g G +.1E",
    "padded": "s 5s -5s .2s q",
    "odd": "nil true false {} id()",
    "gap": r"\s \s \s \n --[[1..2]] --#'\n",
}
LINES = {
    "simple": """id(<literal>)
        id(-<literal>)
        <numeral>
        zero
        (-zero)
        math.huge
        #<word>
        #{<literal>, <word>}""",
    "number": """<simple>
        <simple>
        (<chain>)
        - <number>
        math.<unary>(<argument>)
        math.log(<number>, 2)
        math.fmod(<number>, <argument>)
        math.min(<number>, <argument>)
        math.max(<argument>, <number>, <number>)
        (tonumber(<text>) or zero)
        string.len(<text>)
        select('#', <number>, nil)
        table.maxn({[<literal>] = 1, [-<literal>] = 2, a = 3, <number>})
        table.getn(<list>)
        (function(...) return ... <operator> <literal> end)(<number>, 1)""",
    "chain": """<number><gap> <operator> <number>
        <number> <operator> <gap><literal>
        <literal> <operator> <number> <operator> <literal>
        <number> <operator> <number> <operator> <gap> <number> <operator> <number>""",
    # The sign of NaN is not the same on all processors, so it must not become part of a text.
    "finite": "(function(n) return n == n and n or 1 end)(<chain>)\n<simple>",
    "argument": "<number>\n<number>\n<number>\n<numeral>\n<numeral>\n<word>\n<odd>",
    "text": """<word>
        <numeral>
        <finite>
        (<text> .. <gap><text>)
        (<literal> .. <text> .. id(<text>, 1))
        tostring(<finite>)
        string.sub(<text>, <index>, <index>)
        (<word>):upper()
        string.lower(<text>)
        string.reverse(<text>)
        string.char(<place>, 65.5, '66')
        string.format('%<whole>|%%|%<real>', <finite>, <finite>)
        string.format('%<padded>%c', <text>, <place>)
        table.concat(<list>, <text>)
        redis.call('echo', <text>)
        redis.error_reply(<word>).err""",
    "list": "{}\n{<text>}\n{<finite>, <text>, <literal>}\n{unpack(ARGV)}",
    "probe": """return <chain>
        return <number>
        return <text>
        return <text> .. <argument> == <text>, not <number> == <number>
        return <text> .. <simple> <operator> <literal> < 'a' or <number>
        return <chain> <order> <chain>, <numeral> <order> <numeral>
        return tonumber(<text>, <base>)
        return tonumber(<odd>)
        return string.byte(<text>, <index>, <index>)
        return select(<index>, 'a', <number>, 'c')
        return unpack(<list>, <index>, <index>)
        return table.concat(<list>, ',', <index>, <index>)
        local t = <list> table.insert(t, <index>, 'x') return unpack(t, -2, 9)
        local t = <list> table.insert(t, <number>) return #t, table.remove(t), unpack(t, 0, 4)
        local t = <list> return select('#', table.remove(t, <index>)), unpack(t, 0, 4)
        local s = '' for i = <place>, <place> do s = s .. i .. ' ' end return s
        local t = {} for i = <argument>, <number>, <step> do t[#t + 1] = i if #t > 3 then break end end return unpack(t)
        local n = zero for i = <step>, id(<place>, 2) do n = n + i if n > 50 then break end end return n
        local n = 1 for i, v in ipairs(<list>) do n = n .. -(i - i) .. v end return n
        for k in pairs({[<literal>] = 1}) do return k * k * k, k .. '', next({[k] = 1}, k) end
        local n = #'abc' while n < 1e30 do n = n * #ARGV end repeat n = n % <literal> until true return n
        local s = <text> .. 'a' (id)(1) if s then return s else return 1 end
        return pcall(error, <text>, <place>)
        local s = <text> return pcall(function() error(s) end)
        local s = <text> return pcall(function() assert(false, s) end)
        return pcall(error, {err = <text>}), select('#', pcall(error, {}))
        return assert(<number>, <text>), rawequal(<number>, <number>), rawget(<list>, <place>)
        return redis.sha1hex(<text>), redis.log(redis.LOG_DEBUG, 'a')""",
}
GRAMMAR = {
    **{name: text.split() for name, text in WORDS.items()},
    **{name: [line.strip() for line in text.splitlines()] for name, text in LINES.items()},
}
GRAMMAR["gap"] = [gap.replace(r"\s", " ").replace(r"\n", "\n") for gap in GRAMMAR["gap"]]
# Redis' result for a number beyond the range of an integer depends on its processor.
REFUSAL = b"number out of range"


def expand(source: random.Random, name: str, depth: int = 0) -> str:
    # The first lines of a recursive rule end the recursion.
    choices = GRAMMAR[name][:3 if name == "text" else 1] if depth > 3 and name in ("number", "text") else GRAMMAR[name]
    return re.sub(r"<([a-z]+)>", lambda found: expand(source, found[1], depth + 1), source.choice(choices))


def probes(source: random.Random) -> list[str]:
    return [expand(source, "probe") for _ in range(PROBES)]


def command(bodies: list[str]) -> Command:
    calls = ",\n".join(f"show(pcall(function() {body} end))" for body in bodies)
    return [b"EVAL", f"{PRELUDE}return {{{calls}}} -- end".encode(), b"1", b"k", *VALUES]


def is_alike(expected: Reply, actual: Reply) -> bool:
    """Compares the results of one probe. The two versions of Lua word their errors differently."""
    if actual.kind == "-":
        return expected.kind == "-" or REFUSAL in actual.value
    return expected == actual

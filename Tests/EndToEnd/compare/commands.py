"""Generates commands from templates. In a template `<name>` is a random argument, `a|b` a choice, `x?` optional, `x*` repeated
up to three times, and `a,b` a sequence. Comments name the inputs that are left out because the servers differ by design."""
import random
import time

Command = list[bytes]

# No past deadline for SET: Redis 7.0 stores such a key and expires it at some time, and Holdfast deletes it.
EXPIRY = "EX,<seconds>|PX,<millis>|EXAT,<at-future>|PXAT,<at-future-millis>"
CONDITION = "NX|XX|GT|LT? NX|XX|GT|LT|<nothing>|<nothing>?"
# These also run in transactions and scripts.
PLAIN = f"""
GET <string>; SET <string> <value>; SET <string> <small>; GETSET <string> <value>; GETDEL <string>; SETNX <string> <value>
SET <string> <value> NX|XX|GET? {EXPIRY}|KEEPTTL? NX|XX|GET|KEEPTTL|EX,<seconds>?; GETEX <string> EXAT,<at>
GETEX <string> {EXPIRY}|PERSIST? PERSIST?
SET <string> <page>; SETEX <string> <seconds> <page>; GETSET <string> <page>; SET <string> <page> NX|XX|GET? KEEPTTL?
SETEX <string> <seconds> <value>; PSETEX <string> <millis> <value>; APPEND <string> <value>; STRLEN <string>
GETRANGE <string> <integer> <integer>; SUBSTR <string> <integer> <integer>; SETRANGE <string> <count> <value>
MGET <key> <key>*; MSET <string> <value> <string>,<value>*; MSETNX <string> <value> <string>,<value>*
INCR <string>; DECR <string>; INCRBY <string> <count>; DECRBY <string> <count>; INCRBYFLOAT <string> <float>
DEL <key> <key>?; UNLINK <key> <key>?; EXISTS <key> <key>*; TOUCH <key> <key>*; TYPE <key>
RENAME <key> <key>; RENAMENX <key> <key>; COPY <key> <key> REPLACE?
EXPIRE <key> <seconds> {CONDITION}; PEXPIRE <key> <millis> {CONDITION}; EXPIREAT <key> <at> {CONDITION}
PEXPIREAT <key> <at-millis> {CONDITION}; PERSIST <key>; TTL <key>; PTTL <key>; EXPIRETIME <key>; PEXPIRETIME <key>
HSET <hash> <field> <value> <field>,<value>*; HMSET <hash> <field> <small> <field>,<value>*; HSETNX <hash> <field> <value>
HGET <hash> <field>; HMGET <hash> <field> <field>*; HDEL <hash> <field> <field>*; HEXISTS <hash> <field>; HLEN <hash>
HSTRLEN <hash> <field>; HKEYS <hash>; HVALS <hash>; HGETALL <hash>; HINCRBY <hash> <field> <count>
HINCRBYFLOAT <hash> <field> <float>
SADD <set> <field> <field>*; SADD <set> <field> <field> <field>*; SREM <set> <field> <field>*; SCARD <set>; SMEMBERS <set>
SISMEMBER <set> <field>; SMISMEMBER <set> <field> <field>*; SMOVE <set> <set> <field>
SINTER <set> <set>*; SUNION <set> <set>*; SDIFF <set> <set>*
SINTERSTORE <set> <set> <set>*; SUNIONSTORE <set> <set> <set>*; SDIFFSTORE <set> <set> <set>*
LPUSH <list> <field> <field>*; RPUSH <list> <field> <field>*; RPUSH <list> <field> <field> <field>*; LPUSHX <list> <field>
RPUSHX <list> <field>; LPOP <list> <count>?; RPOP <list> <count>?; LLEN <list>; LINDEX <list> <integer>; LRANGE <list> 0 -1
LRANGE <list> <integer> <integer>; LSET <list> <count> <field>; LINSERT <list> BEFORE|after|<nothing> <field> <field>
LREM <list> <count> <field>; LTRIM <list> <integer> <integer>
PING <value>?; ECHO <value>
"""
# Integers above 2^53 stay in a key of their own: Redis rounds them in scripts, and Holdfast does not.
OVERFLOWS = {
    "SET <own> <extreme>": "INCR <own>; DECR <own>; INCRBY <own> <integer>; DECRBY <own> <integer>",
    "HSET <own> a <extreme>": "HINCRBY <own> a <integer>",
}
WHOLE_DATABASE = "KEYS <pattern>; DBSIZE"
FLUSHES = "FLUSHDB SYNC|ASYNC?; FLUSHALL SYNC|ASYNC?"
RANDOM = "SPOP <set> <count>?; SRANDMEMBER <set> <count>?; HRANDFIELD <hash> <count>|<count>,WITHVALUES?; RANDOMKEY"
SCANS = """
SCAN <cursor> MATCH,<pattern>? COUNT,<count>? TYPE,string|TYPE,hash|TYPE,SET|TYPE,zset?
HSCAN <hash> <cursor> MATCH,<pattern>? COUNT,<count>?; SSCAN <set> <cursor> MATCH,<pattern>? COUNT,<count>?
"""
SUBSCRIBER = """
SUBSCRIBE <channel> <channel>*; PSUBSCRIBE <pattern> <pattern>?; UNSUBSCRIBE <channel> <channel>*
PUNSUBSCRIBE <pattern> <pattern>?; UNSUBSCRIBE; PUNSUBSCRIBE; PING <value>?; GET <string>
"""
PUBSUB = "PUBSUB CHANNELS <pattern>?; PUBSUB NUMSUB <channel>*"

CALL = b"return redis.call(unpack(ARGV))"
PCALL = b"return redis.pcall(unpack(ARGV))"
# Each gets two keys and two values.
SCRIPTS = [line.encode() for line in """\
if redis.call('get', KEYS[1]) == ARGV[1] then return redis.call('del', KEYS[1]) else return 0 end
redis.call('set', KEYS[1], ARGV[1]) redis.call('incr', KEYS[2]) return redis.call('mget', KEYS[1], KEYS[2])
redis.call('hset', KEYS[1], 'a', ARGV[1]) redis.call('rename', KEYS[1], KEYS[2]) return redis.call('hget', KEYS[2], 'a')
local r = redis.pcall('sadd', KEYS[1], ARGV[1], ARGV[2]) return {type(r), type(r) == 'table' and r.err or r}
local n = 0 for i, key in ipairs(KEYS) do n = n + i * redis.call('exists', key) end return n
redis.call('set', KEYS[1], 10 / 2) redis.call('incrby', KEYS[1], 2 ^ 4) return redis.call('get', KEYS[1])
redis.call('del', KEYS[1]) return {redis.call('get', KEYS[1]) == false, redis.call('set', KEYS[1], 1.5).ok}
redis.call('set', KEYS[1], ARGV[2]) error('stop')
return {1, -2.9, 'three', true, false, {#KEYS, {#ARGV}}, nil, 8}
return {ARGV[1] .. ARGV[2], string.sub(ARGV[1], 2, -2), string.len(ARGV[2]), string.upper(ARGV[1]), string.byte(ARGV[1], 1)}
local t = {} table.insert(t, KEYS[1]) table.insert(t, 1, 'x') return {table.concat(t, '-'), table.remove(t), #t}
return {math.floor(7 / 2), math.max(1, 2), tonumber('12'), tostring(12), string.format('%s:%d', 'a', 3)}
return redis.status_reply('FINE')
return redis.error_reply('MINE an error')
return redis.error_reply('bare')
return {err = 'MINE a table'}
return {{ok = 'a'}, {err = 'B c'}}
return redis.sha1hex(ARGV[1])
return redis.call('nosuchcommand')
return redis.call()
return redis.call('get', {})
return redis.call('multi')
return undefined
leaked = 1
return nil
return true
return false""".splitlines()]
SCRIPTS += [b"#!lua%s\nreturn redis.pcall('set', KEYS[1], ARGV[1])" % flags for flags in (
    b"", b" flags=no-writes", b" flags=allow-oom,allow-stale flags=no-cluster,allow-cross-slot-keys\r",
)]
BROKEN = b"return ("

VALUES = [b"", b"a", b"hello world", b"\x00\xff\r\n", "größe".encode(), b"x" * 300, b"0", b"7", b"-3", b"1.5", b" 1", b"007"]
BAD_NUMBERS = [b"", b"x", b"1.5", b" 1", b"1 ", b"+1", b"01", b"-0", b"0x10", b"1\x00", b"%d" % 2**63, b"%d" % (-2**63 - 1)]
EXTREMES = [b"%d" % (2**63 - 1), b"%d" % -2**63]
CHOICES = {
    "value": VALUES,
    # Large values that differ a little, which the log stores as patches.
    "page": [b"<" * at + value + b">" * 2000 for value in VALUES for at in (0, 999)],
    "field": [b"a", b"b", b"c", b"ab", b"1", b"2", b"", b"\x00\xff", b"f" * 100],
    "float": [b"1", b"-2", b"0.1", b"-1.25", b"1e2", b".5", b"3.", b"+2", b"0", b"", b"x", b" 1", b"1 ", b"nan", b"inf"],
    "pattern": [b"*", b"*", b"a*", b"?", b"*[12]", b"*[^1]", b"*[a-h]?", b"*\\1", b"", b"[", b"*\xff*"],
    # Not the empty channel, which in Redis even the pattern * misses.
    "channel": [b"a", b"ab", b"c1", b"\x00\xff"],
    "small": [b"%d" % number for number in range(-12, 13)],
    "extreme": EXTREMES,
    "cursor": [b"0"] * 15 + [b"x", b"1.5"],
    "nothing": [b"nothing"],
}


def templates(text: str) -> list[str]:
    return [template.strip() for template in text.replace("\n", ";").split(";") if template.strip()]


class Generator:
    def __init__(self, seed: str, tag: bytes) -> None:
        self.random, self.tag, self.now = random.Random(seed), tag, int(time.time())
        names = (b"s1", b"s2", b"s3", b"h1", b"h2", b"e1", b"e2", b"e3", b"l1", b"l2", b"", b"\x00\xff \r\n")
        self.keys = [tag + name for name in names]

    def chance(self, probability: float) -> bool:
        return self.random.random() < probability

    def command(self, text: str, damage: float = 0.08) -> Command:
        """Fills one of the templates. With the probability `damage` it drops arguments, adds one, or changes the case."""
        command = [word for part in self.random.choice(templates(text)).split() for word in self.expand(part)]
        if self.chance(damage):
            shorter = command[:self.random.randint(1, len(command))]
            return self.random.choice([shorter, [*command, self.tag + b"extra"], [command[0].lower(), *command[1:]]])
        return command

    def expand(self, part: str) -> Command:
        times = self.random.randint(0, {"?": 1, "*": 3}[part[-1]]) if part[-1] in "?*" else 1
        words = [word for _ in range(times) for word in self.random.choice(part.rstrip("?*").split("|")).split(",")]
        return [self.argument(word[1:-1]) if word[0] == "<" else word.encode() for word in words]

    def argument(self, name: str) -> bytes:
        pick = self.random.choice
        if name in CHOICES:
            return pick(CHOICES[name])
        if name == "own":
            return self.tag + b"own"
        if name in ("key", "string", "hash", "set", "list"):
            usual = {"string": self.keys[:3], "hash": self.keys[3:5], "set": self.keys[5:8], "list": self.keys[8:10]}
            return pick(usual.get(name, self.keys) if self.chance(0.85) else self.keys)
        if self.chance(0.08):
            return pick(BAD_NUMBERS)
        if name == "integer":
            return pick(EXTREMES) if self.chance(0.3) else b"%d" % self.random.randint(-12, 12)
        if name == "count":
            return b"%d" % self.random.randint(-3, 12)
        if self.chance(0.15):
            # If the present time plus a duration overflows, Redis refuses it, and Holdfast shortens it.
            extremes = EXTREMES[1:] if name == "millis" else EXTREMES
            return pick([b"0", b"-1", *extremes, *([b"1000"] if name in ("at", "at-millis") else [])])
        # No deadline passes during a run, and two are hardly ever so close that the clock decides between GT and LT.
        seconds = self.random.randrange(10**6, 10**9) + (self.now if name.startswith("at") else 0)
        return b"%d" % (seconds * 1000 + self.random.randrange(1000) if name.endswith("millis") else seconds)

"""The commands of middlewares that have no package here, in the order of their sources.

The scripts are our own: they call the same commands as the originals. TTL is added to compare deadlines.
"""
import secrets
import time
import uuid
from collections.abc import Callable
from functools import partial

from compare import Pair, Servers

# Serialized objects contain any bytes.
BLOB = b"\xac\xed\x00\x05\r\n" + bytes(range(256)) * 8


def new_id() -> str:
    return str(uuid.uuid4())


def now() -> int:
    return int(time.time() * 1000)


def resp3(redis: Pair, library: str) -> Pair:
    """The handshake of Lettuce and of go-redis."""
    redis("HELLO", 3)
    redis.ignore("CLIENT", "SETINFO", "lib-name", library)
    redis.ignore("CLIENT", "SETINFO", "lib-ver", "1.0")
    return redis


def spring(servers: Servers) -> None:
    """RedisSessionRepository."""
    redis = resp3(servers.connect(), "Lettuce")
    anonymous, key = (f"spring:session:sessions:{new_id()}" for _ in range(2))

    def save(key: str, *fields: object) -> None:
        redis("HMSET", key, "lastAccessedTime", now(), *fields)
        redis("PEXPIREAT", key, now() + 1_800_000)

    save(anonymous, "creationTime", now(), "maxInactiveInterval", 1800, "sessionAttr:SAVED_REQUEST", BLOB)
    # The login changes the id. A removed attribute is stored as an empty value.
    redis("HGETALL", anonymous)
    redis("EXISTS", anonymous)
    redis("RENAME", anonymous, key)
    redis("TTL", key)
    save(key, "sessionAttr:SPRING_SECURITY_CONTEXT", BLOB, "sessionAttr:SAVED_REQUEST", "")
    redis("RENAME", anonymous, key, fails=True)
    redis("HGETALL", anonymous)
    for count in range(3):
        redis("HGETALL", key)
        redis("EXISTS", key)
        save(key, "sessionAttr:count", count)
    redis("TTL", key)
    redis("DEL", key)
    redis("HGETALL", key)
    redis("EXISTS", key)
    # Requests that had passed their EXISTS before the login, and before the logout.
    for ended in (anonymous, key):
        redis("HMSET", ended, "lastAccessedTime", now())
        redis.check_not_revived(ended)


class IndexedSpring:
    """RedisIndexedSessionRepository, with two instances of the application that listen for events."""

    SESSION, SHADOW = "spring:session:sessions:", "spring:session:sessions:expires:"
    CREATED = "spring:session:event:0:created:"

    def __init__(self, servers: Servers) -> None:
        self.redis = redis = resp3(servers.connect(), "Lettuce")
        self.index = f"spring:session:index:PRINCIPAL_NAME_INDEX_NAME:{new_id()}"
        self.minute = f"spring:session:expirations:{now()}"
        # Spring sets this only if flags are missing, as they are in a new redis-server.
        redis("CONFIG", "SET", "notify-keyspace-events", "Egx")
        redis("CONFIG", "GET", "notify-keyspace-events")
        self.listeners = [resp3(servers.connect(instance), "Lettuce") for instance in (0, 1)]
        for listener in self.listeners:
            listener("PSUBSCRIBE", self.CREATED + "*")
            listener("SUBSCRIBE", "__keyevent@0__:del", "__keyevent@0__:expired")
            listener.receive("3")
        # Not from Spring: a follower may still report the deletions of the previous replay.
        marker = new_id()
        redis.pipeline(("SET", marker, ""), ("DEL", marker))
        for listener in self.listeners:
            listener.skip_until(marker)

    def receive(self, last: str | bytes) -> None:
        for listener in self.listeners:
            listener.receive(last)

    def create(self, seconds: int) -> str:
        session = new_id()
        self.redis("HMSET", self.SESSION + session, "creationTime", now(), "sessionAttr:SPRING_SECURITY_CONTEXT", BLOB)
        self.redis("SADD", self.index, session)
        self.redis.publish(self.CREATED + session, BLOB)
        self.receive(BLOB)
        self.save(session, seconds)
        return session

    def save(self, session: str, seconds: int) -> None:
        redis = self.redis
        redis("HMSET", self.SESSION + session, "lastAccessedTime", now(), "maxInactiveInterval", seconds)
        if seconds:
            redis("APPEND", self.SHADOW + session, "")
            redis("EXPIRE", self.SHADOW + session, seconds)
        else:
            redis("DEL", self.SHADOW + session)
        redis("EXPIRE", self.SESSION + session, seconds + 300)
        redis("EXPIRE", self.minute, seconds + 300)
        redis("SADD", self.minute, f"expires:{session}")

    def remove_from_indexes(self, session: str) -> None:
        self.redis("HGETALL", self.SESSION + session)
        self.redis("SREM", self.index, session)
        self.redis("SREM", self.minute, f"expires:{session}")


def spring_indexed(servers: Servers) -> None:
    store = IndexedSpring(servers)
    redis, old, other, session = store.redis, store.create(1800), store.create(1800), new_id()
    # A new id must cause no event. A parallel request with the old id gets an error whose text Spring matches.
    for fails in (False, True):
        for prefix in (store.SESSION, store.SHADOW):
            redis("RENAME", prefix + old, prefix + session, fails=fails)
    store.remove_from_indexes(old)
    redis("SADD", store.index, session)
    store.save(session, 1800)
    redis("TTL", store.SHADOW + session)
    for member in redis("SMEMBERS", store.index).value:
        redis("HGETALL", store.SESSION.encode() + member.value)
    # A logout.
    store.remove_from_indexes(session)
    redis("DEL", store.SHADOW + session)
    store.save(session, 0)
    store.receive(store.SHADOW + session)
    store.remove_from_indexes(session)
    # A timeout: the listeners can still read the session.
    store.save(other, 1)
    store.receive(store.SHADOW + other)
    redis("HGETALL", store.SESSION + other)
    redis("SREM", store.index, other)
    store.receive(store.index)  # an empty set is deleted
    # The task of each minute.
    members = redis("SMEMBERS", store.minute).value
    redis("DEL", store.minute)
    store.receive(store.minute)
    for member in members:
        redis("EXISTS", store.SESSION.encode() + member.value)
    redis("EXISTS", store.index)
    for listener in store.listeners:
        # A surplus event would arrive before this reply.
        listener("PING")


STORE_ENTRY = """
local key, absolute, sliding, seconds, data = KEYS[1], ARGV[1], ARGV[2], ARGV[3], ARGV[4]
redis.call('HSET', key, 'absexp', absolute, 'sldexp', sliding, 'data', data)
if seconds == '-1' then return 1 end
redis.call('EXPIRE', key, seconds)
return 1
"""


def stack_exchange(servers: Servers) -> Pair:
    """The handshake of StackExchange.Redis, which has a second connection for subscriptions."""
    redis, listener = servers.connect(), servers.connect()
    for pair in (redis, listener):
        pair("CLIENT", "SETNAME", "web(SE.Redis)")
        pair.ignore("CLIENT", "SETINFO", "lib-name", "SE.Redis")
        pair("CLIENT", "ID")
    # Holdfast lacks this setting, which matters only at a replica.
    redis.ignore("CONFIG", "GET", "replica-read-only")
    redis("CONFIG", "GET", "databases")
    redis.probe("SENTINEL", "MASTERS")
    redis.pipeline(("INFO", "replication"), ("INFO", "server"))
    redis.probe("CLUSTER", "NODES")
    redis.pipeline(("GET", "__Booksleeve_TieBreak"), ("ECHO", BLOB[:16]))
    listener.pipeline(("ECHO", BLOB[:16]), ("SUBSCRIBE", "__Booksleeve_MasterChanged"), ("PING",))
    return redis


def aspnet(servers: Servers, has_script: bool) -> None:
    """RedisCache. The session middleware only refreshes a session that a request has not changed."""
    redis, key, ticks = stack_exchange(servers), new_id(), 12_000_000_000
    redis("HMGET", key, "absexp", "sldexp", "data")
    digest = b""
    for count in range(3):
        data = BLOB + bytes([count])
        if not has_script:
            redis.pipeline(("HMSET", key, "absexp", -1, "sldexp", ticks, "data", data), ("EXPIRE", key, 1200))
        elif digest:
            redis("EVALSHA", digest, 1, key, -1, ticks, 1200, data)
        else:
            load, call = ("SCRIPT", "LOAD", STORE_ENTRY), ("EVAL", STORE_ENTRY, 1, key, -1, ticks, 1200, data)
            digest = redis.pipeline(load, call)[0].value
        redis("TTL", key)
        for fields in (("absexp", "sldexp", "data"), ("absexp", "sldexp")):
            redis("HMGET", key, *fields)
            redis("EXPIRE", key, 1200)
    if has_script:
        # After a failover the client may call the script at another node. It sends the text again after NOSCRIPT.
        servers.connect(1)("EVALSHA", digest, 1, key, -1, -1, -1, BLOB)
        redis("EVALSHA", "0" * 40, 1, key, fails=True)
    redis("HMGET", key, "absexp", "sldexp", "data")
    redis("UNLINK", key)
    redis("HMGET", key, "absexp", "sldexp", "data")


def aspnet_keys(servers: Servers) -> None:
    """RedisXmlRepository, the key ring of Data Protection. Each instance must read the keys that any has added."""
    instances, ring = [stack_exchange(servers), servers.connect(1)], f"DataProtection-Keys-{new_id()}"
    instances[0]("LRANGE", ring, 0, -1)
    # Ten years of keys: each lasts 90 days.
    for number in range(40):
        instances[number % 2]("RPUSH", ring, f'<key id="{new_id()}" version="1">{BLOB[:1024].hex()}</key>')
        instances[1 - number % 2]("LRANGE", ring, 0, -1)
    instances[0]("TTL", ring)


def authelia(servers: Servers) -> None:
    """The Redis provider of fasthttp/session."""
    redis = resp3(servers.connect(), "go-redis")
    anonymous, key = (f"authelia-session:{new_id()}" for _ in range(2))
    redis("PING")
    redis("GET", anonymous)
    redis("SET", anonymous, BLOB, "ex", 3600)
    redis("EXISTS", anonymous)
    redis("RENAME", anonymous, key)
    redis("EXPIRE", key, 7200)
    redis.pipeline(("TTL", key), ("GET", anonymous))
    for count in range(3):
        redis("GET", key)
        redis("SET", key, BLOB + bytes([count]), "ex", 3600)
    redis("KEYS", "authelia-session:*")
    redis("DEL", key)
    redis("GET", key)
    redis("KEYS", "authelia-session:*")


def magento(servers: Servers) -> None:
    """Cm\\RedisSession\\Handler. Two requests compete for the lock, which is a counter in the session."""
    first, second, key = servers.connect(), servers.connect(1), f"sess_{new_id()}"
    database = 0 if servers.is_spread else 2

    def read(redis: Pair, process: str, has_waited: bool) -> None:
        redis("HMGET", key, "data", "writes")
        if has_waited:
            redis("HINCRBY", key, "wait", -1)
        redis.pipeline(("HMSET", key, "pid", process, "lock", 1, "req", "GET /checkout"), ("EXPIRE", key, 21600))

    def write(redis: Pair, data: bytes) -> None:
        redis("SELECT", database)
        redis("HGET", key, "pid")
        redis.pipeline(
            ("SELECT", database), ("HMSET", key, "data", data, "lock", 0), ("HINCRBY", key, "writes", 1), ("EXPIRE", key, 600)
        )

    for redis in (first, second):
        redis("SELECT", database)
        redis("HINCRBY", key, "lock", 1)
    read(first, "web|1", has_waited=False)
    second("HINCRBY", key, "wait", 1)
    second("HGET", key, "pid")
    second("HMGET", key, "writes", "req")
    write(first, b":gz:" + BLOB)
    second("HINCRBY", key, "lock", 1)
    read(second, "web|2", has_waited=True)
    write(second, b"cart|i:2;")
    # A request that finds the lock of a dead process resets it.
    first("HSET", key, "lock", 0)
    first.pipeline(("HGETALL", key), ("TTL", key))
    servers.connect()("EXISTS", key)  # in database 0
    first.pipeline(("SELECT", database), ("UNLINK", key))
    second("HMGET", key, "data", "writes")


EXPIRE_ALL = """
local changed, options = 0, {ARGV[1]}
if ARGV[2] ~= '' then options[2] = ARGV[2] end
for _, key in ipairs(KEYS) do
    if redis.call('pexpire', key, unpack(options)) == 1 then changed = 1 end
end
return changed
"""


def redisson(servers: Servers) -> None:
    """RedissonSessionManager for Tomcat, which broadcasts events and updates to two instances."""
    redis, listeners = servers.connect(), [servers.connect(instance) for instance in (0, 1)]
    anonymous, key, notified = (f"redisson:tomcat_session:{new_id()}" for _ in range(3))
    topic = f"redisson:tomcat_session_updates:{new_id()}"
    redis("PING")
    for listener in listeners:
        listener("SUBSCRIBE", topic)

    def change(*command: object) -> None:
        redis(*command)
        redis.publish(topic, BLOB)
        for listener in listeners:
            listener.receive(BLOB)

    def expire(key: str, seconds: int) -> None:
        redis("EVAL", EXPIRE_ALL, 1, key, seconds * 1000, "")
        redis("TTL", key)

    change("HMSET", anonymous, "session:creationTime", now(), "session:isValid", BLOB[:4], "session:isNew", BLOB[:5])
    expire(anonymous, 1860)
    redis("RENAME", anonymous, key)
    expire(anonymous, 1860)
    redis("HMGET", key, "session:creationTime", "session:isValid", "session:principal")
    redis("SISMEMBER", notified, "node-1")
    change("HSET", key, "session:principal", BLOB)
    change("HSET", key, "cart", BLOB)
    redis.pipeline(("HGET", key, "cart"), ("HKEYS", key), ("HGETALL", key))
    change("HDEL", key, "cart", "absent")
    expire(key, 1860)
    # A logout keeps the session for a minute, for the listeners of the other instances.
    redis("EXISTS", key)
    change("HSET", key, "session:isExpirationLocked", BLOB[:4])
    expire(key, 60)
    redis("SADD", notified, "node-1")
    expire(notified, 60)
    redis("SISMEMBER", notified, "node-1")
    change("DEL", key, notified)
    redis("HMGET", key, "session:creationTime", "session:isValid")
    for listener in listeners:
        listener("UNSUBSCRIBE", topic)


def connect_redis(servers: Servers) -> None:
    """RedisStore for express-session, with the RESP3 of node-redis 6."""
    redis, keys = resp3(servers.connect(), "node-redis"), [f"sess:{secrets.token_urlsafe(24)}" for _ in range(3)]
    session = '{"cookie":{"originalMaxAge":null,"expires":null,"httpOnly":true,"path":"/"},"user":"Zoë"}'
    for key in keys:
        redis("GET", key)
        redis("SET", key, session, "EX", 86400)
        redis("GET", key)
        redis("EXPIRE", key, 3600)
        redis("TTL", key)
    redis("DEL", keys[0])
    redis("EXPIRE", keys[0], 3600)
    redis("SET", keys[0], session, "EX", 86400)
    redis.check_not_revived(keys[0])
    # The methods all() and clear().
    redis("MGET", *redis.scan("sess:*"))
    redis("DEL", *redis.scan("sess:*"))
    redis.scan("sess:*")


RELEASE_LOCK = "return redis.call('get', KEYS[1]) == ARGV[1] and redis.call('del', KEYS[1]) or 0"
ADD_ENTRY = "return redis.call('exists', KEYS[1]) < 1 and redis.call('setex', KEYS[1], ARGV[2], ARGV[1])"
COUNT_HIT = """
local hits = redis.call('incrby', KEYS[1], 1)
if hits == 1 then redis.call('expire', KEYS[1], ARGV[1]) end
return hits
"""


def neighbors(servers: Servers) -> None:
    """Locks, rate limits and cache entries whose names resemble those of sessions. Each is written again after its deletion."""
    redis, other = servers.connect(), servers.connect(1)
    sha1, token, laravel = secrets.token_hex(20), secrets.token_urlsafe(32), "laravel-database-laravel-cache-"
    # Of Laravel, phpredis, oauth2-proxy and CherryPy.
    locks = [f"{laravel}session:{sha1}", f"PHPREDIS_SESSION:{sha1[:26]}_LOCK", f"_oauth2_proxy-{sha1[:32]}.lock", f"lock_{sha1}"]
    counters = [laravel + sha1, f":1:rl:{sha1[:32]}", f"LIMITS:LIMITER/{new_id()}", f"sess:{token[:32]}"]
    entries: dict[str, str | bytes] = {
        laravel + sha1: f'a:1:{{s:6:"_token";s:40:"{sha1}";}}',
        f":1:django.contrib.sessions.cached_db{sha1[:32]}": b"\x80\x05}\x94.",
        f"session:{token}": '{"cart":[]}',
        f"users2::{sha1}{sha1[:24]}": BLOB,
    }
    for _ in range(2):
        for key in locks:
            for pair in (redis, other):
                pair("SET", key, "owner", "NX", "PX", 60_000)
            redis("EVAL", RELEASE_LOCK, 1, key, "owner")
        for key in counters:
            redis("EVAL", ADD_ENTRY, 1, key, 0, 60)
            for pair in (redis, other):
                pair("EVAL", COUNT_HIT, 1, key, 60)
            redis("DEL", key)
        for key, value in entries.items():
            redis("SETEX", key, 60, value)
            other("GET", key)
            other("DEL", key)


REPLAYS: dict[str, Callable[[Servers], None]] = {
    "spring": spring,
    "spring-indexed": spring_indexed,
    "aspnet-8": partial(aspnet, has_script=True),
    "aspnet-9": partial(aspnet, has_script=False),
    "aspnet-keys": aspnet_keys,
    "authelia": authelia,
    "magento": magento,
    "redisson": redisson,
    "connect-redis": connect_redis,
    "neighbors": neighbors,
}

"""A rate limiter's script and small commands, at the leader of database 0 and through the proxy, beside another store."""
import argparse
import contextlib
import statistics

from harness import Failed, say
from resp import Connection
from servers import Cluster, proxy, redis, redis_benchmark, redis_raft, running
from throughput import SYNCED

PROXY, CLIENTS, KEYS = 6396, 50, 10_000
LIMITER = "local n = redis.call('INCR', KEYS[1]) if n == 1 then redis.call('EXPIRE', KEYS[1], ARGV[1]) end return n"
VALUE = "v" * 256
LOADS: dict[str, list[object]] = {
    "a rate limiter's script, one key": ["EVAL", LIMITER, 1, "limit", 3_600],
    "the same, many keys": ["EVAL", LIMITER, 1, "limit:__rand_int__", 3_600],
    "INCR of one key": ["INCR", "counter"],
    "HSET": ["HSET", "hash:__rand_int__", "data", VALUE],
    "HGETALL": ["HGETALL", "hash:__rand_int__"],
    "SET": ["SET", "key:__rand_int__", VALUE],
    "GETEX": ["GETEX", "key:__rand_int__", "EX", 1_440],
}


def measure(options: argparse.Namespace) -> tuple[dict[str, object], list[str]]:
    def rate(port: int, words: list[object]) -> float:
        return float(redis_benchmark("-p", port, "-c", CLIENTS, "-r", KEYS, "-n", options.requests // 2, *words)["rate"])

    report: dict[str, object] = {}
    peer_name = "RedisRaft" if options.redisraft else "Redis"
    lines = [f"{'':<34}{peer_name:>10}{'at the leader':>15}{'proxy':>7}"]
    with contextlib.ExitStack() as stack:
        cluster = stack.enter_context(running(Cluster(options.binaries, options.work, "cluster", options.together)))
        cluster.start().wait_until_balanced()
        if options.redisraft:
            peer = stack.enter_context(running(redis_raft(options.work, options.redisraft, (6392, 6393, 6394))))
        else:
            peer = stack.enter_context(running(redis(options.work, 6399, *SYNCED)))
        stack.enter_context(running(proxy(cluster, PROXY)))
        ports = (peer.port, cluster.standalone_port, PROXY)
        for name, words in LOADS.items():
            say(f"{name} ...")
            rounds = [[rate(port, words) for port in ports] for _ in range(options.rounds)]
            theirs = statistics.median(each[0] for each in rounds)
            direct, proxied = (statistics.median(each[way] / each[0] for each in rounds) for way in (1, 2))
            report[name] = {peer_name.lower(): round(theirs), "leader": round(direct, 2), "proxy": round(proxied, 2)}
            lines.append(f"{name:<34}{theirs:>10,.0f}{direct:>15.2f}{proxied:>7.2f}")
        # Each script and each INCR must count once.
        counts = Connection(PROXY).ask("MGET", "limit", "counter")
        if counts[0] != counts[1]:
            raise Failed(f"the scripts have counted to {counts[0]}, and as many INCR to {counts[1]}")
    return report, [*lines, "requests a second, and Holdfast's ratios to that"]

"""Hashes, sets and scripts beside SET, at the standalone port that the Sentinel ports name."""
import argparse
import statistics
import time
from concurrent.futures import ThreadPoolExecutor

from harness import Failed, say
from resp import Connection
from servers import Cluster, redis_benchmark, running

CLIENTS = 50
VALUE = "v" * 256
MEMBERS = 100_000
RELEASE = "if redis.call('GET', KEYS[1]) == ARGV[1] then return redis.call('DEL', KEYS[1]) end return 0"
# A read and a write, so that each run depends on the one before.
COUNT = "return redis.call('SET', KEYS[1], (redis.call('GET', KEYS[1]) or 0) + 1)"
LABELS = {
    "set": "SET",
    "hset": "HSET of one field in a hash of 64 KiB",
    "sadd": f"SADD in a set of {MEMBERS:,} and more",
    "script": "compare-and-delete script, distinct keys",
}


def fill(port: int, commands: list[tuple[object, ...]]) -> None:
    connection = Connection(port)
    for first in range(0, len(commands), 500):
        connection.ask_all(commands[first : first + 500])
    connection.close()


def rates(port: int, requests: int) -> dict[str, float]:
    def rate(keys: int, *words: object) -> float:
        return float(redis_benchmark("-p", port, "-c", CLIENTS, "-n", requests, "-r", keys, *words)["rate"])

    connection = Connection(port)
    connection.ask("FLUSHDB")
    fill(port, [("HSET", "hash", f"{field:012}", VALUE) for field in range(256)])
    fill(port, [("SADD", "set", *range(first, first + 100)) for first in range(0, MEMBERS, 100)])
    found = {
        "set": rate(100_000, "SET", "key:__rand_int__", VALUE),
        "hset": rate(256, "HSET", "hash", "__rand_int__", VALUE),
        "sadd": rate(MEMBERS, "SADD", "set", "__rand_int__"),
    }
    # Five locks for each request, so that nine of ten scripts find theirs, and write.
    locks = 5 * requests
    pairs = [word for number in range(locks) for word in (f"lock:{number:012}", "t")]
    fill(port, [("MSET", *pairs[first : first + 100]) for first in range(0, len(pairs), 100)])
    found["script"] = rate(locks, "EVALSHA", connection.ask("SCRIPT", "LOAD", RELEASE), 1, "lock:__rand_int__", "t")
    connection.close()
    return found


def contended(port: int, each: int = 40) -> float:
    """Returns the rate of scripts on one key. All must finish, and each must count once."""

    def run(_: int) -> None:
        connection = Connection(port)
        for _ in range(each):
            connection.ask("EVAL", COUNT, 1, "counter")
        connection.close()

    began = time.monotonic()
    with ThreadPoolExecutor(CLIENTS) as pool:
        list(pool.map(run, range(CLIENTS)))
    seconds = time.monotonic() - began
    count = Connection(port).ask("GET", "counter")
    if int(count) != CLIENTS * each:
        raise Failed(f"{CLIENTS * each} scripts have counted to {count}")
    return CLIENTS * each / seconds


def measure(options: argparse.Namespace) -> tuple[dict[str, object], list[str]]:
    cluster = Cluster(options.binaries, options.work, "cluster", options.configuration)
    with running(cluster):
        cluster.start().wait_until_leaders_stay()
        port = int(Connection(7501).ask("SENTINEL", "GET-MASTER-ADDR-BY-NAME", "mymaster")[1])
        rounds = []
        for number in range(1, options.rounds + 1):
            rounds.append(rates(port, options.requests))
            say(f"round {number} of {options.rounds}: " + " ".join(f"{n} {r:.0f}" for n, r in rounds[-1].items()))
        one_key = round(contended(port))
    medians = {name: round(statistics.median(each[name] for each in rounds)) for name in LABELS}
    lines = [f"{'':<44}{'requests/s':>11}{'ratio':>7}"]
    lines += [f"{label:<44}{medians[name]:>11}{medians[name] / medians['set']:>7.2f}" for name, label in LABELS.items()]
    lines.append(f"{CLIENTS} clients with scripts on one key: all finished, {one_key} a second")
    return {"rounds": options.rounds, "rates": medians, "one_key": one_key}, lines

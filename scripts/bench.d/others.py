"""A proxy in front of an old Redis: other keys compared with haproxy, and sessions with a proxy that has none."""
import argparse
import contextlib
import statistics

from harness import say
from servers import Cluster, Process, proxy, redis, redis_benchmark, running

OLD, SPLIT, PLAIN, HAPROXY = 6395, 6396, 6397, 6398
SESSION = f"sess:{'a' * 20}__rand_int__"
HAPROXY_FILE = f"""listen redis
    mode tcp
    bind 127.0.0.1:{HAPROXY}
    timeout connect 1s
    timeout client 1m
    timeout server 1m
    server old 127.0.0.1:{OLD}
"""
# The port to compare with, and the arguments of redis-benchmark.
LOADS: dict[str, tuple[int, str]] = {
    "other keys: SET of 256 bytes": (HAPROXY, f"SET small:__rand_int__ {'v' * 256}"),
    "other keys: GET of 256 bytes": (HAPROXY, "GET small:__rand_int__"),
    "other keys: SET of 16 KB": (HAPROXY, f"SET large:__rand_int__ {'v' * 16_000}"),
    "other keys: GET of 16 KB": (HAPROXY, "GET large:__rand_int__"),
    "other keys: GET in pipelines of 16": (HAPROXY, "-n 800000 -P 16 GET small:__rand_int__"),
    "sessions: SETEX of 2 KB": (PLAIN, f"-n 30000 SETEX {SESSION} 1440 {'v' * 2_000}"),
    "sessions: GET of 2 KB": (PLAIN, f"GET {SESSION}"),
}


def measure(options: argparse.Namespace) -> tuple[dict[str, object], list[str]]:
    def rate(port: int, arguments: str) -> float:
        return float(redis_benchmark("-p", port, "-c", 20, "-r", 1_000, "-n", options.requests, *arguments.split())["rate"])

    (file := options.work / "haproxy.cfg").write_text(HAPROXY_FILE)
    report: dict[str, object] = {}
    lines = [f"{'':<36}{'a second':>10}{'ratio':>7}"]
    with contextlib.ExitStack() as stack:
        cluster = stack.enter_context(running(Cluster(options.binaries, options.work, "cluster", options.together)))
        cluster.start().wait_until_balanced()
        stack.enter_context(running(redis(options.work, OLD)))
        stack.enter_context(running(proxy(cluster, SPLIT, "--others", f"redis://127.0.0.1:{OLD}")))
        stack.enter_context(running(proxy(cluster, PLAIN)))
        stack.enter_context(running(Process(options.work, HAPROXY, ["/usr/sbin/haproxy", "-db", "-f", str(file)]).wait()))
        for name, (peer, arguments) in LOADS.items():
            say(f"{name} ...")
            pairs = [(rate(SPLIT, arguments), rate(peer, arguments)) for _ in range(options.rounds)]
            own, ratio = statistics.median(a for a, _ in pairs), statistics.median(a / b for a, b in pairs)
            report[name] = {"rate": round(own), "ratio": round(ratio, 2)}
            lines.append(f"{name:<36}{own:>10,.0f}{ratio:>7.2f}")
    return report, [*lines, "ratios: other keys to haproxy, and sessions to a proxy without --others"]

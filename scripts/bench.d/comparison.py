"""SET, GET and page views of Holdfast beside redis-server, and optionally beside RedisRaft and etcd.

Each round measures every server in turn, and every second round in reverse order, so that changes in the machine's
load affect all alike.
"""
import argparse
import contextlib
import statistics
import subprocess
from collections.abc import Iterator
from typing import Any, NamedTuple

import real
from harness import Failed, say
from load import Figures, Load, Routes, Target, ask, at_port, one_port, spread_targets
from servers import Cluster, SingleNode, redis, redis_raft, replicated_redis, running
from throughput import SYNCED, etcd_writes

ROUNDS, SECONDS = 3, 2
SENTINEL_PORT = 7501
SLACK = "\nlimits: {expire-slack: 60s}\n"
# "one-group" is the leader of database 0 when it is together, and "memory" is the redis-server for GET.
SERVERS = {
    "set": ["redis", "replicated", "redisraft", "one-group", "cluster", "standalone", "single"],
    "get": ["memory", "redisraft", "one-group", "follower", "cluster", "standalone"],
    "page": ["redis", "redisraft", "one-group", "slack"],
}
# The servers with which a rate is compared, round by round.
BASES = {"ratio": ("redis", "memory"), "redisraft-ratio": ("redisraft",), "earlier-ratio": ("earlier",)}


class Row(NamedTuple):
    clients: int
    pipeline: int
    test: str
    server: str


def select_rows(options: argparse.Namespace) -> list[Row]:
    rows = []
    for clients, pipeline in [(50, 1), (1, 1)] + ([(200, 1), (1, 16), (50, 16)] if options.all else []):
        for test, names in SERVERS.items():
            # A middleware sends one request for a page at a time.
            if test == "page" and (pipeline > 1 or clients > 50):
                continue
            omitted = [] if (clients, pipeline) == (50, 1) else ["replicated", "single"]
            rows += [Row(clients, pipeline, test, name) for name in names if name not in omitted]
    return rows


def sentinel_target(text: str, cluster: Cluster, is_follower: bool = False) -> Target:
    """The standalone port of the node that the Sentinel port names, or of the next node."""

    def routes() -> Routes:
        port = SENTINEL_PORT + cluster.shift
        master = ask(port, "SENTINEL", "MASTERS")[0]
        leader = int(master[master.index("port") + 1]) - cluster.standalone_port
        return one_port(cluster.standalone_port + (leader + is_follower) % 3)

    return Target(text, cluster, routes)


def raft_target(group: Any) -> Target:
    def routes() -> Routes:
        for server in group.servers:
            if "raft_role:leader" in ask(server.port, "INFO", "raft"):
                return one_port(server.port)
        raise Failed("RedisRaft has no leader")

    return Target("RedisRaft, three nodes", group, routes)


def knows_slack(options: argparse.Namespace) -> bool:
    path = options.work / "slack.yaml"
    path.write_text(options.together + SLACK)
    command = [options.binaries / "holdfast", "nodes", "--config", path]
    done = subprocess.run(command, capture_output=True, text=True, check=False)
    if done.returncode != 0:
        say(f"no page views with expire-slack: {done.stderr.strip()}")
    return done.returncode == 0


def start_targets(options: argparse.Namespace, names: set[str], stack: contextlib.ExitStack) -> dict[str, Target]:
    """Starts the servers that `names` need. Closing `stack` stops them."""
    work, targets, clusters = options.work, {}, []

    def keep(server: Any) -> Any:
        return stack.enter_context(running(server))

    def start_cluster(name: str, configuration: str, shift: int) -> Cluster:
        clusters.append(keep(Cluster(options.binaries, work, name, configuration, shift)).start())
        return clusters[-1]

    together = start_cluster("together", options.together, 0)
    targets["one-group"] = sentinel_target("together, leader", together)
    targets["follower"] = sentinel_target("together, follower", together, is_follower=True)
    if "cluster" in names:
        targets |= spread_targets(start_cluster("spread", options.configuration, 10))
    if "slack" in names and knows_slack(options):
        targets["slack"] = sentinel_target("the same with expire-slack", start_cluster("slack", options.together + SLACK, 20))
    if "earlier" in names:
        clusters.append(keep(Cluster(options.earlier, work, "earlier", options.together, 10)).start())
        targets["earlier"] = sentinel_target("the earlier programs", clusters[-1])
    if options.redisraft:
        targets["redisraft"] = raft_target(keep(redis_raft(work, options.redisraft, (6392, 6393, 6394))))
    for name, text, start in (
        ("memory", "redis-server in memory", lambda: keep(redis(work, 6398))),
        ("redis", "redis-server, appendfsync always", lambda: keep(redis(work, 6399, *SYNCED))),
        ("replicated", "the same with two such replicas", lambda: keep(replicated_redis(work, (6397, 6396, 6395), *SYNCED))),
        ("single", "spread, one node alone", lambda: keep(SingleNode(options)).start()),
    ):
        if name in names:
            server = start()
            targets[name] = at_port(text, server, server.port)
    for cluster in clusters:
        cluster.wait_until_balanced()
    return targets


def measure_rows(options: argparse.Namespace, rows: list[Row], rounds: int) -> tuple[dict[Row, Figures], dict[str, str]]:
    """Returns the medians of each row whose server is available, and the label of each server."""
    load, seconds = Load(options.work), options.seconds or SECONDS
    with contextlib.ExitStack() as stack:
        targets = start_targets(options, {row.server for row in rows}, stack)
        say("filling ...")
        # The other targets share the keys of these, or have only page views.
        for name in sorted(targets.keys() - {"follower", "cluster", "slack"}):
            load.fill(targets[name])
        results: dict[Row, list[Figures]] = {row: [] for row in rows if row.server in targets}
        for number in range(1, rounds + 1):
            for row in results if number % 2 else reversed(results):
                requests = options.least_requests // (1 if row.clients > 1 else 10)
                result = load.measure(targets[row.server], row.test, row.clients, row.pipeline, seconds, requests)
                results[row].append(result)
                say(f"round {number} of {rounds}, {heading(row)}: {row.server}-{row.test} {result['rate']:.0f}")
    medians = {
        row: {figure: round(statistics.median(each[figure] for each in found), 3) for figure in found[0]}
        for row, found in results.items()
    }
    for row, found in medians.items():
        for key, names in BASES.items():
            for base in medians.keys() & {row._replace(server=name) for name in names}:
                ratios = (own["rate"] / other["rate"] for own, other in zip(results[row], results[base], strict=True))
                found[key] = round(statistics.median(ratios), 2)
    return medians, {name: target.text for name, target in targets.items()}


def heading(row: Row) -> str:
    clients = f"{row.clients} clients" if row.clients > 1 else "1 client"
    return clients + (f", {row.pipeline} requests at once" if row.pipeline > 1 else "")


def table(medians: dict[Row, Figures], texts: dict[str, str]) -> Iterator[str]:
    columns = {
        "rate": ("requests/s", 0), "ratio": ("to Redis", 2), "redisraft-ratio": ("to RedisRaft", 2), "p50": ("p50 ms", 2),
        "p99": ("p99 ms", 2), "microseconds": ("CPU µs", 1), "switches": ("switches", 2), "calls": ("calls", 2),
    }
    if "redisraft" not in texts:
        del columns["redisraft-ratio"]
    yield f"{'':<40}" + "".join(f"{title:>{max(len(title), 7) + 2}}" for title, _ in columns.values())
    previous = None
    for row, found in medians.items():
        if heading(row) != previous:
            yield (previous := heading(row))
        cells = (f"{found[key]:>{max(len(title), 7) + 2}.{digits}f}" for key, (title, digits) in columns.items())
        yield f"  {row.test.upper():<5}{texts[row.server]:<33}" + "".join(cells)
    yield "together, spread: Holdfast's database 0. PAGE: a GET and then an EXPIRE, counted as one request"
    yield "CPU time, context switches, and calls that read or write: of all servers, for each request"


def measure(options: argparse.Namespace) -> tuple[dict[str, object], list[str]]:
    medians, texts = measure_rows(options, select_rows(options), options.rounds)
    report: dict[str, object] = {"rounds": options.rounds, "requests": options.requests}
    cases: list[dict[str, object]] = []
    for row, found in medians.items():
        name = "redis" if row.server == "memory" else row.server
        cases.append(dict(found, **row._replace(server=name)._asdict()))
        if (row.clients, row.pipeline) == (50, 1):
            report[f"{name}-{row.test}"] = round(found["rate"])
            if name != "redis":
                report[f"{name}-{row.test}-ratio"] = found["ratio"]
    report["cases"] = cases
    lines = list(table(medians, texts))
    if not options.seconds and not options.least_requests:
        figures, headline = real.measure(options, ("pages", "sessions"), rounds=1)
        report, lines = report | figures, [*headline, "", *lines]
    if options.etcd:
        report["etcd-set"] = etcd_writes(options)
        lines.append(f"etcd, three nodes: {report['etcd-set']} writes a second (etcdctl check perf, 1,000 clients)")
    return report, lines

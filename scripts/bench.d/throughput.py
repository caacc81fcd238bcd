"""SET and GET of Holdfast beside redis-server, and if wanted beside RedisRaft and etcd.

Each round measures every server in turn, so that changes in the machine's load affect all alike.
"""
import contextlib
import os
import re
import statistics
import subprocess
import time

from servers import (
    Cluster, Failed, SingleGroup, SingleNode, Usage, etcd, redis, redis_benchmark, redis_raft, replicated_redis,
    running, say,
)

SYNCED = ("--appendonly", "yes", "--appendfsync", "always")
# The shortest measurement. With --cluster, redis-benchmark checks only every 250 ms whether it has finished, so in a
# shorter one a cluster would seem slower than it is.
SECONDS = 5
# Clients, and requests that each sends at once.
USUAL = [(50, 1)]
ALL = [(1, 1), (50, 1), (200, 1), (1, 16), (50, 16)]


def request_count(usual, clients, pipeline):
    """Returns the number of requests to try first. `load` raises it until a measurement lasts SECONDS."""
    return usual * (1 if clients > 1 else 0.1) * (1 if pipeline == 1 else 4)


class Target:
    """A server, and how redis-benchmark reaches it."""

    def __init__(self, name, text, server, *options):
        self.name, self.text, self.server = name, text, server
        self.options = options or ["-p", server.port]
        # By test, clients and pipeline: the number of requests that took long enough.
        self.requests = {}


def load(target, test, clients, pipeline, requests):
    """Requests a second, latencies in milliseconds, and what the servers used for each request."""
    options = ["-d", 256, "-r", 100_000, "-t", test, *target.options, "-c", clients, "-P", pipeline]
    requests = target.requests.get((test, clients, pipeline), requests)
    failures = 0
    while True:
        # With a partial last pipeline, redis-benchmark can end with "All clients disconnected".
        requests += -requests % pipeline
        before = {process: Usage(process) for process in target.server.processes}
        try:
            found = redis_benchmark(*options, "-n", requests)
        except Failed:
            # redis-benchmark exits if a leader moves, so retry.
            failures += 1
            if failures == 10:
                raise
            time.sleep(1)
            continue
        for number, (process, earlier) in enumerate(before.items(), 1):
            for figure, value in Usage(process).since(earlier, requests).items():
                found[f"node{number}-{figure}"] = value
                found[figure] = round(found.get(figure, 0) + value, 2)
        if requests >= SECONDS * found["rate"]:
            target.requests[test, clients, pipeline] = requests
            return found
        requests = round(1.2 * SECONDS * found["rate"])


def targets(options, stack):
    """Starts all servers and returns the targets of each test. Closing `stack` stops the servers."""
    started = {}

    def start(name, make):
        started[name] = stack.enter_context(running(make()))
        return started[name]

    work = options.work
    memory = start("memory", lambda: redis(work, 6398))
    synced = start("synced", lambda: redis(work, 6399, *SYNCED))
    replicated = start("replicated", lambda: replicated_redis(work, (6397, 6396, 6395), *SYNCED))
    cluster = Cluster(options.binaries, work, "cluster", options.configuration)
    stack.callback(cluster.stop)
    cluster.start().wait_until_leaders_stay()
    single = start("single", lambda: SingleNode(options)).start()
    one_group = start("one-group", lambda: SingleGroup(options)).start()
    own = [
        Target("cluster", "three nodes, cluster ports", cluster, "--cluster", "-p", cluster.port),
        Target("standalone", "three nodes, one standalone port", cluster, "-p", cluster.standalone_port),
        Target("one-group", "three nodes, one group", one_group, "-p", one_group.leader_port()),
    ]
    raft = []
    if options.redisraft:
        server = start("redisraft", lambda: redis_raft(work, options.redisraft, (6392, 6393, 6394)))
        raft = [Target("redisraft", "RedisRaft, three nodes", server)]
    return {
        "set": [
            Target("redis", "redis-server, appendfsync always", synced),
            Target("replicated", "the same with two such replicas", replicated),
            *raft, *own,
            Target("single", "one node alone", single),
        ],
        "get": [Target("redis", "redis-server in memory", memory), *raft, *own],
    }


def measured(options):
    """The median of the rounds of each figure, by case, test and target."""
    rounds = {}
    with contextlib.ExitStack() as stack:
        found = targets(options, stack)
        say("filling ...")
        for target in [found["get"][0], *found["set"][1:]]:
            load(target, "set", 50, 16, options.requests)
        cases = ALL if options.all else USUAL
        for number in range(1, options.rounds + 1):
            for clients, pipeline in cases:
                requests = round(request_count(options.requests, clients, pipeline))
                line = []
                for test, several in found.items():
                    for target in several:
                        result = load(target, test, clients, pipeline, requests)
                        rounds.setdefault((clients, pipeline, test, target.name), []).append(result)
                        line.append(f"{target.name}-{test} {result['rate']:.0f}")
                case = f"{clients} clients, pipelines of {pipeline}"
                say(f"round {number} of {options.rounds}, {case}: {' '.join(line)}")
        texts = {(test, target.name): target.text for test, several in found.items() for target in several}
    medians = {
        key: {figure: statistics.median(each[figure] for each in all) for figure in all[0]}
        for key, all in rounds.items()
    }
    return medians, texts


def etcd_writes(options):
    """Writes a second by etcd's own load test: 1,000 clients, which try 15,000."""
    say("etcd, for a minute ...")
    with running(etcd(options.work, ((6391, 6390), (6389, 6388), (6387, 6386)))) as group:
        endpoints = ",".join(f"127.0.0.1:{server.wait().port}" for server in group.servers)
        command = ["etcdctl", "--endpoints", endpoints, "check", "perf", "--load", "xl"]
        environment = os.environ | {"ETCDCTL_API": "3"}
        done = subprocess.run(command, env=environment, capture_output=True, text=True, timeout=300, check=False)
    found = re.search(r"[Tt]hroughput[a-z ]*:? (\d+) writes/s", done.stdout)
    if not found:
        raise Failed(f"etcdctl measured nothing: {(done.stdout + done.stderr)[-300:]}")
    return int(found[1])


def measure(options):
    medians, texts = measured(options)
    report = {"rounds": options.rounds, "requests": options.requests}
    rates = {f"{name}-{test}": found["rate"] for (*case, test, name), found in medians.items() if case == [50, 1]}
    report |= {name: round(rate) for name, rate in rates.items()}
    for test in ("set", "get"):
        for name in ("replicated", "cluster", "standalone"):
            if f"{name}-{test}" in rates:
                report[f"{name}-{test}-ratio"] = round(rates[f"{name}-{test}"] / rates[f"redis-{test}"], 2)
    report["cases"] = [
        {"clients": clients, "pipeline": pipeline, "test": test, "server": name, **found}
        for (clients, pipeline, test, name), found in medians.items()
    ]
    if options.etcd:
        report["etcd-set"] = etcd_writes(options)
    return report, lines(medians, texts, report.get("etcd-set"))


def lines(medians, texts, etcd_set):
    head = ("requests/s", "ratio", "p50 ms", "p99 ms", "CPU µs", "switches", "calls")
    yield f"{'':<41}" + "".join(f"{word:>11}" for word in head)
    case = None
    for (clients, pipeline, test, name), found in medians.items():
        if (clients, pipeline) != case:
            case = clients, pipeline
            several = f"{clients} clients" if clients > 1 else "1 client"
            yield several + (f", {pipeline} requests at once" if pipeline > 1 else "")
        ratio = found["rate"] / medians[clients, pipeline, test, "redis"]["rate"]
        cells = [f"{found['rate']:.0f}", f"{ratio:.2f}", found["p50"], found["p99"], found["microseconds"]]
        cells += [found["switches"], found["calls"]]
        yield f"  {test.upper()} {texts[test, name]:<35}" + "".join(f"{cell:>11}" for cell in cells)
    yield "CPU time, context switches, and calls that read or write: of all servers, for each request"
    if etcd_set:
        yield f"etcd, three nodes: {etcd_set} writes a second (etcdctl check perf, 1,000 clients)"

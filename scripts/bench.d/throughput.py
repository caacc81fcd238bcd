"""Measurements by the load tests of Redis and of etcd."""
import os
import re
import subprocess
import time

from harness import Failed, say
from servers import Usage, etcd, redis_benchmark, running

SYNCED = ("--appendonly", "yes", "--appendfsync", "always")
# The shortest measurement. With --cluster, redis-benchmark checks only every 250 ms whether it has finished, so in a
# shorter one a cluster would seem slower than it is.
SECONDS = 5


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

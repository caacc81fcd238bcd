"""What a cluster costs besides its requests: the syncs for keys that expire, and reactors that are idle."""
import argparse
import re
import statistics
import time

from growth import core_percents
from harness import expect, say
from resp import Connection
from servers import Cluster, running

SECONDS, EXPIRY_RATE = 10, 500
# Time to store the keys before the first expires.
LEAD_SECONDS = 5


def count_syncs(connection: Connection) -> int:
    histogram = re.findall(r"syncs_usec:(.*)", connection.ask("INFO", "latency"))[0]
    return sum(map(int, re.findall(r",\d+=(\d+)", histogram)))


def syncs_a_second(cluster: Cluster) -> float:
    """Reads a key without a pause, while others expire at an even rate."""
    connection, start = Connection(cluster.standalone_port), time.time() + LEAD_SECONDS
    deadlines = [int(1000 * (start + number / EXPIRY_RATE)) for number in range(SECONDS * EXPIRY_RATE)]
    for first in range(0, len(deadlines), 500):
        connection.ask_all([("SET", f"key:{deadline}", "x", "PXAT", deadline) for deadline in deadlines[first:first + 500]])
    connection.ask("SET", "read", "x")
    expect(time.time() < start, "the keys began to expire before all were stored")
    time.sleep(max(0, start - time.time()))
    before = count_syncs(connection)
    while time.time() < start + SECONDS:
        expect(connection.ask("GET", "read") == "x", "a key is lost")
    return (count_syncs(connection) - before) / SECONDS


def measure(options: argparse.Namespace) -> dict[str, float]:
    found = {}
    for reactors in 1, 16:
        say(f"idle with 'reactors: {reactors}' ...")
        text = options.together.replace("reactors: 1", f"reactors: {reactors}")
        with running(Cluster(options.binaries, options.work, f"idle-{reactors}", text)) as cluster:
            cluster.start().wait_until_balanced()
            idle = core_percents(cluster, lambda: time.sleep(SECONDS))
            found[f"idle-percent-{reactors}"] = round(statistics.mean(idle), 2)
            if reactors == 1:
                found["expiry-syncs"] = syncs_a_second(cluster)
    return found


def lines(found: dict[str, float]) -> list[str]:
    return [
        f"an idle node, % of a core: {found['idle-percent-1']} with one reactor, {found['idle-percent-16']} with 16",
        f"syncs a second, while {EXPIRY_RATE} keys a second expire beside reads: {found['expiry-syncs']}",
    ]

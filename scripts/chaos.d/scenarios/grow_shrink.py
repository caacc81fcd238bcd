"""Three nodes with many sessions grow to six and shrink back. No write pauses for a second.

HOLDFAST_CHAOS_SESSIONS is the number of sessions (default: 50,000).
"""
import os

from cluster import Cluster
from common import STANDALONE_PORT, Unfit
from node import Node
from resp import Connection

SPARE = 3
SETTINGS = "groups: 12\nreplicas: 3\nsnapshot: {entries: 20000}"
BATCH = 500


def memory(node: Node) -> int:
    return int(dict(line.split(":") for line in node.ask("INFO", "memory").splitlines() if ":" in line)["used_memory"])


def run(cluster: Cluster) -> None:
    first = list(cluster.members)
    connection = Connection(STANDALONE_PORT, first[0].host, 30)
    for start in range(0, int(os.environ.get("HOLDFAST_CHAOS_SESSIONS", "50000")), BATCH):
        connection.ask_all([("SESSION", "CREATE", f"user-{start + n}", "IDLE", 86400) for n in range(BATCH)])
    connection.close()
    before = memory(first[0])
    with cluster.placement.timing_writes(first) as gap:
        cluster.placement.grow(cluster.spares)
        cluster.wait(lambda: all(len(cluster.placement.held_by(node)) <= 7 for node in first), "nothing is dropped")
        share = max(map(memory, cluster.members)) / before
        cluster.note(f"grown: a node holds {share:.3f} of {before >> 20} MiB")
        cluster.placement.rebalance(*cluster.spares)
        for node in cluster.spares:
            with cluster.membership.removing(node):
                pass
    cluster.note(f"shrunk: the longest pause of writes was {gap[0]:.2f} s")
    if gap[0] > 1:
        raise Unfit(f"writes paused for {gap[0]:.1f} s")

"""Nodes are killed, and return within the election timeout. A leader is replaced before that timeout."""
import time

from cluster import Cluster
from common import Unfit

ELECTION_SECONDS = 4
SETTINGS = f"timing: {{election: {ELECTION_SECONDS}s, parking: 20s, commit: 20s}}"


def run(cluster: Cluster) -> None:
    while cluster.goes_on():
        with cluster.keeping_leader() as leader:
            follower = cluster.follower()
            cluster.processes.crash(follower)
            cluster.processes.start(follower)
            cluster.wait_until_caught_up(follower)
            # A node that has just started gives no vote for that long.
            cluster.sleep(ELECTION_SECONDS)
        killed = time.monotonic()
        cluster.processes.crash(leader)
        cluster.leader()
        seconds = time.monotonic() - killed
        cluster.processes.start(leader)
        if seconds > 0.75 * ELECTION_SECONDS:
            raise Unfit(f"the successor waited for its timeout: {seconds:.1f} s")

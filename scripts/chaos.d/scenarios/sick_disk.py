"""Each sync of one node takes 50 ms, 300 ms, 2 s or 25 s, by the seed."""
import sickness
from cluster import Cluster
from node import Node

SETTINGS, prepare = sickness.SETTINGS, sickness.prepare


def run(cluster: Cluster) -> None:
    milliseconds = (300, 2000, 50, 25000)[cluster.seed % 4]
    slowed = sickness.slow_disks(cluster, cluster.members[:1], milliseconds)

    def harm(_: Node, seconds: float) -> None:
        with slowed():
            cluster.sleep(seconds)

    sickness.endure(cluster, harm, "disk" * (milliseconds > 100))

"""Each sync of one node takes 50 ms, 300 ms, 2 s or 25 s, by the seed."""
import sickness
from cluster import Cluster

SETTINGS, prepare = sickness.SETTINGS, sickness.prepare


def run(cluster: Cluster) -> None:
    milliseconds = (300, 2000, 50, 25000)[cluster.seed % 4]
    sickness.endure(cluster, sickness.slow_disks(cluster, cluster.members[:1], milliseconds), "disk" * (milliseconds > 100))

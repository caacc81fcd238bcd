"""One node is stopped for 300 of every 600 ms, or for 98 of every 100, by the seed."""
import sickness
from cluster import Cluster

SETTINGS, prepare = sickness.SETTINGS, sickness.prepare


def run(cluster: Cluster) -> None:
    share, period = ((0.5, 0.6), (0.02, 0.1))[cluster.seed % 2]
    sickness.endure(cluster, lambda sick, seconds: cluster.limits.cpu(sick, share, seconds, period), "stalls")

"""For one second in seven, a node has no link, or no process, by the seed."""
import sickness
from cluster import Cluster
from node import Node

SETTINGS, prepare = sickness.SETTINGS, sickness.prepare


def run(cluster: Cluster) -> None:
    fail, recover = (
        (cluster.network.unplug, cluster.network.plug_in), (cluster.processes.crash, cluster.processes.start),
    )[cluster.seed % 2]

    def harm(sick: Node, seconds: float) -> None:
        for _ in range(round(seconds / 7)):
            fail(sick)
            cluster.sleep(1)
            recover(sick)
            cluster.sleep(6)

    sickness.endure(cluster, harm, "silent|network")

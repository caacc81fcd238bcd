"""One node loses 20 % or 5 % of the packets to and from its peers, by the seed."""
import sickness
from cluster import Cluster
from node import Node

SETTINGS, prepare = sickness.SETTINGS, sickness.prepare


def run(cluster: Cluster) -> None:
    def harm(sick: Node, seconds: float) -> None:
        for other in cluster.others(sick):
            for link in ((sick, other), (other, sick)):
                cluster.network.drop(*link, percent=(20, 5)[cluster.seed % 2])
        cluster.sleep(seconds)
        cluster.network.heal("loss")

    sickness.endure(cluster, harm, "network|silent")

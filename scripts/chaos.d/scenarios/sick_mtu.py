"""The large packets of one node do not reach its peers."""
import sickness
from cluster import Cluster
from node import Node

SETTINGS, prepare = sickness.SETTINGS, sickness.prepare


def run(cluster: Cluster) -> None:
    def harm(sick: Node, seconds: float) -> None:
        for other in cluster.others(sick):
            cluster.network.nft(other, f"add rule ip chaos in ip saddr {sick.host} meta length > 1400 counter drop")
        cluster.sleep(seconds)
        cluster.network.heal("wrong MTU")

    sickness.endure(cluster, harm, "network|silent")

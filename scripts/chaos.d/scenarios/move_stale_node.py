"""A node's groups move away while it is down or cut off. It returns with the old replicas, and gets them back."""
import placement
from cluster import Cluster

NODES = 6
SETTINGS = placement.SETTINGS


def run(cluster: Cluster) -> None:
    while cluster.goes_on():
        node = cluster.any()
        is_killed = cluster.chance.random() < 0.5
        if is_killed:
            cluster.processes.crash(node)
        else:
            cluster.network.cut([node], cluster.others(node))
        cluster.placement.rebalance(node)
        if is_killed:
            cluster.processes.start(node)
        else:
            cluster.network.heal("cut")
        # Otherwise the groups may return before the node has dropped them.
        if cluster.chance.random() < 0.5:
            cluster.placement.wait_until_drained(node)
        cluster.placement.rebalance()

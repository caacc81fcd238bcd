"""Random members and rebalance commands overlap and are interrupted, while nodes die."""
import operators
import placement
from cluster import Cluster

NODES = 6
SPARE = operators.SPARE
SETTINGS = placement.SETTINGS


def prepare(cluster: Cluster) -> None:
    cluster.client_pause = 0.1
    for node in cluster.nodes:
        node.zone = None
    cluster.write_config(cluster.members)


def run(cluster: Cluster) -> None:
    operators.Operators(cluster).run()

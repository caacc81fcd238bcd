"""As members_random, in three zones."""
import operators
import placement
from cluster import Cluster

NODES = 6
SPARE = operators.SPARE
SETTINGS = placement.SETTINGS


def prepare(cluster: Cluster) -> None:
    cluster.client_pause = 0.1


def run(cluster: Cluster) -> None:
    operators.Operators(cluster).run()

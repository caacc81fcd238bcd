"""Both nodes of a zone crash or are cut off. Every group keeps a majority, and all other nodes serve."""
import placement
from cluster import Cluster
from common import run as run_program

NODES = 6
SETTINGS = placement.SETTINGS


def run(cluster: Cluster) -> None:
    while cluster.goes_on():
        zone = cluster.any().zone
        lost = [node for node in cluster.members if node.zone == zone]
        question = (cluster.programs / "holdfast", "can-stop", "--zone", zone, "--config", cluster.config)
        cluster.wait(lambda: run_program(*question, check=False).returncode == 0, "the zone may not stop")  # noqa: B023
        is_killed = cluster.chance.random() < 0.5
        if is_killed:
            cluster.processes.crash(*lost)
        else:
            cluster.network.cut(lost, cluster.others(*lost))
        for node in cluster.others(*lost):
            cluster.placement.wait_until_served(node, range(6))
        cluster.sleep(1, 3)
        if is_killed:
            for node in lost:
                cluster.processes.start(node)
        else:
            cluster.network.heal("zone cut off")
        cluster.wait_until_ready()

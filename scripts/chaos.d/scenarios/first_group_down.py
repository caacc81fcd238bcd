"""Group 0 loses its majority. The groups on other nodes continue to serve."""
import placement
from cluster import Cluster

NODES = 6
SETTINGS = placement.SETTINGS


def run(cluster: Cluster) -> None:
    while cluster.goes_on():
        lost = cluster.chance.sample(cluster.placement.voters(0), 2)
        spared = set(range(1, 6)) - cluster.placement.held_by(lost[0]) | set(range(1, 6)) - cluster.placement.held_by(lost[1])
        cluster.processes.crash(*lost)
        cluster.sleep(2)
        for node in cluster.others(*lost):
            cluster.placement.wait_until_served(node, spared)
        cluster.note(f"served without group 0: {len(spared)} groups", bool(spared))
        for node in lost:
            cluster.processes.start(node)
        cluster.wait_until_ready()
        cluster.sleep(1, 2)

"""All links of the leader are reset, once or several times a second: it must keep leading."""
from cluster import Cluster

# Even on a slow machine, only evidence of a death starts an election.
SETTINGS = "timing: {election: 2s}"


def run(cluster: Cluster) -> None:
    cluster.network.require()
    while cluster.goes_on():
        with cluster.keeping_leader() as leader:
            with cluster.service.beside(leader):
                for _ in range(cluster.chance.choice([1, 8])):
                    for other in cluster.others(leader):
                        cluster.network.reset(other, leader)
                        cluster.network.reset(leader, other)
                    cluster.sleep(0.15, 0.3)
                    cluster.network.heal("reset links")
            cluster.sleep(1)

"""One node has a slow disk, and then others die until it is needed: the cluster must serve."""
import sickness
from cluster import Cluster

SETTINGS, prepare = sickness.SETTINGS, sickness.prepare


def run(cluster: Cluster) -> None:
    sick = cluster.members[0]
    slowed = sickness.slow_disks(cluster, [sick], 250)
    with slowed():
        cluster.wait(lambda: cluster.find_leader() not in (sick, None), f"{sick.name} still leads")
        leader = cluster.leader()
        cluster.processes.crash(leader, *cluster.others(sick, leader)[cluster.majority() - 1:])
        for node in cluster.members:
            if node.is_up:
                cluster.placement.wait_until_served(node, range(12))
                node.ask("SESSION", "CREATE", "needed", timeout=60)
        cluster.sleep(cluster.seconds)

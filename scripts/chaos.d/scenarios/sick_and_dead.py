"""One node has a slow disk, and then others die until it is needed: the cluster must serve."""
from concurrent.futures import ThreadPoolExecutor

import sickness
from cluster import Cluster
from common import Unfit

SETTINGS, prepare = sickness.SETTINGS, sickness.prepare


def run(cluster: Cluster) -> None:
    sick = cluster.members[0]
    harm = sickness.slow_disks(cluster, [sick], 250)
    with ThreadPoolExecutor() as pool:
        sick_disk = pool.submit(harm, sick, 40)
        cluster.wait(lambda: cluster.find_leader() not in (sick, None), f"{sick.name} still leads", 15)
        leader = cluster.leader()
        cluster.processes.crash(leader, *cluster.others(sick, leader)[cluster.majority() - 1:])
        for node in cluster.members:
            if node.is_up:
                cluster.placement.wait_until_served(node, range(12))
                node.ask("SESSION", "CREATE", "needed", timeout=10)
        if sick_disk.done():
            raise Unfit("the cluster served only after the cure")

"""All disks are equally slow: no node is unfit, and no group changes its leader."""
import sickness
from cluster import Cluster
from common import Unfit

SETTINGS, prepare = sickness.SETTINGS, sickness.prepare


def run(cluster: Cluster) -> None:
    slowed = sickness.slow_disks(cluster, cluster.members, 150)
    with cluster.keeping_leader():
        with slowed():
            cluster.sleep(cluster.seconds)
        if unfit := [node.name for node in cluster.members if "leads_last" in node.info()]:
            raise Unfit(f"{unfit[0]} is unfit")

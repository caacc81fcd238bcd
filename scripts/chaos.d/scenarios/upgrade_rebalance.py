"""Three nodes of the last release are upgraded, get `replicas`, and grow to six."""
from cluster import Cluster

SPARE = 3
SETTINGS = "groups: 6\nsnapshot: {entries: 200, trailing: 20}"


def prepare(cluster: Cluster) -> None:
    cluster.releases.begin_with_released()


def run(cluster: Cluster) -> None:
    cluster.releases.first_level()
    for node in cluster.members:
        cluster.sleep(1)
        cluster.releases.upgrade(node)
    cluster.releases.finalize()
    for node in cluster.spares:
        node.programs = cluster.programs
    cluster.settings["replicas"] = "replicas: 3"
    cluster.write_config(cluster.members)
    cluster.placement.rebalance()
    cluster.placement.grow(cluster.spares)
    cluster.sleep(2)

"""Clients use two proxies with nodes of the last release, which crash and are upgraded: no write may run twice."""
from cluster import Cluster
from common import Unfit
from proxies import proxies
from releases import released_level

LEVEL = released_level()


def prepare(cluster: Cluster) -> None:
    cluster.releases.begin_with_released()


def lose_each_node(cluster: Cluster) -> None:
    for node in cluster.members:
        cluster.processes.pause(node, 1)
        cluster.processes.crash(node)
        cluster.processes.start(node)
        cluster.wait_until_caught_up(node)
        cluster.sleep(1, 2)


def run(cluster: Cluster) -> None:
    with proxies(cluster) as running:
        lose_each_node(cluster)
        for node in cluster.members:
            cluster.releases.upgrade(node)
        cluster.releases.finalize()
        # The next pulse tells the proxies.
        cluster.sleep(2)
        before = running.failed
        lose_each_node(cluster)
    if running.failed > before:
        raise Unfit(f"{running.failed - before} writes have failed after the upgrade")

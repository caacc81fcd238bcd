"""Clients use two proxies while one node at a time is killed, frozen, cut off or stopped, or a proxy freezes."""
from cluster import Cluster
from common import Unfit
from node import Node
from proxies import Proxies, proxies

FAULTS = ("crash", "pause", "cut", "unplug", "stop", "proxy")


def inject(fault: str, node: Node, cluster: Cluster, running: Proxies) -> None:
    if fault in ("crash", "stop"):
        getattr(cluster.processes, fault)(node)
        cluster.sleep(0.5, 2)
        cluster.processes.start(node)
    elif fault == "pause":
        cluster.processes.pause(node, cluster.chance.uniform(0.4, 3))
    elif fault == "cut":
        cluster.network.cut([node], cluster.others(node))
        cluster.sleep(1, 3)
        cluster.network.heal("cut")
    elif fault == "unplug":
        cluster.network.unplug(node)
        cluster.sleep(1, 3)
        cluster.network.plug_in(node)
    else:
        # Sometimes longer than the clients wait.
        running.freeze(cluster.chance.uniform(0.4, 6))
    cluster.wait_until_caught_up(node)


def run(cluster: Cluster) -> None:
    cluster.network.require()
    with proxies(cluster) as running:
        while cluster.goes_on():
            for fault in cluster.chance.sample(FAULTS, len(FAULTS)):
                cluster.sleep(0.5, 1.5)
                inject(fault, cluster.chance.choice([cluster.leader(), cluster.any()]), cluster, running)
    if running.failed:
        raise Unfit(f"{running.failed} writes have failed behind a proxy")

"""A minority starts on old images, beside nodes that lack its latest writes: they must elect no leader."""
import itertools
import shutil

from cluster import Cluster
from common import Unfit

# Longer than the time between two notices, which tell the peers how much a node has stored.
IMAGE_SECONDS = 6


def roll_back(cluster: Cluster, keeps_birth_times: bool) -> None:
    keeper, *rest = cluster.any(len(cluster.members))
    victims, laggards = rest[::2], rest[1::2]
    cluster.processes.crash(*victims)
    for node in victims:
        shutil.copytree(node.data, node.data.with_suffix(".image"))
        if keeps_birth_times:
            # As with an image of a disk, only the peers can tell that the files are old.
            (node.data.with_suffix(".image") / "progress").unlink()
        cluster.processes.start(node)
    for node in victims:
        cluster.wait_until_caught_up(node)
    cluster.sleep(IMAGE_SECONDS)
    cluster.network.cut(laggards, [keeper, *victims])
    cluster.sleep(3)
    cluster.processes.crash(keeper, *victims)
    for node in victims:
        shutil.rmtree(node.data)
        node.data.with_suffix(".image").rename(node.data)
        cluster.processes.start(node)
    cluster.network.heal("partition")
    cluster.wait(lambda: all((node.data / "copied").exists() for node in victims), "an old image is not detected")
    cluster.note(f"old image: {', '.join(node.name for node in victims)}")
    cluster.sleep(3)
    if any(group["role"] == "leader" for node in rest for group in node.groups()):
        raise Unfit("an old image has helped to elect a leader")
    cluster.processes.start(keeper)
    cluster.wait(lambda: not any((node.data / "copied").exists() for node in victims), "an old image is not repaired")
    cluster.wait_until_ready()


def run(cluster: Cluster) -> None:
    cluster.network.require()
    for keeps_birth_times in itertools.cycle((True, False)):
        roll_back(cluster, keeps_birth_times)
        if not cluster.goes_on():
            return

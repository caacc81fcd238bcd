"""New nodes meet an older release, and an unfinished last one: they name the remedy, and the way back stays open."""
import pathlib

from cluster import Cluster
from common import Unfit
from node import Node
from releases import programs_in

# Several election times, in which a majority of new nodes could raise a group.
MEETING_SECONDS = 6


def prepare(cluster: Cluster) -> None:
    for node in cluster.nodes:
        node.programs = programs_in("HOLDFAST_CHAOS_OLDER")


def restart(cluster: Cluster, nodes: list[Node], programs: pathlib.Path) -> None:
    """Stops all of `nodes` before it starts the first."""
    for node in nodes:
        if node.is_up:
            cluster.processes.stop(node)
    for node in nodes:
        node.programs = programs
        cluster.processes.start(node)


def meet(cluster: Cluster, node: Node) -> None:
    def names_remedy() -> bool:
        lines = node.log.read_bytes()[start:].splitlines()
        return any(b"peer connection refused" in line and b"stop all nodes" in line for line in lines)

    start = node.log.stat().st_size
    restart(cluster, [node], cluster.programs)
    cluster.wait(names_remedy, f"{node.name} does not name the remedy")
    cluster.sleep(MEETING_SECONDS)


def try_rolling_upgrade(cluster: Cluster, level: int) -> None:
    """Upgrades all nodes but one. Back on their release and without that node, they must have all data."""
    last, *others = cluster.any(len(cluster.members))
    cluster.releases.check_sessions()
    for node in others:
        meet(cluster, node)
    for node in *others, last:
        cluster.processes.stop(node)
    restart(cluster, others, last.programs)
    cluster.releases.check_sessions()
    if any(cluster.releases.level(node) != level for node in others):
        raise Unfit(f"a new node has raised level {level} beside a node that it refuses")
    cluster.processes.start(last)
    cluster.wait_until_caught_up(last)
    cluster.note(f"refused upgrade: {last.name} at level {level}")


def run(cluster: Cluster) -> None:
    releases = cluster.releases
    level = releases.first_level()
    try_rolling_upgrade(cluster, level)
    # Without `finalize`, the level stays that of the older release.
    for node in cluster.members:
        releases.install(node, releases.released, "unfinished upgrade")
    try_rolling_upgrade(cluster, level)
    floor = releases.level(cluster.members[0], "understands")
    restart(cluster, cluster.members, cluster.programs)
    releases.wait_for_level(floor)
    releases.check_sessions()

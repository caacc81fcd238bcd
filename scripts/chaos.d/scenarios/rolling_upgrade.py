"""Nodes of the last release are upgraded one by one, with steps back and crashes; then the upgrade is finalized."""
import concurrent.futures
import contextlib
import threading

from cluster import Cluster
from common import Unfit

SETTINGS = "groups: 4\nsnapshot: {entries: 200, trailing: 20}\nlimits: {max-memory: 32MiB}"


def prepare(cluster):
    cluster.releases.begin_with_released()


def finalize_when_full(cluster: Cluster) -> None:
    """Fills the memory, and finalizes while a middleware logs in, saves and logs out. Writes then wait across the change."""
    ballast: list[str] = []
    for size, spare in ((500_000, 3), (10_000, 8)):
        while True:
            ballast.append(f"ballast-{len(ballast)}")
            try:
                cluster.any().ask("SET", ballast[-1], "b" * size)
            except OSError as error:
                if "OOM" in str(error):
                    break
            if len(ballast) > 2_000:
                raise Unfit("the memory does not fill up")
        cluster.any().ask("DEL", *ballast[-spare:], timeout=10)
    is_over = threading.Event()

    def browse(number: int) -> int:
        node, key, count = cluster.members[number % len(cluster.members)], f"page-{number}", 0
        while not is_over.is_set():
            with contextlib.suppress(OSError):
                node.ask("SET", key, "v" * 2_000)
                count += 1
                if number % 2:
                    node.ask("DEL", key)
        return count

    with concurrent.futures.ThreadPoolExecutor(12) as pool:
        counts = pool.map(browse, range(12))
        try:
            cluster.releases.finalize()
        finally:
            is_over.set()
    saves, lines = sum(counts), cluster.any().ask("INFO", "memory", timeout=10).splitlines()
    info = dict(line.split(":", 1) for line in lines if ":" in line)
    cluster.note(f"full: {saves} saves during finalize, at {info['used_memory']} of {info['maxmemory']} bytes", saves > 0)
    cluster.any().ask("DEL", *ballast, timeout=10)


def run(cluster):
    first, *rest = cluster.any(len(cluster.members))
    upgrade, downgrade = cluster.releases.upgrade, cluster.releases.downgrade
    # One step back while the other nodes run the last release, and one after a majority was upgraded.
    steps = [(upgrade, first), (downgrade, first), *((upgrade, node) for node in rest)]
    back = cluster.chance.choice(rest)
    steps += [(downgrade, back), (upgrade, back), (upgrade, first)]
    level = cluster.releases.first_level()
    cluster.releases.check_sessions()
    for install, node in steps:
        cluster.sleep(cluster.seconds / len(steps) / 2)
        install(node)
        leader = cluster.leader()
        cluster.processes.crash(leader)
        cluster.sleep(0, 2)
        cluster.processes.start(leader)
        cluster.wait_until_caught_up(leader)
        cluster.releases.check_sessions()
    if "max-memory" in cluster.settings.get("limits", ""):
        finalize_when_full(cluster)
    else:
        cluster.releases.finalize()
    cluster.sleep(2)
    if cluster.releases.level(first) > level:
        cluster.releases.expect_refusal(cluster.any())
    cluster.releases.check_sessions()

"""Behind a proxy of each release, nodes are upgraded, go back, are upgraded again and rise: no request may fail."""
import contextlib
import threading
from collections.abc import Iterator
from concurrent.futures import ThreadPoolExecutor

from cluster import Cluster
from common import Unfit
from proxies import PORTS, TIMEOUT, proxies
from resp import Connection, fields


def prepare(cluster: Cluster) -> None:
    cluster.releases.begin_with_released()


def visit(port: int, stop: threading.Event) -> int:
    """Logs in and out through a proxy, and fails at the first error or wrong reply. Returns the number of logins."""
    count = 0
    with contextlib.closing(Connection(port, timeout=TIMEOUT)) as connection:
        while not stop.wait(0.02):
            count += 1
            session = fields(connection.ask("SESSION", "CREATE", f"visitor-{port}-{count}"))["id"]
            _, before, _, after = connection.ask_all([
                ("SET", f"page-{port}", count), *(("SESSION", verb, session) for verb in ("VALIDATE", "REVOKE", "VALIDATE"))
            ])
            found = fields(before)["status"], fields(after)["status"], connection.ask("GET", f"page-{port}")
            if found != ("valid", "revoked", str(count)):
                raise Unfit(f"visit {count} through port {port} got {found}")
    return count


@contextlib.contextmanager
def visitors(cluster: Cluster) -> Iterator[None]:
    stop = threading.Event()
    with ThreadPoolExecutor() as pool:
        visits = [pool.submit(visit, port, stop) for port in PORTS]
        try:
            yield
        finally:
            stop.set()
    counts = [each.result() for each in visits]
    cluster.note(f"visitors: {counts} logins and logouts through the proxies", all(counts))


def lose_each_node(cluster: Cluster) -> None:
    for node in cluster.members:
        cluster.processes.pause(node, 1)
        cluster.processes.crash(node)
        cluster.processes.start(node)
        cluster.wait_until_caught_up(node)
        cluster.sleep(1, 2)


def run(cluster: Cluster) -> None:
    releases, first = cluster.releases, cluster.members[0]
    level = releases.first_level()
    with proxies(cluster, second=releases.released) as running, visitors(cluster):
        for install in releases.upgrade, releases.downgrade, releases.upgrade:
            for node in cluster.any(len(cluster.members)):
                cluster.sleep(0.5, 1.5)
                install(node)
            releases.check_sessions()
        releases.expect_level_to_stay(level)
        for node in cluster.members:
            releases.age(node)
        releases.wait_for_level(latest := releases.level(first, "understands"))
        cluster.note(f"rise: from level {level} to {latest}")
        lose_each_node(cluster)
        releases.check_sessions()
    if running.failed:
        raise Unfit(f"{running.failed} writes have failed")

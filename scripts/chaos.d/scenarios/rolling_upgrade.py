"""Nodes of the last release are upgraded one by one, with steps back and crashes; then the upgrade is finalized."""
import concurrent.futures
import contextlib
import functools
import threading

from cluster import Cluster
from common import Unfit
from node import Node
from releases import released_level
from resp import fields

SETTINGS = "groups: 4\nsnapshot: {entries: 200, trailing: 20}\nlimits: {max-memory: 32MiB}"
# The cluster level until the upgrade is finalized.
LEVEL = released_level()
# For each step: enough to reach every group.
LOGINS = 24
LISTS_LEVEL = 4


def prepare(cluster):
    cluster.releases.begin_with_released()


def check_sessions(cluster: Cluster, sessions: dict[str, str]) -> None:
    """Adds logins and logouts to `sessions`, the status of each id. Then validates all ids at every node, because the
    other clients use a session only briefly, and at random nodes."""
    def ask(node: Node, *words: str) -> list[str]:
        def attempt() -> list[list[str]]:
            with contextlib.suppress(OSError):
                return [node.ask("SESSION", *words)]
            return []

        return cluster.wait(attempt, f"{node.name} does not answer {words[0]}")[0]

    for _ in range(LOGINS):
        sessions[fields(ask(cluster.any(), "CREATE", f"upgraded-{len(sessions)}", "IDLE", "0"))["id"]] = "valid"
    for session in cluster.chance.sample(list(sessions), LOGINS // 2):
        ask(cluster.any(), "REVOKE", session)
        sessions[session] = "revoked"
    for node in cluster.members:
        for session, status in sessions.items():
            if (found := fields(ask(node, "VALIDATE", session))["status"]) != status:
                raise Unfit(f"a session that was acknowledged as {status} is {found} at {node.name}")


def check_refusal(cluster: Cluster) -> None:
    """Each node refuses a list in a script with the cause, whichever releases it and the leader run."""
    def is_refused(node: Node) -> bool:
        try:
            node.ask("EVAL", "return redis.call('RPUSH', KEYS[1], 1)", "1", "new-list")
        except OSError as error:
            return "OLDLEVEL" in str(error) or "unknown" in str(error).lower() and "command" in str(error)
        raise Unfit(f"{node.name} has created a list before the upgrade was finalized")

    for node in cluster.members:
        cluster.wait(functools.partial(is_refused, node), f"{node.name} does not say why it refuses a list")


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
    sessions = {}
    level = cluster.releases.level(first)
    check_sessions(cluster, sessions)
    for install, node in steps:
        cluster.sleep(cluster.seconds / len(steps) / 2)
        install(node)
        leader = cluster.leader()
        cluster.processes.crash(leader)
        cluster.sleep(0, 2)
        cluster.processes.start(leader)
        cluster.wait_until_caught_up(leader)
        check_sessions(cluster, sessions)
        if level < LISTS_LEVEL:
            check_refusal(cluster)
    if "max-memory" in cluster.settings.get("limits", ""):
        finalize_when_full(cluster)
    else:
        cluster.releases.finalize()
    cluster.sleep(2)
    if cluster.releases.level(first) > level:
        cluster.releases.expect_refusal(cluster.any())
    check_sessions(cluster, sessions)

"""Nodes of the last release are upgraded one by one, with steps back and crashes; then the upgrade is finalized."""
import contextlib
import functools

from cluster import Cluster
from common import Unfit
from node import Node
from releases import released_level
from resp import fields

SETTINGS = "groups: 4\nsnapshot: {entries: 200, trailing: 20}"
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
    cluster.releases.finalize()
    cluster.sleep(2)
    if cluster.releases.level(first) > level:
        cluster.releases.expect_refusal(cluster.any())
    check_sessions(cluster, sessions)

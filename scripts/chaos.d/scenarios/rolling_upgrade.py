"""Nodes of the last release are upgraded one by one, with a step back and crashes; then the upgrade is finalized."""

SETTINGS = "snapshot: {entries: 200, trailing: 20}"
# The cluster level until the upgrade is finalized, at most.
LEVEL = 2


def prepare(cluster):
    cluster.releases.begin_with_released()


def run(cluster):
    first, *rest = cluster.any(len(cluster.members))
    upgrade, downgrade = cluster.releases.upgrade, cluster.releases.downgrade
    steps = [(upgrade, first), (downgrade, first), *((upgrade, node) for node in [*rest, first])]
    for install, node in steps:
        cluster.sleep(cluster.seconds / len(steps) / 2)
        install(node)
        leader = cluster.leader()
        cluster.processes.crash(leader)
        cluster.sleep(0, 2)
        cluster.processes.start(leader)
        cluster.wait_until_caught_up(leader)
    cluster.releases.finalize()
    cluster.sleep(2)

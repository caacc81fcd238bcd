"""The way back to the last release stays open past the day: while a node runs that release, and under a hold."""
from cluster import Cluster
from common import run as run_program


def prepare(cluster: Cluster) -> None:
    cluster.releases.begin_with_released()


def run(cluster: Cluster) -> None:
    releases = cluster.releases
    last, *others = cluster.any(len(cluster.members))
    level = releases.first_level()
    releases.check_sessions()
    for node in others:
        releases.upgrade(node)
        releases.age(node)
    # The day of the other nodes begins only now.
    releases.upgrade(last)
    releases.age(last)
    releases.expect_level_to_stay(level)

    run_program(cluster.programs / "holdfast", "upgrade", "hold", "--config", cluster.config)
    for node in cluster.members:
        releases.age(node)
    releases.expect_level_to_stay(level)
    for install in releases.downgrade, releases.upgrade, releases.age:
        for node in cluster.members:
            install(node)
        releases.check_sessions()
    releases.expect_level_to_stay(level)
    releases.finalize()
    releases.check_sessions()

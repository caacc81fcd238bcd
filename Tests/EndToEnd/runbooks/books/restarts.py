"""The runbooks that restart all nodes."""
import subprocess

from clients import CLUSTER_PORT
from machines import Cluster
from pages import inline, runbook
from resp import fields
from shell import expect, wait


@runbook("upgrade")
def new_release(cluster: Cluster, _can_stop: str, _restart: str, _ready: str) -> None:
    def are_final() -> list[bool]:
        replies = [cluster.client.ask(node.host, "HOLDFAST", "UPGRADE", "STATUS", port=CLUSTER_PORT) for node in cluster.nodes]
        return [each["level"] == each["understands"] for each in map(fields, replies)]

    def restart_with_previous() -> None:
        cluster.stop(first)
        cluster.programs = cluster.released
        cluster.start(first)
        cluster.programs = cluster.shell.programs

    status, hold, finalize = (inline("upgrade", f"holdfast upgrade {verb}") for verb in ("status", "hold", "finalize"))
    first = cluster.nodes[0]
    cluster.programs = cluster.released
    cluster.begin()
    cluster.programs = cluster.shell.programs
    cluster.restart_each()
    cluster.run(hold)
    expect(not any(are_final()), "the level stays until 'finalize'")
    cluster.use()
    restart_with_previous()
    cluster.check()
    expect(cluster.shell.attempt(finalize).returncode == 1, "'finalize' refuses while a node runs the previous release")
    cluster.restart_each()
    cluster.run(finalize)
    cluster.run(status)
    wait(lambda: all(are_final()), "all nodes have the new level")
    restart_with_previous()
    expect(first.exit_code() == 73, "the previous release exits with 73")
    cluster.start(first)


def connect_from(host: str) -> None:
    """Sets the source address of new connections. Peers find a moved machine by it, and on loopback all have the same."""
    subprocess.run(["ip", "route", "replace", "local", "127.0.0.0/8", "dev", "lo", "src", host, "table", "local"], check=True)


@runbook("upgrade#Change addresses")
def new_addresses(cluster: Cluster) -> None:
    cluster.begin()
    for node in cluster.nodes:
        node.host = f"127.0.1.{node.id}"
    cluster.configure()
    cluster.cleanup.callback(connect_from, "127.0.0.1")
    for node in cluster.nodes:
        cluster.stop(node)
        connect_from(node.host)
        cluster.start(node)
        cluster.client.check(node.host)
    cluster.check()
    cluster.stop(*cluster.nodes)
    for node in cluster.nodes:
        node.host = f"127.0.2.{node.id}"
    cluster.configure()
    cluster.start_all()

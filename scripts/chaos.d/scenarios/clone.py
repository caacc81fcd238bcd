"""A copy of a running node starts at another address, and is cut off with a minority: it must not count."""
import copy
import shutil
import signal

from cluster import Cluster
from common import Unfit, run as execute
from harness import spawn_node
from node import Node
from processes import is_stopped

SPARE = 1


def start_clone(cluster: Cluster, member: Node, machine: Node) -> None:
    shutil.rmtree(machine.data, ignore_errors=True)
    member.process.send_signal(signal.SIGSTOP)
    try:
        cluster.wait(lambda: is_stopped(member.process), f"{member.name} does not stop")
        shutil.copytree(member.data, machine.data)
    finally:
        member.process.send_signal(signal.SIGCONT)
    # An image of a disk keeps the birth times, so the clone does not know what it is.
    (machine.data / "progress").unlink()
    moved = copy.copy(member)
    moved.host = machine.host
    config = cluster.write_config([moved if node is member else node for node in cluster.members], "clone.yaml")
    command = ["nsenter", f"--net=/run/netns/{machine.name}", "setpriv", "--pdeathsig", "KILL"]
    command += [machine.programs / "holdfastd", "--insecure"]
    machine.process = spawn_node(command, config, member.name, machine.data, machine.log, start_new_session=True)


def wait_for_name(cluster: Cluster, command: str, host: str) -> None:
    line = cluster.programs / "holdfast", command, "--config", cluster.config
    cluster.wait(lambda: f"has a clone at {host}" in execute(*line, check=False).stdout, f"{command} does not name the clone")


def run(cluster: Cluster) -> None:
    cluster.network.require()
    machine = cluster.spares[0]
    while cluster.goes_on():
        member = cluster.any()
        start_clone(cluster, member, machine)
        for command in ("status", "doctor"):
            wait_for_name(cluster, command, machine.host)
        cluster.note(f"clone: {member.name}")
        rack = cluster.others(member)[: cluster.majority() - 1]
        cluster.network.cut([*rack, machine], cluster.others(*rack))
        cluster.sleep(4, 6)
        if any(group["role"] == "leader" for node in (*rack, machine) for group in node.groups()):
            raise Unfit("a minority and the clone have elected a leader")
        cluster.network.heal("partition")
        cluster.processes.crash(machine)
        cluster.wait_until_ready()
        if member.info().get("copied_files"):
            raise Unfit(f"{member.name} is taken for a copy")

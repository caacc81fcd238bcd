"""The runbooks that build a new cluster from a backup."""
import json
import re
import shutil
import signal
import time

from machines import Cluster
from pages import CODE, inline, runbook
from shell import expect, wait


def restore_all(cluster: Cluster, other_line: str = "", flags: str = "") -> None:
    """Follows "Without the package" on the same machines. By default it restores FILE with its sessions."""
    restore, start, ready = CODE["backup#Without the package"]
    cluster.stop(*cluster.nodes, by=signal.SIGKILL)
    line = other_line or cluster.shell.use(restore, DIRECTORY="FILE") + " " + (flags or inline("backup", "--keep-sessions"))
    states = []
    for node in cluster.nodes:
        shutil.rmtree(node.data, ignore_errors=True)
        states += re.findall(r"restored state\W+(\w+)", cluster.run(line, n1=node.name))
    expect(states and states == states[:1] * len(cluster.nodes), f"the same restored state on all nodes: {states}")
    for node in cluster.nodes:
        cluster.start(node, start)
    cluster.shell.repeat(ready)
    cluster.configure(*re.findall(r"(?:cluster|authority)-id: .*", (cluster.folder / "CONFIG").read_text()))


def follow(cluster: Cluster) -> None:
    """Starts the follower, and returns when it has a logout that its backup lacks."""
    line, verify = CODE["backup#What the directory holds"]
    cluster.background(line, cluster.folder / "follower.log")
    cluster.shell.repeat(verify)
    cluster.client.log_out(cluster.host)
    now = time.time()
    wait(lambda: json.loads(cluster.run(verify, "--json"))["completeUntil"] > now, "the backup is current")


@runbook("backup#Without the package", "backup#What the directory holds")
def followed(cluster: Cluster, restore: str, _start: str, _ready: str, _follow: str, _verify: str) -> None:
    cluster.begin()
    follow(cluster)
    cluster.stop(*cluster.nodes, by=signal.SIGKILL)
    cluster.shell.repeat(f"{cluster.shell.use(restore)} --data trial")
    # That has rewritten the follower's configuration. It must go on watching the lost cluster for several rereadings.
    log = max((cluster.folder / "DIRECTORY").glob("*.hflog"))
    rewritten = time.time()
    wait(lambda: log.stat().st_mtime > rewritten + 5, "the follower still writes its log")
    restore_all(cluster, restore)


@runbook("backup#A single file")
def single_file(cluster: Cluster, backup: str) -> None:
    cluster.begin()
    directory = cluster.folder / "several"
    directory.mkdir()
    files = [json.loads(cluster.run(backup, "--keep 2 --json", FILE="several"))["file"] for _ in range(3)]
    expect(sorted(directory.iterdir()) == [cluster.folder / file for file in files[1:]], "the last two backups stay")
    cluster.run(backup)
    restore_all(cluster)
    cluster.check()
    restore_all(cluster, flags=inline("backup", "--end-all"))
    client = cluster.client
    client.live, client.ended = [], client.live + client.ended


@runbook("placement#More groups", "backup#A single file")
def more_groups(cluster: Cluster, restore: str, backup: str) -> None:
    cluster.begin()
    cluster.run(backup)
    cluster.configure("groups: 48")
    restore_all(cluster, restore)


@runbook("damage#A majority is lost permanently")
def lost_majority(cluster: Cluster, backup: str) -> None:
    cluster.begin()
    # Only what the remaining nodes have received can be saved.
    cluster.wait_until_healthy()
    first, *others = remaining = [node for node in cluster.nodes if node.zone == "a"]
    cluster.stop(*(node for node in cluster.nodes if node not in remaining), by=signal.SIGKILL)
    info = cluster.run(inline("damage", "INFO holdfast"), HOST=first.host, PORT=7101)
    expect(all(word in info for word in ("last-term=", "last=", "groups_repairing:0")), "INFO has the fields to compare")
    cluster.stop(*remaining)
    cluster.run(backup, " ".join(f"--from {node.data.name}" for node in others), DIRECTORY=first.data.name)
    restore_all(cluster)

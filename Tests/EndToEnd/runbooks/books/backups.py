"""The runbooks that build a new cluster from a backup."""
import json
import re
import shutil
import signal

from machines import Cluster
from pages import CODE, inline, runbook
from shell import expect, wait


def restore_all(cluster: Cluster, other_line: str = "", flags: str = "", keep_authority: str = "") -> None:
    """Follows "Restore" on the same machines. NEW then becomes CONFIG. `keep_authority` is the line that does that."""
    write_config, restore, start, ready, authority = CODE["backup#Restore"]
    cluster.stop(*cluster.nodes, by=signal.SIGKILL)
    cluster.run(write_config)
    if keep_authority:
        cluster.run(keep_authority)
    states = []
    for node in cluster.nodes:
        shutil.rmtree(node.data, ignore_errors=True)
        states += re.findall(r"restored state\W+(\w+)", cluster.run(other_line or restore, flags, n1=node.name))
    expect(states and states == states[:1] * len(cluster.nodes), f"the same restored state on all nodes: {states}")
    for node in cluster.nodes:
        cluster.start(node, start)
    cluster.shell.repeat(ready)
    if not keep_authority:
        cluster.run(authority)
    cluster.client.authority = cluster.folder / "ca.pem"
    cluster.configure(*re.findall(r"(?:cluster|authority)-id: .*", (cluster.folder / "NEW").read_text()))


@runbook("backup#Backup", "backup#Restore")
def restore(cluster: Cluster, backup: str, _config: str, _restore: str, _start: str, _ready: str, _authority: str) -> None:
    cluster.begin()
    cluster.run(backup)
    restore_all(cluster)
    cluster.check()
    restore_all(cluster, flags=inline("backup", "--end-all"))
    client = cluster.client
    client.live, client.ended = [], client.live + client.ended


@runbook("backup#Keep the certificate authority", "backup#Backup")
def same_authority(cluster: Cluster, keep: str, backup: str) -> None:
    cluster.begin()
    cluster.run("holdfast certs ca > ca.pem")
    # The second restore begins with a configuration that has the setting.
    for _ in range(2):
        (cluster.folder / "FILE").unlink(missing_ok=True)
        cluster.run(backup)
        restore_all(cluster, keep_authority=keep)
        cluster.check()


@runbook("backup#Keep several backups", "backup#Check a backup")
def several_backups(cluster: Cluster, backup: str, verify: str) -> None:
    cluster.begin()
    directory = cluster.folder / "DIRECTORY"
    directory.mkdir()
    files = [json.loads(cluster.run(backup, "--json", COUNT=2))["file"] for _ in range(3)]
    expect(sorted(directory.iterdir()) == [cluster.folder / file for file in files[1:]], "the last two backups stay")
    expect(f"{len(cluster.client.live)} sessions" in cluster.run(verify, FILE=files[-1]), "the backup has all sessions")


@runbook("backup#Keep a list of logouts", "backup#Backup")
def later_logouts(cluster: Cluster, follow: str, backup: str) -> None:
    cluster.begin()
    cluster.background(follow, cluster.folder / "events.log")

    def marks() -> int:
        return (cluster.folder / "TAIL").read_text().count("# complete until")

    wait(marks, "the list begins")
    cluster.run(backup)
    cluster.client.log_out(cluster.host)
    before = marks()
    # The next mark may have a time before the logouts.
    wait(lambda: marks() > before + 1, "the list reaches the end of the cluster")
    restore_all(cluster, flags=inline("backup", "--revoked TAIL"))


@runbook("placement#More groups", "backup#Backup")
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

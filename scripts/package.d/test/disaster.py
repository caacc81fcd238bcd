"""A fourth machine keeps the backup, without keys. Then all three nodes lose their disks."""
import json
import re
import shutil
import time
from contextlib import closing
from pathlib import Path

from clients import Application, entry
from common import Paths, code, expect, log, wait_for
from machine import Machine, machines
from service import addresses, start, wait_until_ready

BACKUPS = "var/backups/holdfast"
KEEP = 2
LOGINS = 60


def follow(machine: Machine, block: str) -> str:
    return machine.run("bash", "-ec", block)


def backups(vault: Machine) -> list[Path]:
    return sorted((vault.tree / BACKUPS).glob("holdfast-*Z.hfbk"))


def use(application: Application, address: str, ended: list[str]) -> None:
    """Logs in, and ends every third session."""
    with closing(application.connect(address)) as connection:
        for _ in range(LOGINS):
            application.log_in_on(connection)
    log_out(application, address, ended)


def log_out(application: Application, address: str, ended: list[str]) -> None:
    with closing(application.connect(address)) as connection:
        connection.ask_all([("SESSION", "REVOKE", id) for id in application.sessions[::3]])
    ended += application.sessions[::3]
    del application.sessions[::3]


def wait_until_current(vault: Machine) -> None:
    def is_current() -> bool:
        report = vault.attempt("holdfast", "verify", f"/{BACKUPS}", "--json")
        return report.returncode == 0 and json.loads(report.stdout)["completeUntil"] > now

    now = time.time()
    wait_for("a current backup", is_current)


def purge(vault: Machine) -> None:
    output = vault.run("apt-get", "purge", "-y", "holdfast")
    expect(BACKUPS in output and bool(backups(vault)), "'purge' must keep the backups, and say so")
    expect(vault.unit("MainPID", "holdfast-backup") == "0", "the unit still runs after 'purge'")
    left = [file.name for folder in (vault.tree / "etc/systemd/system").glob("*.wants") for file in folder.iterdir()]
    expect(not any(name.startswith("holdfast") for name in left), f"'purge' leaves units enabled: {left}")


def lose_disks(cluster: list[Machine]) -> None:
    for machine in cluster:
        machine.run("systemctl", "kill", "--signal=KILL", "holdfast")
        machine.run("systemctl", "disable", "--now", "holdfast")
    for machine in cluster:
        machine.run("find", "/var/lib/holdfast", "/etc/holdfast", "/root", "-mindepth", "1", "-delete")


def recover(cluster: list[Machine], vault: Machine, keys: Path) -> None:
    _, restore = code("backup.md", "## Restore")
    for machine in cluster:
        shutil.copytree(vault.tree / BACKUPS, machine.tree / "root/holdfast")
        machine.upload(keys)
    states = {re.findall(r"restored state (\w+)", follow(machine, restore))[0] for machine in cluster}
    expect(len(states) == 1, f"the nodes have the restored states {states}")
    wait_until_ready(cluster)


def has_checked(application: Application, address: str, ended: list[str]) -> bool:
    """Fails on a wrong reply. Returns False if the node refuses or disconnects, as while a group has no leader."""
    try:
        application.expect_sessions(address)
        with closing(application.connect(address)) as connection:
            replies = connection.ask_all([("SESSION", "VALIDATE", id) for id in ended])
    except ConnectionError as error:
        log.write(f"check at {address}: {error!r}")
        return False
    expect(all(entry(reply, "status") == "revoked" for reply in replies), f"a logout is undone at {address}")
    return True


def check(paths: Paths) -> str:
    with machines(paths, "alpha", "beta", "gamma", "vault") as (*cluster, vault):
        for machine in *cluster, vault:
            machine.install(paths.package)
        expect(vault.unit("ActiveState", "holdfast-backup") == "inactive", "the installation started the backups")
        application, first = start(cluster), cluster[0]
        keys = Path(shutil.copy(first.tree / "etc/holdfast/keys", paths.work))
        (vault.tree / "etc/holdfast/backup.env").write_text(f"KEEP={KEEP}\n")
        first.invite(vault, "backups")
        ended: list[str] = []
        for _ in range(KEEP + 1):
            use(application, first.host.address, ended)
            # The unit must return by itself.
            vault.run("systemctl", "kill", "--signal=KILL", "holdfast-backup")
            wait_until_current(vault)
        wait_for("the retention", lambda: len(backups(vault)) == KEEP and vault.unit("SubState", "holdfast-backup") == "running")
        # These logouts are only in the log.
        log_out(application, first.host.address, ended)
        wait_until_current(vault)

        lose_disks(cluster)
        recover(cluster, vault, keys)
        # The application still has the authority and the password of the lost cluster.
        for address in addresses(cluster):
            wait_for(f"replies at {address}", lambda address=address: has_checked(application, address, ended), 30)
        wait_until_current(vault)
        report = json.loads(first.run("holdfast", "verify", first.upload(backups(vault)[-1]), "--json"))
        expect(report["sessions"] == len(application.sessions), f"the new cluster's backup has {report['sessions']} sessions")
        purge(vault)
    return f"all disks lost: {len(application.sessions)} sessions return, {len(ended)} logouts stay"

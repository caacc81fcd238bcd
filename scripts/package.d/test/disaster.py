"""A fourth machine keeps backups and logouts, without keys. Then all three nodes lose their disks."""
import json
import re
import shutil
import textwrap
import time
from contextlib import closing
from pathlib import Path

from clients import Application, entry
from common import ROOT, Paths, expect, log, wait_for
from machine import Machine, machines
from service import addresses, start, wait_until_ready

BACKUPS = "var/backups/holdfast"
KEEP = 2
LOGINS = 60


def code(heading: str) -> list[str]:
    """Returns the blocks of code in a section of the manual."""
    section = (ROOT / "docs/operations/backup-service.md").read_text().split(f"\n## {heading}\n")[1].split("\n## ")[0]
    return [textwrap.dedent(block) for block in re.findall(r"(?<=\n\n)(?: {4,}\S.*\n)+", section)]


def follow(machine: Machine, block: str) -> str:
    return machine.run("bash", "-ec", block)


def copy(source: Machine, target: Machine, *names: str) -> None:
    """Copies files from root's directory to that of another machine."""
    for name in names:
        target.upload(source.tree / "root" / name)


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


def set_up(node: Machine, vault: Machine) -> None:
    (vault.tree / "etc/holdfast/backup.env").write_text(f"KEEP={KEEP}\n")
    drop_in = vault.tree / "etc/systemd/system/holdfast-backup.timer.d/test.conf"
    drop_in.parent.mkdir()
    drop_in.write_text("[Timer]\nOnCalendar=\nOnCalendar=*:*:0/5\nRandomizedDelaySec=0\nAccuracySec=1s\n")
    vault.run("systemctl", "daemon-reload")
    node.invite(vault, "backups")


def wait_for_backups(vault: Machine, count: int) -> None:
    """Returns when the timer has written so many backups that began after this call."""
    now = time.strftime("%Y%m%dT%H%M%S.999Z", time.gmtime())
    seen: set[Path] = set()

    def is_done() -> bool:
        seen.update(file for file in backups(vault) if file.stem.rpartition("-")[2] > now)
        return len(seen) >= count

    wait_for(f"{count} backups of the timer", is_done)


def stop_timer(vault: Machine) -> None:
    vault.run("systemctl", "stop", "holdfast-backup.timer")
    wait_for("the backup to end", lambda: vault.unit("ActiveState", "holdfast-backup") in ("inactive", "failed"))


def wait_for_logouts(vault: Machine) -> None:
    """Returns when the list says that it has all logouts so far."""
    now = time.strftime("%FT%TZ", time.gmtime())

    def is_complete() -> bool:
        text = "".join(file.read_text() for file in (vault.tree / BACKUPS).glob("holdfast-logouts-*.txt"))
        return any(mark > now for mark in re.findall(r"# complete until (\S+Z)", text))

    wait_for("the list of logouts", is_complete)


def end_day(vault: Machine) -> None:
    """Lets the time of the list's unit run out, and waits for its next run."""
    before = vault.unit("MainPID", "holdfast-logouts")
    vault.run("systemctl", "kill", "--kill-who=main", "--signal=ALRM", "holdfast-logouts")
    wait_for("the list's next run", lambda: vault.unit("MainPID", "holdfast-logouts") not in ("0", before))


def purge(vault: Machine) -> None:
    vault.run("systemctl", "start", "holdfast-backup.timer")
    output = vault.run("apt-get", "purge", "-y", "holdfast")
    expect(BACKUPS in output and bool(backups(vault)), "'purge' must keep the backups, and say so")
    expect(vault.unit("MainPID", "holdfast-logouts") == "0", "the list's unit still runs after 'purge'")
    expect(vault.unit("ActiveState", "holdfast-backup.timer") == "inactive", "the timer is active after 'purge'")
    left = [file.name for folder in (vault.tree / "etc/systemd/system").glob("*.wants") for file in folder.iterdir()]
    expect(not any(name.startswith("holdfast") for name in left), f"'purge' leaves units enabled: {left}")


def check_retention(vault: Machine, foreign: Path) -> None:
    expect(vault.unit("Result", "holdfast-backup") == "success", "the last backup failed")
    expect(len(backups(vault)) == KEEP, f"{len(backups(vault))} backups are kept, not {KEEP}")
    expect(foreign.exists(), "the retention deleted another program's file")


def lose_disks(cluster: list[Machine], vault: Machine) -> None:
    for machine in cluster:
        machine.run("systemctl", "kill", "--signal=KILL", "holdfast")
        machine.run("systemctl", "disable", "--now", "holdfast")
        machine.run("find", "/var/lib/holdfast", "/etc/holdfast", "/root", "-mindepth", "1", "-delete")
    before = backups(vault)
    attempt = vault.attempt("systemctl", "start", "holdfast-backup")
    expect(attempt.returncode != 0, "a backup without a cluster succeeded")
    expect(backups(vault) == before, "a failed backup changed the good ones")


def recover(cluster: list[Machine], vault: Machine, keys: Path) -> None:
    collect, restore, start_node, resume, _ = code("After the loss of all nodes")
    follow(vault, collect)
    states = set()
    for number, machine in enumerate(cluster, 1):
        copy(vault, machine, "backup", "logouts", "holdfast.yaml")
        machine.upload(keys)
        states |= set(re.findall(r"restored state (\w+)", follow(machine, restore.replace("n1", f"n{number}"))))
    expect(len(states) == 1, f"the nodes have the restored states {states}")
    for machine in cluster:
        follow(machine, start_node)
    wait_until_ready(cluster)
    follow(vault, resume)
    cluster[0].invite(vault, "backups")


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
        for unit in "holdfast-backup.timer", "holdfast-logouts":
            expect(vault.unit("ActiveState", unit) == "inactive", f"the installation started {unit}")
        application, first = start(cluster), cluster[0]
        keys = Path(shutil.copy(first.tree / "etc/holdfast/keys", paths.work))
        foreign = vault.tree / BACKUPS / "holdfast-by-hand.hfbk"
        foreign.write_text("not from the timer")
        set_up(first, vault)
        ended: list[str] = []
        use(application, first.host.address, ended)
        wait_for_backups(vault, KEEP + 1)
        stop_timer(vault)
        check_retention(vault, foreign)
        # These logouts are only in the list, and its unit must return by itself to get them.
        vault.run("systemctl", "kill", "--signal=KILL", "holdfast-logouts")
        log_out(application, first.host.address, ended)
        wait_for_logouts(vault)
        end_day(vault)
        log_out(application, first.host.address, ended)
        wait_for_logouts(vault)

        lose_disks(cluster, vault)
        recover(cluster, vault, keys)
        # The application still has the authority and the password of the lost cluster.
        for address in addresses(cluster):
            wait_for(f"replies at {address}", lambda address=address: has_checked(application, address, ended), 30)
        wait_for_backups(vault, 1)
        wait_for_logouts(vault)
        stop_timer(vault)
        report = json.loads(first.run("holdfast", "verify", first.upload(backups(vault)[-1]), "--json"))
        expect(report["sessions"] == len(application.sessions), f"the new cluster's backup has {report['sessions']} sessions")
        purge(vault)
    return f"timer and retention; all disks lost: {len(application.sessions)} sessions return, {len(ended)} logouts stay"

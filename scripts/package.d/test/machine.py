"""Machines that boot a real systemd, under systemd-nspawn."""
import os
import shlex
import shutil
import signal
import subprocess
import uuid
from collections.abc import Iterator
from contextlib import ExitStack, contextmanager, suppress
from pathlib import Path

import trees
from common import PATH, Paths, Word, attempt, children, expect, run, spawn, wait_for
from network import Host, network


def own_control_groups() -> list[Path]:
    """Returns this process's directories in the hierarchies in which systemd tracks processes."""
    own = dict(line.split(":", 2)[1:] for line in Path("/proc/self/cgroup").read_text().splitlines())
    if "name=systemd" not in own:
        return [Path("/sys/fs/cgroup" + own[""])]
    groups = [Path("/sys/fs/cgroup/systemd" + own["name=systemd"]), Path("/sys/fs/cgroup/unified" + own.get("", ""))]
    return [group for group in groups if group.exists()]


def remove_control_group(group: Path) -> bool:
    """Kills the processes of a machine's group. Returns whether the group is gone."""
    for directory, _, _ in os.walk(group, topdown=False):
        # A process may end at any moment, and a group stays busy until its last one has.
        with suppress(OSError):
            for pid in map(int, Path(directory, "cgroup.procs").read_text().split()):
                if pid > 0:
                    os.kill(pid, signal.SIGKILL)
            os.rmdir(directory)
    return not group.exists()


class Machine:
    def __init__(self, paths: Paths, name: str, host: Host) -> None:
        self.name, self.host = name, host
        self.tree = trees.copy(trees.bootable(paths), paths.work / name)
        (self.tree / "etc/hostname").write_text(f"{name}\n")
        (self.tree / "etc/hosts").write_text(f"127.0.0.1 localhost\n127.0.1.1 {name}\n")
        self.supervisor: subprocess.Popen[bytes] | None = None
        self.init = 0
        self.has_booted = False
        # Machines in one control group would take each other's services for their own.
        group = f"holdfast-test-{uuid.uuid4().hex}"
        self.groups = [parent / group for parent in own_control_groups()]

    def boot(self) -> None:
        for group in self.groups:
            group.mkdir()
        self.supervisor = supervisor = spawn(
            "sh", "-ec", 'while [ "$1" != -- ]; do echo 0 >"$1/cgroup.procs"; shift; done; shift; exec "$@"', "sh",
            *self.groups, "--",
            "systemd-nspawn", "--quiet", "--boot", "--register=no", "--keep-unit", "--link-journal=no", "--resolv-conf=off",
            # A real machine allows mlock.
            "--system-call-filter=@memlock",
            f"--directory={self.tree}", f"--network-namespace-path={self.host.namespace}", "--", "--log-color=false",
        )

        def is_up() -> bool:
            expect(supervisor.poll() is None, f"systemd-nspawn cannot boot {self.name}")
            for pid in children(supervisor.pid):
                if Path(f"/proc/{pid}/root/run/systemd/private").exists() and Path(f"/proc/{pid}/root").samefile(self.tree):
                    self.init = pid
                    return self.attempt("systemctl", "is-system-running").stdout.strip() in ("running", "degraded")
            return False

        wait_for(f"{self.name} to boot", is_up)
        self.has_booted = True

    def shut_down(self) -> None:
        try:
            # A machine that still boots may miss the signal.
            if self.supervisor and self.has_booted:
                self.attempt("journalctl", "--boot", "--no-pager", "--unit=holdfast*")
                self.supervisor.terminate()
                self.supervisor.wait(120)
        finally:
            if self.supervisor:
                self.supervisor.kill()
                self.supervisor.wait()
            self.supervisor, self.has_booted = None, False
            wait_for(f"the processes of {self.name} to end", lambda: all(map(remove_control_group, self.groups)))

    def inside(self) -> list[Word]:
        return ["nsenter", f"--target={self.init}", "--all", "env", "-i", "-C", "/root", f"PATH={PATH}"]

    def attempt(self, *words: Word) -> subprocess.CompletedProcess[str]:
        return attempt(*self.inside(), *words)

    def run(self, *words: Word) -> str:
        return run(*self.inside(), *words)

    def invite(self, other: "Machine", *words: Word) -> str:
        """Pipes 'holdfast invite' to 'holdfast join' on the other machine, as ssh would."""
        invite, join = (shlex.join(map(str, machine.inside())) for machine in (self, other))
        arguments = shlex.join(map(str, words))
        return run("bash", "-o", "pipefail", "-c", f"{invite} holdfast invite {arguments} | {join} holdfast join -")

    def upload(self, file: Path) -> str:
        """Copies a file to root's directory, and returns its path for commands."""
        shutil.copy(file, self.tree / "root")
        return f"./{file.name}"

    def install(self, package: Path) -> str:
        return self.run("apt", "install", "-y", "-o", "Dpkg::Use-Pty=0", self.upload(package))

    def unit(self, name: str, unit: str = "holdfast") -> str:
        """Returns a property of a unit."""
        return self.run("systemctl", "show", unit, "--value", f"--property={name}")

    def journal(self) -> str:
        self.run("journalctl", "--sync")
        return self.run("journalctl", "--no-pager", "--unit=holdfast", "--output=cat")


@contextmanager
def machines(paths: Paths, *names: str) -> Iterator[list[Machine]]:
    """Boots a machine for each name, in a private network."""
    trees.bootable(paths)
    with network(len(names)) as hosts, ExitStack() as stack:
        # Keeps the files of systemd-nspawn apart from those of this machine's own containers.
        run("mount", "--mkdir", "-t", "tmpfs", "tmpfs", "/run/systemd/nspawn")
        stack.callback(run, "umount", "--lazy", "/run/systemd/nspawn")
        booted = [Machine(paths, name, host) for name, host in zip(names, hosts, strict=True)]
        for machine in booted:
            stack.callback(machine.shut_down)
            machine.boot()
        yield booted

"""Builds the image with buildah, and runs it as a container engine would, with bubblewrap."""
import json
import os
import signal
import subprocess
from collections.abc import Iterator
from contextlib import contextmanager
from dataclasses import dataclass, field
from pathlib import Path
from typing import Any

import trees
import yaml  # type: ignore[import]
from common import PATH, ROOT, Paths, Word, attempt, children, expect, run, spawn
from network import Host

CONFIGS = ROOT / "cluster-configs"


def documents(file: Path) -> list[Any]:
    return list(yaml.safe_load_all(file.read_text()))


@dataclass
class Image:
    name: str
    root: Path
    # The 'config' of the OCI image.
    config: dict[str, Any]


def build_image(paths: Paths) -> Image:
    """Builds the Dockerfile on the minimal tree, in a storage of its own."""
    name = f"holdfast:{paths.version}"
    # In memory, because each step copies the whole tree.
    storage = paths.work / "storage"
    run("mount", "--mkdir", "-t", "tmpfs", "tmpfs", storage)
    buildah: list[Word] = ["buildah", "--storage-driver=vfs", "--root", storage / "images", "--runroot", storage / "run"]
    base = run(*buildah, "from", "scratch")
    run(*buildah, "add", base, trees.minimal(paths), "/")
    run(*buildah, "config", "--env", f"PATH={PATH}", base)
    run(*buildah, "commit", "--rm", "--disable-compression", base, "localhost/base")
    run(
        *buildah, "bud", "--isolation=chroot", "--pull-never", "--build-arg", "BASE=localhost/base",
        "-f", CONFIGS / "container/Dockerfile", "-t", name, paths.dist, seconds=900,
    )
    config = json.loads(run(*buildah, "inspect", "--type=image", name))["OCIv1"]["config"]
    expect(all(part.isdigit() and int(part) > 0 for part in config["User"].split(":")), "the image's user is no number above 0")
    expect(len(config["Volumes"]) == 1, "the image does not have exactly one volume")
    return Image(name, Path(run(*buildah, "mount", run(*buildah, "from", "--pull-never", name))), config)


@dataclass
class Mount:
    source: Path
    target: str
    is_read_only: bool


@dataclass
class Container:
    """Always has a read-only root, no capabilities, and its program as process 1."""

    image: Image
    name: str
    host: Host
    # UID:GID
    user: str
    command: list[str]
    mounts: list[Mount]
    environment: dict[str, str] = field(default_factory=dict)
    groups: list[int] = field(default_factory=list)
    process: subprocess.Popen[bytes] | None = None

    def inside(self) -> list[Word]:
        words: list[Word] = [
            "nsenter", f"--net={self.host.namespace}", "bwrap", "--ro-bind", self.image.root, "/", "--proc", "/proc",
            "--dev", "/dev", "--unshare-pid", "--as-pid-1", "--unshare-ipc", "--unshare-uts", "--hostname", self.name,
            "--chdir", self.image.config["WorkingDir"], "--clearenv",
        ]
        for mount in self.mounts:
            words += ["--ro-bind" if mount.is_read_only else "--bind", mount.source, mount.target]
        for name, value in (dict(each.split("=", 1) for each in self.image.config["Env"]) | self.environment).items():
            words += ["--setenv", name, value]
        user, group = self.user.split(":")
        groups = ",".join(map(str, [group, *self.groups]))
        return [*words, "setpriv", f"--reuid={user}", f"--regid={group}", f"--groups={groups}", "--bounding-set=-all", "--nnp"]

    def attempt(self, *words: Word) -> subprocess.CompletedProcess[str]:
        return attempt(*self.inside(), *words)

    def run(self, *words: Word) -> str:
        return run(*self.inside(), *words)

    def start(self) -> None:
        self.process = spawn(*self.inside(), *self.command)

    def send(self, number: int) -> None:
        if self.process and self.process.poll() is None:
            for pid in children(self.process.pid):
                os.kill(pid, number)

    def wait(self, seconds: float = 120) -> int:
        """Returns the exit code."""
        assert self.process
        return self.process.wait(seconds)

    def terminate(self) -> None:
        self.send(signal.Signals[self.image.config["StopSignal"]])

    def expect_clean_exit(self, seconds: float) -> None:
        code = self.wait(seconds)
        expect(code == 0, f"{self.name} exited with {code} after the image's stop signal")

    def kill(self) -> None:
        if self.process:
            self.send(signal.SIGKILL)
            self.wait()


@contextmanager
def running(containers: list[Container]) -> Iterator[None]:
    """Kills those of the containers that still run at the end."""
    try:
        yield
    finally:
        for container in containers:
            container.kill()


def hosts_file(paths: Paths, names: dict[str, Host]) -> Mount:
    """Stands in for the engine's DNS."""
    file = paths.work / "hosts"
    file.write_text("127.0.0.1 localhost\n" + "".join(f"{host.address} {name}\n" for name, host in names.items()))
    file.chmod(0o644)
    return Mount(file, "/etc/hosts", True)

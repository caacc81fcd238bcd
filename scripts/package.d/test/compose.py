"""Runs both Compose files under a Docker engine, as docs/operations/containers.md and the guide for development say."""
import json
import resource
import shutil
import time
from contextlib import closing
from pathlib import Path

import engines
import released
from clients import add_application, http_status, resp
from common import ROOT, Paths, Word, attempt, code, expect, run, wait_for
from visitors import Visitors

EXTERNAL_VOLUMES = "holdfast_config", "holdfast_backups"


def check(paths: Paths) -> str:
    return engines.boxed(paths, all_parts)


def all_parts(paths: Paths) -> str:
    # First, because the engine's start hides /opt, which may have the Swift runtime.
    release = released.write(paths)
    engines.start_docker(paths)
    visitors, upgraded = three_nodes(paths), upgrade(paths, release)
    development(paths)
    return (
        f"three nodes keep {visitors} over a lost node and a restore, and {upgraded} over an upgrade from "
        f"{released.VERSION}; the development file runs from a Windows clone"
    )


class Project:
    """A copy of cluster-configs/container."""

    def __init__(self, configs: Path, folder: Path) -> None:
        self.folder = shutil.copytree(configs / "container", folder)
        # An engine cannot give its containers more open files than it has.
        files = min(65536, resource.getrlimit(resource.RLIMIT_NOFILE)[1])
        limits = {"services": {name: {"ulimits": {"nofile": files}} for name in ("n1", "n2", "n3")}}
        (folder / "compose.override.yaml").write_text(json.dumps(limits))

    def compose(self, line: str, *more: Word) -> str:
        return run("docker", "compose", *line.split(), *more, cwd=self.folder)

    def exit_code(self, line: str) -> int:
        return attempt("docker", "compose", *line.split(), cwd=self.folder).returncode

    def tool(self, line: str) -> str:
        return self.compose(f"exec -T n1 holdfast {line}")

    def wait_for_proxy(self) -> None:
        wait_for("the proxy", lambda: "6379" in self.compose("logs proxy"))

    def wait_for_doctor(self) -> None:
        wait_for("the doctor's consent", lambda: self.exit_code("exec -T n1 holdfast doctor") == 0)

    def wait_for_backup(self) -> None:
        now = time.time()
        wait_for("the backup", lambda: json.loads(self.tool("verify /var/backups/holdfast --json"))["completeUntil"] > now)

    def restore(self) -> None:
        """Loses the volumes of two nodes, and restores all three."""
        self.compose("stop n1 n2 n3")
        self.compose("rm --force n1 n2")
        run("docker", "volume", "rm", "holdfast_n1", "holdfast_n2")
        self.restore_new_volumes()

    def restore_new_volumes(self, *flags: str) -> None:
        self.compose("create n1 n2 n3")
        self.compose("run --rm restore", *flags)
        self.compose("up --wait n1 n2 n3 backup proxy")
        self.wait_for_proxy()

    def remove(self) -> None:
        self.compose("down --volumes")
        run("docker", "volume", "rm", *EXTERNAL_VOLUMES)


def three_nodes(paths: Paths) -> Visitors:
    project = Project(engines.CONFIGS, paths.work / "container")
    compose = project.compose
    for name in EXTERNAL_VOLUMES:
        run("docker", "volume", "create", name)
    compose("up --wait n1 n2 n3")
    application = add_application(lambda *words: compose("exec -T n1", *words), "localhost")
    for number in 1, 2, 3:
        application.port = 7200 + number
        application.log_in("127.0.0.1")
        expect(http_status("127.0.0.1", 7400 + number, "/livez") == 200, f"n{number} publishes no HTTP port")
    compose("up --wait backup proxy")
    visitors = Visitors(application.password)
    project.wait_for_proxy()
    with visitors.load():
        compose("kill n2")
        visitors.expect_service()
        compose("up --wait n2")
    project.wait_for_doctor()
    compose("exec -T n1 sh -c", "holdfast backup - | holdfast verify -")
    visitors.visit(logins=0, logouts=10)
    project.wait_for_backup()
    expect(project.exit_code("run --rm restore") == 1, "a restore runs beside the nodes")

    project.restore()
    visitors.expect_state()
    application.expect_sessions("127.0.0.1")
    project.wait_for_doctor()

    project.wait_for_backup()
    compose("down --volumes")
    project.restore_new_volumes("--keep-sessions")
    visitors.expect_state()
    project.remove()
    return visitors


def expect_image(paths: Paths, *services: str) -> None:
    new = run("docker", "inspect", "--format", "{{.Id}}", f"holdfast:{paths.version}")
    for name in services:
        expect(run("docker", "inspect", "--format", "{{.Image}}", f"holdfast-{name}-1") == new, f"{name} has the earlier image")


def upgrade(paths: Paths, release: Path) -> Visitors:
    """Sets a cluster up with the file and the image of the last release, and runs the manual's commands for an upgrade."""
    engines.build_image(release / "cluster-configs", released.VERSION, release / "dist")
    project = Project(release / "cluster-configs", paths.work / "upgraded")
    project.compose("up --wait n1 n2 n3 backup proxy")
    visitors = Visitors(add_application(lambda *words: project.compose("exec -T n1", *words)).password)
    project.tool("session-keys add --preset django")
    project.wait_for_proxy()
    visitors.visit(logins=20, logouts=10)
    project.wait_for_doctor()

    engines.build_image(engines.CONFIGS, paths.version, paths.dist)
    shutil.copytree(engines.CONFIGS / "container", project.folder, dirs_exist_ok=True)
    nodes, helpers = code("containers.md", "### Upgrade")
    with visitors.load():
        run("bash", "-ec", nodes, cwd=project.folder)
    expect_image(paths, "n1", "n2", "n3")
    run("bash", "-ec", helpers, cwd=project.folder)
    expect_image(paths, "backup", "proxy")
    expect("logouts" not in run("docker", "ps", "--all", "--format", "{{.Names}}"), "the service 'logouts' is still there")
    project.tool("users remove logouts")
    project.wait_for_proxy()
    visitors.expect_state()
    project.wait_for_doctor()

    project.tool("upgrade finalize")
    visitors.visit(logins=10, logouts=10)
    visitors.expect_state()
    project.wait_for_doctor()
    # The volume still has the backup and the list of the release.
    project.wait_for_backup()
    project.restore()
    visitors.expect_state()
    project.remove()
    return visitors


def development(paths: Paths) -> None:
    """Builds the last commit, with a 'swift' image whose compiler hands out the package's programs."""
    clone, compiler = paths.work / "clone", paths.work / "compiler"
    run("git", "clone", "--quiet", "--config", "core.autocrlf=true", ROOT, clone)
    compiler.mkdir()
    stand_ins = {
        "dpkg-query": "echo install ok installed", "ld": ":", "strip": ":", "swiftc": "exit 1",
        "clang": "case $1 in -print-file-name=*) echo /usr/lib/${1#*=};; *) echo header;; esac",
        "swift": "mkdir -p .build/release; cp /usr/bin/holdfast* .build/release",
    }
    for name, script in stand_ins.items():
        (compiler / name).write_text(f"#!/bin/sh\n{script}\n")
        (compiler / name).chmod(0o755)
    (compiler / "Dockerfile").write_text(f"FROM holdfast:{paths.version}\nUSER root\nCOPY . /usr/local/bin\n")
    run("docker", "build", "-t", "swift:6.3-bookworm", compiler)
    run("docker", "compose", "up", "--wait", cwd=clone, seconds=900)
    with closing(resp.Connection(7201)) as connection:
        connection.ask("SET", "kept", "yes")
    run("docker", "compose", "down", cwd=clone)
    run("docker", "compose", "up", "--wait", cwd=clone)
    with closing(resp.Connection(7203)) as connection:
        expect(connection.ask("GET", "kept") == "yes", "the development cluster loses its data at 'down'")
    run("docker", "compose", "down", "--volumes", cwd=clone)

"""Runs both Compose files under a Docker engine, as docs/operations/containers.md and the guide for development say."""
import json
import resource
import shutil
import time
from contextlib import closing

import engines
from clients import add_application, http_status, resp
from common import ROOT, Paths, Word, attempt, expect, run, wait_for
from visitors import Visitors


def check(paths: Paths) -> str:
    return engines.boxed(paths, both)


def both(paths: Paths) -> str:
    engines.start_docker(paths)
    visitors = three_nodes(paths)
    development(paths)
    return f"three nodes keep {visitors} over a lost node and a restore; the development file runs from a Windows clone"


def three_nodes(paths: Paths) -> Visitors:
    folder = shutil.copytree(engines.CONFIGS / "container", paths.work / "container")
    # An engine cannot give its containers more open files than it has.
    files = min(65536, resource.getrlimit(resource.RLIMIT_NOFILE)[1])
    limits = {"services": {name: {"ulimits": {"nofile": files}} for name in ("n1", "n2", "n3")}}
    (folder / "compose.override.yaml").write_text(json.dumps(limits))

    def compose(line: str, *more: Word) -> str:
        return run("docker", "compose", *line.split(), *more, cwd=folder)

    def tool(line: str) -> str:
        return compose(f"exec -T n1 holdfast {line}")

    def is_ready_for_production() -> bool:
        return attempt("docker", "compose", "exec", "-T", "n1", "holdfast", "doctor", cwd=folder).returncode == 0

    compose("up --wait n1 n2 n3")
    application = add_application(lambda *words: compose("exec -T n1", *words), "localhost")
    for number in 1, 2, 3:
        application.port = 7200 + number
        application.log_in("127.0.0.1")
        expect(http_status("127.0.0.1", 7400 + number, "/livez") == 200, f"n{number} publishes no HTTP port")
    compose("up --wait backup proxy")
    visitors = Visitors(application.password)
    wait_for("the proxy", lambda: "6379" in compose("logs proxy"))
    with visitors.load():
        compose("kill n2")
        visitors.expect_service()
        compose("up --wait n2")
    wait_for("the doctor's consent", is_ready_for_production)
    compose("exec -T n1 sh -c", "holdfast backup - | holdfast verify -")
    visitors.visit(logins=0, logouts=10)
    now = time.time()
    wait_for("the backup", lambda: json.loads(tool("verify /var/backups/holdfast --json"))["completeUntil"] > now)
    expect(attempt("docker", "compose", "run", "--rm", "restore", cwd=folder).returncode == 1, "a restore runs beside the nodes")

    compose("stop n1 n2 n3")
    compose("rm --force n1 n2")
    run("docker", "volume", "rm", "holdfast_n1", "holdfast_n2")
    compose("create n1 n2 n3")
    compose("run --rm restore")
    compose("up --wait n1 n2 n3 backup proxy")
    wait_for("the proxy", lambda: "6379" in compose("logs proxy"))
    visitors.expect_state()
    application.expect_sessions("127.0.0.1")
    wait_for("the doctor's consent", is_ready_for_production)
    compose("down --volumes")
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

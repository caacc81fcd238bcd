"""The first minutes of a new user, with the package and with the archive."""
import os
import signal
import time

import trees
from clients import add_application
from common import Paths, Word, attempt, children, expect, run, spawn, wait_for
from machine import machines
from network import network

FIRST_LOGIN_SECONDS_MAX = 60


def first_login(paths: Paths) -> str:
    """Installs the package in a minimal tree without systemd, and logs in to 'holdfast dev' as an ordinary user."""
    tree = trees.copy(trees.minimal(paths), paths.work / "tree")
    run(*trees.inside(tree), "apt-get", "update")
    run(*trees.inside(tree), "useradd", "--create-home", "--uid", "1000", "visitor")
    run("cp", paths.package, tree / "root")
    as_visitor: list[Word] = [
        *trees.inside(tree, "--chdir", "/home/visitor", "--setenv", "HOME", "/home/visitor"),
        "setpriv", "--reuid=1000", "--regid=1000", "--clear-groups",
    ]
    start = time.monotonic()
    run(*trees.inside(tree), "sh", "-c", "apt install -y ./holdfast_*.deb")
    with network(0):
        dev = spawn(*as_visitor, "holdfast", "dev")
        try:
            def has_logged_in() -> bool:
                expect(dev.poll() is None, "'holdfast dev' has ended")
                return attempt(*as_visitor, "holdfast", "session", "create", "alice", "--node", "127.0.0.1:7101").returncode == 0

            wait_for("the first login", has_logged_in)
            seconds = time.monotonic() - start
        finally:
            # The program is the child of the first process of bwrap's namespace.
            for pid in (program for first in children(dev.pid) for program in children(first)):
                os.kill(pid, signal.SIGINT)
            code = dev.wait(60)
    expect(code == 0, f"'holdfast dev' exited with {code} after Ctrl-C")
    expect(seconds < FIRST_LOGIN_SECONDS_MAX, f"the first login took {seconds:.0f} s")
    for program in "holdfast", "holdfastd":
        expect(run(*as_visitor, program, "--version") == paths.version, f"{program} does not have the package's version")
    return f"{seconds:.1f} s from 'apt install' to a login"


def archive(paths: Paths) -> str:
    """Follows docs/operations/install.md."""
    with machines(paths, "alpha") as (machine,):
        file = machine.upload(paths.only("holdfast-*.tar.gz"))
        for command in (
            f"tar -xf {file} -C /usr/local --strip-components=1 --no-overwrite-dir",
            "useradd --system --user-group --home-dir /var/lib/holdfast --shell /usr/sbin/nologin holdfast",
            "useradd --system --user-group --home-dir /nonexistent --shell /usr/sbin/nologin holdfast-proxy",
            "install -d -g holdfast -m 2750 /etc/holdfast",
            "install -d -g holdfast-proxy -m 2750 /etc/holdfast-proxy",
            "install -d -o holdfast -g holdfast -m 700 /var/lib/holdfast /var/backups/holdfast",
            f"holdfast init {machine.host.address}",
            "holdfastd --check",
            "systemctl enable --now holdfast",
        ):
            machine.run(*command.split())
        wait_for("the node", lambda: machine.attempt("holdfast", "ready").returncode == 0)
        application = add_application(machine.run)
        application.log_in(machine.host.address)
        application.expect_sessions(machine.host.address)
        machine.run("systemctl", "start", "holdfast-backup")
        machine.run("holdfast", "verify", "/var/backups/holdfast")
    return "a node runs from /usr/local under systemd, serves a login, and is backed up"

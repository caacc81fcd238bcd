"""Three machines with the package, under a real systemd: operation and removal."""
import re
from collections.abc import Iterator
from contextlib import contextmanager

from clients import Application, add_application
from common import Paths, expect, wait_for
from machine import Machine, machines

CONFIGURATION = "etc/holdfast/holdfast.yaml"


@contextmanager
def installed(paths: Paths) -> Iterator[list[Machine]]:
    with machines(paths, "alpha", "beta", "gamma") as cluster:
        for machine in cluster:
            machine.install(paths.package)
            expect(machine.unit("ActiveState") == "inactive", "the installation started the service")
        yield cluster


def start(cluster: list[Machine]) -> Application:
    """Follows docs/operations/install.md."""
    first = cluster[0]
    first.run("holdfast", "init", *(machine.host.address for machine in cluster))
    for machine in cluster:
        # Returns when the node reports that it is ready, which must not depend on the machines after it.
        first.invite(machine, "node")
    wait_until_ready(cluster)
    return add_application(first.run)


def wait_until_ready(cluster: list[Machine]) -> None:
    wait_for("the cluster", lambda: cluster[0].attempt("holdfast", "ready").returncode == 0)


def addresses(cluster: list[Machine]) -> list[str]:
    return [machine.host.address for machine in cluster]


def check_restore_by_root(machine: Machine) -> None:
    configuration = (machine.tree / CONFIGURATION).read_text()
    (machine.tree / "etc/holdfast/new.yaml").write_text(re.sub(r"cluster-id: .*", "cluster-id: " + "1" * 32, configuration))
    machine.run("install", "-d", "-o", "holdfast", "-m", "700", "/srv/restored")
    options = "--config=/etc/holdfast/new.yaml", "--node=n1", "--data=/srv/restored", "--end-all"
    machine.run("holdfast", "restore", "/root/backup", *options)
    foreign = machine.run("find", "/srv/restored", "!", "-user", "holdfast")
    expect(not foreign, f"the service cannot use these restored files: {foreign}")


def operate(paths: Paths) -> str:
    with installed(paths) as cluster:
        first, second, third = cluster
        check_start_without_configuration(first)
        # On this machine a forbidden system call kills the node instead of failing unseen, and the watchdog is impatient.
        drop_in = third.tree / "etc/systemd/system/holdfast.service.d/test.conf"
        drop_in.parent.mkdir()
        drop_in.write_text("[Service]\nSystemCallErrorNumber=kill\nWatchdogSec=10s\n")
        third.run("systemctl", "daemon-reload")
        application = start(cluster)
        with application.load(addresses(cluster)):
            check_sandbox(first)
            # Makes the nodes write snapshots.
            first.run("holdfast", "backup", "/root/backup")
            check_reload(third)
            check_restart(first, "KILL")
            wait_until_ready(cluster)
            second.shut_down()
            second.boot()
            wait_for("the node to start with its machine", lambda: second.unit("ActiveState") == "active")
            wait_until_ready(cluster)
            expect(third.unit("NRestarts") == "0", "the node made a forbidden system call, or did not feed the watchdog")
            check_restart(third, "STOP")
            wait_until_ready(cluster)
        application.expect_sessions(third.host.address)
        check_restore_by_root(first)
        for machine in cluster:
            words = "cannot be locked|fewer clients|not permitted|Read-only|ballast|Failed to set"
            complaint = re.search(f".*({words}).*", machine.journal())
            expect(not complaint, f"the unit hinders the node: {complaint and complaint[0]}")
    return f"three nodes under systemd: sandbox, reload, crash, reboot, watchdog; {len(application.sessions)} logins kept"


def check_start_without_configuration(machine: Machine) -> None:
    expect(machine.attempt("systemctl", "start", "holdfast").returncode != 0, "a start without a configuration succeeded")
    state = machine.unit("SubState"), machine.unit("ExecMainStatus")
    expect(state == ("failed", "78"), f"without a configuration the service is {state}, not failed with 78")
    expect(CONFIGURATION in machine.journal(), "the log does not name the missing configuration")


def check_sandbox(machine: Machine) -> None:
    process = f"/proc/{machine.unit('MainPID')}"
    status = dict(line.split(":", 1) for line in machine.run("cat", f"{process}/status").splitlines())
    expect(status["Uid"].split()[0] == machine.run("id", "-u", "holdfast") != "0", "the node does not run as 'holdfast'")
    expect(int(status["CapBnd"], 16) == 0 and int(status["NoNewPrivs"]) == 1, "the node can gain privileges")
    expect(int(status["Seccomp"]) == 2, "the node has no system call filter")
    expect(int(status["VmLck"].split()[0]) > 0, "the node has not locked its keys in memory")
    mounts = [line.split() for line in machine.run("cat", f"{process}/mounts").splitlines()]
    expect([mount[3][:2] for mount in mounts if mount[1] == "/"][-1] == "ro", "the node can write to the root file system")


def check_reload(machine: Machine) -> None:
    pid = machine.unit("MainPID")
    file = machine.tree / CONFIGURATION
    text = file.read_text()
    file.write_text(text + "limits: {clients: many}\n")
    expect(machine.attempt("systemctl", "reload", "holdfast").returncode != 0, "the reload of an invalid file succeeded")
    before = machine.journal()
    file.write_text(text + "limits: {clients: 5000}\n")
    machine.run("systemctl", "reload", "holdfast")
    wait_for("the node to apply a setting", lambda: "limits.clients" in machine.journal().removeprefix(before))
    wait_for("the reload to end", lambda: machine.unit("ActiveState") == "active")
    expect(machine.unit("MainPID") == pid, "a reload restarted the node")


def check_restart(machine: Machine, signal: str) -> None:
    pid = machine.unit("MainPID")
    machine.run("systemctl", "kill", f"--signal={signal}", "holdfast")
    wait_for(f"a restart after SIG{signal}", lambda: machine.unit("MainPID") != pid and machine.unit("SubState") == "running")


def reinstall(paths: Paths) -> str:
    with installed(paths) as cluster:
        application = start(cluster)
        with application.load(addresses(cluster)):
            pass
        for removal, state in ("remove", "enabled"), ("purge", "disabled"):
            for machine in cluster:
                output = machine.run("apt-get", removal, "-y", "holdfast")
                expect("/etc/holdfast" in output and "/var/lib/holdfast" in output, f"'{removal}' does not say what stays")
                expect(machine.unit("MainPID") == "0", f"the node still runs after '{removal}'")
                expect(not (machine.tree / "usr/bin/holdfastd").exists(), f"the program is there after '{removal}'")
            for machine in cluster:
                machine.install(paths.package)
                expect(machine.unit("UnitFileState") == state, f"after '{removal}' and 'install' the service is not {state}")
                machine.run("systemctl", "enable", "--now", "holdfast")
            wait_until_ready(cluster)
            application.expect_sessions(cluster[0].host.address)
    return f"{len(application.sessions)} sessions survive 'remove' and 'purge' on all machines"

"""Sets up three nodes, and a machine with the proxy and the backups, by the manual of 0.5.0. Then follows the changelog."""
import json

import proxy
import released
from clients import USER, Application, add_application
from common import Paths, expect, wait_for
from disaster import backups, follow, wait_until_current
from machine import Machine, machines
from service import CONFIGURATION, addresses, wait_until_ready

UNIT, TIMER, LIST = "holdfast-backup.service", "holdfast-backup.timer", "holdfast-logouts.service"


def start_nodes(cluster: list[Machine]) -> Application:
    first = cluster[0]
    first.run("holdfast", "init", *addresses(cluster))
    for machine in cluster[1:]:
        files = [machine.upload(first.tree / "etc/holdfast" / name) for name in ("holdfast.yaml", "keys")]
        machine.run("install", "-g", "holdfast", "-m", "640", *files, "/etc/holdfast")
    for machine in cluster:
        machine.run("systemctl", "enable", "--now", "holdfast")
    wait_until_ready(cluster)
    return add_application(first.run)


def start_helpers(node: Machine, vault: Machine) -> None:
    password = node.run("holdfast", "users", "add", "backup", "--role", "operator", "--quiet")
    files, authority = vault.tree / "etc/holdfast", "--ca /etc/holdfast/ca.pem"
    (files / "holdfast.yaml").write_text((node.tree / CONFIGURATION).read_text())
    (files / "ca.pem").write_text(node.run("holdfast", "certs", "ca") + "\n")
    (files / "backup.env").touch(0o600)
    (files / "backup.env").write_text(f"HOLDFAST_USER=backup\nHOLDFAST_PASSWORD={password}\nOPTIONS={authority}\n")
    (files / "proxy.env").write_text(f"OPTIONS=--node {node.host.address}:7101 {authority}\n")
    vault.run("systemctl", "enable", "--now", LIST, TIMER, proxy.UNIT)
    vault.run("systemctl", "start", UNIT)
    expect(backups(vault), "the release has written no backup")
    for unit in TIMER, LIST:
        state = vault.unit("UnitFileState", unit), vault.unit("ActiveState", unit)
        expect(state == ("enabled", "active"), f"before the upgrade, {unit} is {state}")


def expect_new_unit(vault: Machine) -> None:
    expect(vault.unit("UnitFileState", UNIT) == "enabled", f"{UNIT} does not start with its machine")
    for unit in TIMER, LIST:
        state = vault.unit("ActiveState", unit)
        expect(state == "inactive", f"after the upgrade, {unit} is {state}")
        left = [str(file) for folder in ("etc", "usr/lib") for file in (vault.tree / folder / "systemd").rglob(unit)]
        expect(not left, f"the upgrade leaves {left}")


def program(machine: Machine) -> str:
    return machine.run("readlink", f"/proc/{machine.unit('MainPID')}/exe")


def upgrade_nodes(paths: Paths, cluster: list[Machine], application: Application) -> None:
    # As unattended upgrades would: on all machines, and without asking the cluster.
    for machine in cluster:
        expect("can-stop" in machine.install(paths.package), "the upgrade does not say that a restart is due")
        expect(program(machine).endswith("(deleted)"), "the upgrade restarted the node")
        expect(machine.unit("UnitFileState", UNIT) == "disabled", "the upgrade enables backups on a machine that had none")
        machine.run("holdfastd", "--check")
    for number, machine in enumerate(cluster, 1):
        machine.run("holdfast", "can-stop", f"n{number}", "--wait", "1m")
        machine.run("systemctl", "restart", "holdfast")
        expect(program(machine) == "/usr/bin/holdfastd", "the node does not run the new program")
        expect("Failed with result" not in machine.journal(), "the node did not stop cleanly")
        application.wait_for_logins()
    wait_until_ready(cluster)


def check(paths: Paths) -> str:
    (package,) = (released.write(paths) / "dist").iterdir()
    with machines(paths, "alpha", "beta", "gamma", "vault") as (*cluster, vault):
        for machine in *cluster, vault:
            machine.install(package)
        application, first = start_nodes(cluster), cluster[0]
        start_helpers(first, vault)
        earlier, login = backups(vault), f"AUTH {USER} {application.password}"
        wait_for("the proxy", lambda: proxy.ask(vault, login, "SET visits 1") == "+OK")
        with application.load(addresses(cluster)):
            # Too early, as an unattended upgrade may be: the unit must wait for the nodes.
            expect("replaces the timer" in vault.install(paths.package), "the upgrade does not name the new unit")
            expect_new_unit(vault)
            upgrade_nodes(paths, cluster, application)
        # Still with the earlier login and format. The unit is ready after its first backup.
        wait_for("the first backup of the new unit", lambda: vault.unit("SubState", UNIT) == "running")
        expect(proxy.ask(vault, login, "INCR visits") == ":2", "the earlier proxy does not serve the new nodes")

        follow(vault, ": >/etc/holdfast/proxy.env")
        first.invite(vault, "proxy")
        first.run("holdfast", "upgrade", "finalize")
        follow(vault, ": >/etc/holdfast/backup.env")
        first.invite(vault, "backups")
        # With that configuration, 'verify' demands the keys.
        vault.run("rm", "/etc/holdfast/holdfast.yaml", "/etc/holdfast/ca.pem")
        first.run("holdfast", "users", "remove", "backup")
        wait_until_current(vault)
        vault.shut_down()
        vault.boot()
        expect_new_unit(vault)
        wait_until_current(vault)
        wait_for("the new proxy", lambda: proxy.ask(vault, login, "EXISTS visits") == ":1")
        expect(set(earlier) < set(backups(vault)), "the backups of the release are gone")
        report = json.loads(first.run("holdfast", "verify", first.upload(backups(vault)[-1]), "--json"))
        expect(report["sessions"] >= len(application.sessions), f"the newest backup has only {report['sessions']} sessions")
        for address in addresses(cluster):
            application.expect_sessions(address)
        wait_for("the doctor's consent", lambda: first.attempt("holdfast", "doctor").returncode == 0)
    return f"from {released.VERSION}: all {len(application.sessions)} logins are valid; the backups and the proxy continue"

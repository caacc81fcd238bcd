"""The proxy's unit on a machine without a node, set up as in docs/guides/failover.md."""
import socket

import service
from clients import USER
from common import Paths, expect, wait_for
from machine import Machine, machines

UNIT = "holdfast-proxy"
SOCKET = "/run/holdfast-proxy/redis.sock"


def ask(machine: Machine, *requests: str) -> str:
    """Returns the first line of the last reply at the default address."""
    script = f'exec 3<>/dev/tcp/127.0.0.1/6379 && printf "%s\\r\\n" "$@" >&3 && head -n {len(requests)} <&3 | tail -n 1'
    return machine.attempt("bash", "-c", script, "bash", *requests).stdout.strip()


def ask_socket(machine: Machine, request: str) -> bytes:
    with socket.socket(socket.AF_UNIX) as client:
        client.settimeout(30)
        if client.connect_ex(f"/proc/{machine.init}/root{SOCKET}"):
            return b""
        client.sendall(f"{request}\r\n".encode())
        return client.recv(256).strip()


def check(paths: Paths) -> str:
    with machines(paths, "alpha", "beta", "gamma", "web") as (*cluster, web):
        for machine in *cluster, web:
            machine.install(paths.package)
        application = service.start(cluster)
        folder, login = web.tree / "etc/holdfast", f"AUTH {USER} {application.password}"
        options = " ".join(f"--node {address}:7101" for address in service.addresses(cluster)[:2])
        options += " --ca /etc/holdfast/ca.pem"
        (folder / "ca.pem").write_text(application.authority)
        (folder / "proxy.env").write_text(f"OPTIONS={options}\n")
        # A forbidden system call kills the proxy instead of failing unseen.
        drop_in = web.tree / f"etc/systemd/system/{UNIT}.service.d/test.conf"
        drop_in.parent.mkdir()
        drop_in.write_text("[Service]\nSystemCallErrorNumber=kill\n")
        web.run("systemctl", "enable", "--now", UNIT)
        wait_for("the proxy", lambda: ask(web, login, "PING") == "+PONG")
        for count, machine in enumerate(cluster, 1):
            machine.run("systemctl", "kill", "--signal=KILL", "holdfast")
            expect(ask(web, login, "INCR visits") == f":{count}", f"a write fails without {machine.name}")
            service.wait_until_ready(cluster)
        web.run("systemctl", "reload", UNIT)
        wait_for("the reload", lambda: "reloaded" in web.run("journalctl", "--no-pager", f"--unit={UNIT}"))
        expect(web.unit("NRestarts", UNIT) == "0", "the proxy has ended")
        web.shut_down()
        web.boot()
        wait_for("the proxy to start with its machine", lambda: ask(web, login, "EXISTS visits") == ":1")

        (folder / "web.password").write_text(application.password)
        options += f" --user {USER} --password-file /etc/holdfast/web.password --listen {SOCKET}"
        (folder / "proxy.env").write_text(f"OPTIONS={options}\n")
        drop_in.write_text(drop_in.read_text() + "Group=www-data\n")
        web.run("systemctl", "daemon-reload")
        web.run("systemctl", "restart", UNIT)
        wait_for("the proxy's socket", lambda: ask_socket(web, "EXISTS visits") == b":1")
        expect(web.run("stat", "--format=%G %a", SOCKET) == "www-data 660", "the socket has other permissions")

        cluster[0].run("systemctl", "enable", "--now", UNIT)
        wait_for("the proxy beside a node", lambda: ask(cluster[0], login, "EXISTS visits") == ":1")
    return "the proxy under systemd: three kills, reload, reboot, a socket for another group, and beside a node"

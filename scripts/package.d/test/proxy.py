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
        login = f"AUTH {USER} {application.password}"
        # A forbidden system call kills the proxy instead of failing unseen.
        drop_in = web.tree / f"etc/systemd/system/{UNIT}.service.d/test.conf"
        drop_in.parent.mkdir()
        drop_in.write_text("[Service]\nSystemCallErrorNumber=kill\n")
        cluster[0].invite(web, "proxy")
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

        (web.tree / "etc/holdfast-proxy/web.password").write_text(application.password)
        options = f"--user {USER} --password-file /etc/holdfast-proxy/web.password --listen {SOCKET}"
        (web.tree / "etc/holdfast/proxy.env").write_text(f"OPTIONS={options}\n")
        web.run("systemctl", "restart", UNIT)
        wait_for("the proxy's socket", lambda: ask_socket(web, "EXISTS visits") == b":1")
        expect(web.run("stat", "--format=%G %a", SOCKET) == "holdfast-proxy 660", "the socket has other permissions")

        cluster[0].invite(cluster[0], "proxy")
        wait_for("the proxy beside a node", lambda: ask(cluster[0], login, "EXISTS visits") == ":1")
        reader = cluster[0].attempt("runuser", "-u", cluster[0].unit("User", UNIT), "cat", "/etc/holdfast/keys")
        expect("Permission denied" in reader.stderr, "the proxy's user can read the keys")
    return "the proxy under systemd: three kills, reload, reboot, a socket, and beside a node"

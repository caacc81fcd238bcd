"""The checks of scripts/prove proxy, which has the help."""
import contextlib
import json
import pathlib
import re
import resource
import shutil
import socket
import stat
import subprocess
import sys
import tempfile
import time

from cost import check_memory, check_rate
from deployment import OTHER_PORT, PORT, Deployment, get, metrics
from harness import ROOT, Failed, configuration, expect, say, wait_until
from others import check_each_side_alone, check_move, check_workers, check_wrong_others
from resp import Reply, TypedConnection

OK = Reply("+", b"OK")
LOGIN = "--user web --password-file password"


def is_error(reply: Reply, start: str) -> bool:
    return reply.kind == "-" and reply.value.startswith(start.encode())


def is_closed(connection: TypedConnection) -> bool:
    with contextlib.suppress(ConnectionError):
        connection.read()
        return False
    return True


def foreign_authority(nodes: Deployment) -> str:
    (nodes.work / "other.yaml").write_text(configuration("transport: {}"))
    return nodes.run(nodes.binaries / "holdfast", "certs", "ca", "--config", "other.yaml")


def check_wrong_starts(nodes: Deployment) -> None:
    (nodes.work / "other.pem").write_text(foreign_authority(nodes))
    (nodes.work / "wrong").write_text("wrong")
    node = f"--listen {PORT} --node 127.0.0.1:{nodes.cluster_ports['n1']}"
    cases = [
        ("--listen 0.0.0.0:1", 64, "no loopback address"),
        (f"--listen {PORT} {LOGIN}", 64, "--share-login"),
        (f"--listen {nodes.cluster_ports['n2']}", 69, "already in use"),
        (f"--listen {PORT} --user web --password-file wrong --share-login", 78, "WRONGPASS"),
        (node, 78, "--ca"),
        (f"{node} --ca other.pem", 78, "TLS failed"),
        (f"{node} --ca wrong", 78, "wrong"),
    ]
    for options, code, cause in cases:
        done = subprocess.run(nodes.command(options), cwd=nodes.work, capture_output=True, text=True, timeout=60, check=False)
        expect(done.returncode == code and cause in done.stderr, f"{options}: code {done.returncode}: {done.stderr}")


def check_bad_input(nodes: Deployment) -> None:
    with nodes.proxy(), nodes.client() as bystander, nodes.client() as client:
        for size in (20 << 20, 40 << 20):
            replies = client.ask_all([["MULTI"], ["SET", "a", "1"], ["SET", "a", "x" * size], ["EXEC"], ["GET", "a"]])
            expect(is_error(replies[2], "ERR") and is_error(replies[3], "EXECABORT"), f"an oversized request: {replies}")
            expect(replies[4].value is None, "a part of a refused transaction has run")
        expect(is_error(client.ask("NONSENSE"), "ERR unknown command"), "an unknown command gets another error")
        client.socket.sendall(b"PING\r\n*1\r\n$x\r\n")
        expect(client.read().value == b"PONG" and is_error(client.read(), "ERR Protocol error"), "no protocol error")
        expect(is_closed(client), "the connection stays open after a protocol error")
        with nodes.client() as browser:
            browser.socket.sendall(b"POST / HTTP/1.1\r\nHost: a\r\n\r\nSET a 1\r\n")
            expect(is_closed(browser), "a web page can send commands")
        expect(bystander.ask("GET", "a").value is None, "another client is disturbed")


def check_replies(nodes: Deployment) -> None:
    with nodes.proxy(), nodes.client() as client, nodes.client() as subscriber:
        value = b"x" * 1_000_000
        expect(client.ask("SET", "large", value) == OK, "a large value is refused")
        client.send(*[["MGET", "large", "none", "large"]] * 50)
        # The client does not read for now, while the proxy serves another one.
        for _ in range(100):
            subscriber.ask("GET", "none")
            expect(metrics()["held_bytes"] < 8 << 20, "the proxy reads more than its client")
        for _ in range(50):
            expect([each.value for each in client.read().value] == [value, None, value], "a large reply is wrong")
        subscriber.ask("SUBSCRIBE", "news")
        client.ask("PUBLISH", "news", "hello")
        expect(subscriber.read().value[2].value == b"hello", "a message is wrong")
        client.send(["INCR", "last"])
        client.socket.shutdown(socket.SHUT_WR)
        # On a slow machine the write is late, and the client counts as gone.
        with contextlib.suppress(ConnectionError):
            expect(client.read().value == b"1", "a client that has closed its sending side gets a wrong reply")
        stated = set(re.findall(r"`([a-z_]+)`", (ROOT / "docs/reference/proxy.md").read_text()))
        expect({name.split("{")[0] for name in metrics()} <= stated, "the reference lacks a metric")


def check_links(nodes: Deployment) -> None:
    """A link is reused without its login or database, and a new one gets both."""
    with nodes.proxy():
        for _ in range(20):
            with nodes.client() as client:
                expect(client.ask("GET", "third").value is None, "a client has the database of an earlier one")
                client.ask_all([["SELECT", 3], ["SET", "third", 3], ["MULTI"]])
            wait_until(lambda: metrics()["clients"] == 0, "a closed client is still counted")
        expect(metrics()["links_total"] < 10, "links are not reused")
        with contextlib.closing(TypedConnection(PORT)) as stranger:
            expect(is_error(stranger.ask("GET", "third"), "NOAUTH"), "a client has the login of an earlier one")
        with nodes.client() as client:
            client.ask_all([["HELLO", 3, "SETNAME", "shop"], ["SELECT", 3], ["MULTI"], ["INCR", "third"]])
            for name in list(nodes.children):
                nodes.crash(name)
                nodes.restart(name)
                nodes.wait_until_ready()
            replies = client.ask_all([["EXEC"], ["GET", "none"], ["CLIENT", "GETNAME"]])
            expect(replies == [Reply("*", [Reply(":", b"4")]), Reply("_", b""), Reply("$", b"shop")], f"the setup: {replies}")


def check_reload(nodes: Deployment) -> None:
    log = nodes.work / f"{PORT}.log"
    authority = nodes.work / "ca.pem"
    with nodes.proxy(f"{LOGIN} --share-login"), contextlib.closing(TypedConnection(PORT)) as client:
        expect(client.ask("SET", "kept", 1) == OK, "the proxy does not log in")
        good = authority.read_text()
        authority.write_text("no certificate")
        wait_until(lambda: "keeping the previous" in log.read_text(), "a damaged file is not reported")
        authority.write_text(foreign_authority(nodes) + good)
        nodes.password = json.loads(nodes.tool("users password web --json"))["password"]
        (nodes.work / "password").write_text(nodes.password)
        expect(client.ask("INCR", "kept").value == b"2", "the client notices the new password")
        wait_until(lambda: "reloaded" in log.read_text(), "the files are not reloaded")
        expect(client.ask_all([["RESET"], ["GET", "kept"]])[1].value == b"2", "RESET ends the proxy's login")


def check_socket(nodes: Deployment) -> None:
    path = nodes.work / "redis.sock"
    # The second start finds the file of the first.
    for stop in (subprocess.Popen.kill, subprocess.Popen.terminate):
        with subprocess.Popen(nodes.command(f"--listen {path} {LOGIN} --json"), cwd=nodes.work, stdout=subprocess.PIPE) as proxy:
            try:
                expect(proxy.stdout and json.loads(proxy.stdout.readline())["listen"] == str(path), "the proxy does not start")
                expect(stat.S_IMODE(path.stat().st_mode) == 0o660, "the socket has another mode")
                with socket.socket(socket.AF_UNIX) as client:
                    client.settimeout(30)
                    client.connect(str(path))
                    client.sendall(b"ACL WHOAMI\r\n")
                    expect(client.recv(100) == b"$3\r\nweb\r\n", "the socket has no login")
            finally:
                stop(proxy)
    expect(proxy.returncode == 0, f"the proxy ends with {proxy.returncode} at SIGTERM")


def check_outage(nodes: Deployment) -> None:
    with nodes.proxy(), nodes.client() as reader, nodes.client() as writer:
        expect(get("/readyz")[0] == 200, "the proxy is not ready")
        with nodes.frozen("n1", "n2"):
            began = time.monotonic()
            reader.send(["GET", "kept"])
            writer.send(["INCR", "outage"])
            for client in (reader, writer):
                client.socket.settimeout(70)
            replies = reader.read(), writer.read()
            say(f"  after {time.monotonic() - began:.1f} s: {replies}")
            expect(all(is_error(reply, "UNAVAILABLE") for reply in replies), f"without a majority: {replies}")
            expect(get("/readyz")[0] == 503 and get("/healthz")[0] == 200, "the proxy's health is wrong")
        nodes.wait_until_ready()
        allowed = (None, b"1") if b"outcome is unknown" in replies[1].value else (None,)
        expect(reader.ask("GET", "outage").value in allowed, "the write has not done what its reply says")
    command = nodes.command(f"--listen {PORT} --node 127.0.0.1:{OTHER_PORT}")
    with subprocess.Popen(command, stderr=subprocess.PIPE, text=True) as proxy:
        try:
            line = proxy.stderr.readline() if proxy.stderr else ""
            expect(f"{OTHER_PORT}: not reachable" in line, f"a wrong address: {line}")
            socket.create_connection(("127.0.0.1", PORT)).close()
        finally:
            proxy.kill()


def main() -> int:
    checks = [check_wrong_starts, check_bad_input, check_replies, check_links, check_reload, check_socket]
    checks += [check_wrong_others, check_move, check_each_side_alone, check_workers]
    if "--short" not in sys.argv:
        checks += [check_outage, check_memory, check_rate]
    resource.setrlimit(resource.RLIMIT_NOFILE, (resource.getrlimit(resource.RLIMIT_NOFILE)[1],) * 2)
    work = pathlib.Path(tempfile.mkdtemp(prefix="holdfast-proxy-"))
    try:
        with Deployment(work) as nodes:
            nodes.set_up()
            for check in checks:
                say(check.__name__.removeprefix("check_").replace("_", " "))
                check(nodes)
    except (Failed, OSError, subprocess.TimeoutExpired) as error:
        say(f"error: {error}; logs: {work}")
        return 1
    shutil.rmtree(work)
    print(f"proxy: {len(checks)} checks passed")
    return 0


if __name__ == "__main__":
    sys.exit(main())

"""The cluster and the requests of scripts/bench --counts.

In a case with 50 clients the asked node is held (SIGSTOP) until all have sent, so a batch has exactly 50. A running load
has smaller batches: its counts lie between those of 1 and of 50 clients.
"""
import argparse
import os
import pathlib
import signal
import subprocess
import tempfile
import time
from collections.abc import Callable, Sequence
from typing import Any, NamedTuple

from harness import NODES, Failed, Nodes
from resp import Connection, encode

# The counts for each request, by case and by kind.
Rows = dict[str, dict[str, float]]

VALUE = b"v" * 256
SLOW_TIMERS = "timing:\n  tick: 400ms\n  heartbeat: 400ms\n  election: 3s\n  parking: 30s\n  commit: 60s\n" \
    "  disk-stall: 30s\n  disk-stop: 120s\n"


class Case(NamedTuple):
    name: str
    command: str
    clients: int
    # The requests that a client sends at once.
    depth: int = 1
    # Node 0 leads database 0 and the sessions.
    node: int = 0


CASES = [
    Case("GET 1", "get", 1), Case("GET 50", "get", 50), Case("GET 1x16", "get", 1, depth=16),
    Case("GET 1 follower", "get", 1, node=1), Case("GET 50 follower", "get", 50, node=1),
    Case("SET 1", "set", 1), Case("SET 50", "set", 50), Case("SET 1 follower", "set", 1, node=1),
    Case("VALIDATE 1", "validate", 1), Case("VALIDATE 50", "validate", 50),
    Case("VALIDATE 50 follower", "validate", 50, node=1), Case("HTTP validate 1", "http", 1),
    Case("HTTP validate 50", "http", 50), Case("CREATE 1", "create", 1), Case("CREATE 50", "create", 50),
    Case("SET 50 follower", "set", 50, node=1), Case("CREATE 50 follower", "create", 50, node=1),
]


class Client(Connection):
    def __init__(self, port: int) -> None:
        super().__init__(port, timeout=300)

    def reply(self) -> Any:
        """Reads a RESP reply, or the body of an HTTP response."""
        if self.file.peek(1)[:1] != b"H":
            return self.read()
        head = b"".join(iter(self.file.readline, b"\r\n"))
        return self.file.read(int(head.partition(b"Content-Length:")[2].split()[0]))

    def all(self, requests: list[bytes]) -> list[Any]:
        self.socket.sendall(b"".join(requests))
        return [self.read() for _ in requests]


def patiently(action: Callable[[], Any], seconds: float = 300) -> Any:
    end = time.time() + seconds
    while True:
        try:
            return action()
        except OSError as error:
            if time.time() > end:
                raise Failed(f"the cluster does not answer: {error}") from error
            time.sleep(0.1)


class Cluster(Nodes):
    def __init__(self, options: argparse.Namespace, program: Sequence[str]) -> None:
        """Starts three nodes. In the command `program`, {} stands for a node's name in `work`."""
        super().__init__(pathlib.Path(tempfile.mkdtemp(dir=options.work)), options.together + SLOW_TIMERS, options.binaries)
        self.stat_files: list[pathlib.Path] = []
        self.logins, self.sent = 0, 0
        for name in NODES:
            command = [part.format(self.work / name) for part in program]
            self.spawn(name, *command, bufsize=0, stdin=subprocess.PIPE, stdout=subprocess.PIPE)

    def fill(self) -> None:
        """Waits until n1 leads the first group, and stores 100 keys in it."""
        client = patiently(lambda: Client(7101))
        # The subjects have a slot of the first group. The cluster port refuses them if another node leads.
        patiently(lambda: client.all([self.request("create", 0)]))
        client.close()
        # Through a follower, so that its connection for forwarding is open before anything is counted.
        patiently(lambda: Client(7202).all([self.request("set", number) for number in range(100)]))

    def renew_sessions(self) -> None:
        """A session that is older than a minute would be touched in the log."""
        client = Client(7101)
        self.sessions = [reply[1].encode() for reply in client.all([self.request("create", 0) for _ in range(50)])]
        client.close()

    def request(self, command: str, number: int) -> bytes:
        if command == "create":
            self.logins += 1
            return encode("SESSION", "CREATE", f"{{bd}}user{self.logins:07}", "IP", "203.0.113.7", "AGENT", "a" * 96,
                          "IDLE", 43200, "SET", "role", "member", "csrf", "c" * 32)
        if command == "validate":
            return encode("SESSION", "VALIDATE", self.sessions[number % 50])
        if command == "http":
            body = b'{"id":"%s"}' % self.sessions[number % 50]
            return b"POST /v1/sessions/validate HTTP/1.1\r\nHost: localhost\r\nContent-Type: application/json\r\n" \
                b"Content-Length: %d\r\n\r\n%s" % (len(body), body)
        key = b"key:%012d" % (number % 100)
        return encode("GET", key) if command == "get" else encode("SET", key, VALUE)


def hold(pid: int) -> None:
    os.kill(pid, signal.SIGSTOP)
    os.waitpid(pid, os.WUNTRACED)


def load(cluster: Cluster, case: Case, clients: list[Client], rounds: int) -> None:
    _, command, count, depth, node = case
    wanted = {"get": b"vvvv", "set": b"OK", "create": b"handle", "validate": b"user0", "http": b"user0"}[command]
    for _ in range(rounds):
        if count > 1:
            hold(cluster.processes[node])
        for client in clients:
            cluster.sent += depth
            client.socket.sendall(b"".join(cluster.request(command, cluster.sent + k) for k in range(depth)))
        if count > 1:
            os.kill(cluster.processes[node], signal.SIGCONT)
        for reply in [client.reply() for client in clients for _ in range(depth)]:
            if wanted not in repr(reply).encode():
                raise Failed(f"{case.name}: unexpected reply {reply!r:.200}")
        settle(cluster)


def settle(cluster: Cluster) -> None:
    """Waits until all nodes sleep, so that the slower follower does not batch two rounds."""
    quiet = 0
    while quiet < 2:
        states = [text_of(path).rpartition(") ")[2][:1] for path in cluster.stat_files]
        quiet = 0 if "R" in states or "D" in states else quiet + 1
        time.sleep(0 if quiet else 0.001)


def connect(cluster: Cluster, case: Case) -> list[Client]:
    if case.command in ("validate", "http"):
        cluster.renew_sessions()
    clients = [Client((7401 if case.command == "http" else 7201) + case.node) for _ in range(case.clients)]
    cluster.stat_files = [task / "stat" for pid in cluster.processes for task in tasks(pid)]
    load(cluster, case, clients, 2 if case.clients > 1 else 8)
    return clients


def tasks(pid: int) -> list[pathlib.Path]:
    """The threads that requests use: event loops and thread pools, or all threads of another program."""
    threads = list(pathlib.Path(f"/proc/{pid}/task").iterdir())
    return [task for task in threads if text_of(task / "comm").startswith(("NIO-ELT", "TP-"))] or threads


def text_of(path: pathlib.Path) -> str:
    """A thread may end at any time."""
    try:
        return path.read_text()
    except OSError:
        return ""

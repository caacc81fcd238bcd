"""The two stores: a redis-server and three nodes. Both have one address and a Sentinel, so the same settings fit both."""
import contextlib
import http.client
import json
import pathlib
import threading
import time
from collections.abc import Iterator
from typing import Any

from harness import Nodes, running, sample_configuration, say, wait_until
from resp import Reply, TypedConnection

ADDRESS, REFERENCE, SENTINEL = 16379, 16380, 17501
NODES = {"n1": 17201, "n2": 17202, "n3": 17203}
HTTP_OFFSET = 200
# With a fourth node, each node lacks some groups and forwards their requests.
SPREAD = """\
  - {name: n4, id: 4, host: 127.0.0.1, cluster-port: 17104, standalone-port: 17204, peer-port: 17304, http-port: 17404,
     sentinel-port: 17504}
replicas: 3
database-0: spread
"""


def ask(port: int, *command: object) -> Reply:
    with contextlib.closing(TypedConnection(port)) as connection:
        return connection.ask(*command)


def redis(work: pathlib.Path, port: int) -> contextlib.AbstractContextManager[object]:
    return running(work, port, "redis-server", "--port", port, "--bind", "127.0.0.1", "--save", "")


@contextlib.contextmanager
def redis_with_sentinel(work: pathlib.Path) -> Iterator[None]:
    (work / "sentinel.conf").write_text(f"bind 127.0.0.1\nport {SENTINEL}\nsentinel monitor mymaster 127.0.0.1 {ADDRESS} 1\n")
    with redis(work, ADDRESS), running(work, SENTINEL, "redis-server", "sentinel.conf", "--sentinel"):
        yield


class Cluster(Nodes):
    """The nodes of the sample configuration, and the proxy."""

    def __init__(self, binaries: pathlib.Path, work: pathlib.Path, is_spread: bool, can_cut: bool) -> None:
        super().__init__(work, sample_configuration(10_000) + (SPREAD if is_spread else "database-0: together\n"), binaries)
        self.is_spread, self.can_cut, self.password = is_spread, can_cut, ""
        # The port that applications use: a node's, or the proxy's while that runs.
        self.address = NODES["n1"]
        self.ports = NODES | ({"n4": 17204} if is_spread else {})

    def prevented(self) -> int:
        report = json.loads(self.tool("session-keys list --json"))
        return sum(each["prevented"] for each in report["rules"] + report["recognized"])

    @contextlib.contextmanager
    def without_leader(self) -> Iterator[None]:
        """Kills the leader of database 0, which must be together, and restarts it after the block."""
        name = self.master()
        say(f"  killing {name}, the master, between logout and save")
        self.crash(name)
        yield
        self.restart(name)
        self.recover(name)

    @contextlib.contextmanager
    def without(self, nodes: list[str]) -> Iterator[None]:
        for name in nodes:
            self.crash(name)
        yield
        for name in nodes:
            self.restart(name)
        wait_until(self.is_ready, "the nodes are not ready after an outage")

    def recover(self, name: str) -> None:
        """Waits for a node after a fault, and restarts it as an upgrade does."""
        wait_until(self.is_ready, f"{name} has not caught up")
        self.children[name].terminate()
        self.restart(name)
        wait_until(self.is_ready, f"{name} is not ready after a planned restart")

    @contextlib.contextmanager
    def running(self, *program: object) -> Iterator[None]:
        with self:
            self.start(*program)
            wait_until(self.is_ready, "the nodes are not ready")
            yield

    @contextlib.contextmanager
    def proxy(self) -> Iterator[None]:
        """Adds the user `web`, as whom the proxy logs in. The nodes then serve no client without a login."""
        self.password = json.loads(self.tool("users add web --role app --json"))["password"]
        (self.work / "password").touch(0o600)
        (self.work / "password").write_text(self.password)
        (self.work / "ca.pem").write_text(self.tool("certs ca"))
        with contextlib.ExitStack() as self.front:
            self.start_proxy()
            self.address = ADDRESS
            yield

    def start_proxy(self) -> None:
        options = f"--node 127.0.0.1:{self.cluster_ports['n1']} --ca ca.pem --user web --password-file password --share-login"
        command = [self.binaries / "holdfast", "proxy", "--listen", ADDRESS, *options.split()]
        self.front.enter_context(running(self.work, ADDRESS, *command))

    @contextlib.contextmanager
    def without_proxy(self) -> Iterator[None]:
        self.front.close()
        yield
        self.start_proxy()

    def spawn(self, name: str, *program: object, **options: Any) -> None:
        """Gives each node a group of its own, by which `cut_off` finds its packets."""
        super().spawn(name, *program, group=self.ports[name] if self.can_cut else None, **options)

    @contextlib.contextmanager
    def cut_off(self, name: str) -> Iterator[None]:
        """Drops the packets between this node and the others. The proxy still reaches it."""
        own = self.ports[name]
        ports = ", ".join(str(port + offset) for port in self.ports.values() for offset in (-100, 100))
        rules = [*(f"meta skgid {own} tcp {end} {{ {ports} }}" for end in ("dport", "sport")), f"tcp dport {own + 100}"]
        self.run("nft", "add table ip cut; add chain ip cut out { type filter hook output priority 0; }")
        try:
            for rule in rules:
                self.run("nft", f"add rule ip cut out {rule} drop")
            yield
        finally:
            self.run("nft", "delete table ip cut")

    @contextlib.contextmanager
    def slowed(self, name: str) -> Iterator[None]:
        """Lets the node run for a fifth of the time."""
        stop = threading.Event()

        def throttle() -> None:
            while not stop.wait(0.03):
                with self.frozen(name):
                    time.sleep(0.12)

        thread = threading.Thread(target=throttle)
        thread.start()
        try:
            yield
        finally:
            stop.set()
            thread.join()

    def is_ready(self) -> bool:
        for port in self.ports.values():
            with contextlib.closing(http.client.HTTPConnection("127.0.0.1", port + HTTP_OFFSET, timeout=10)) as connection:
                try:
                    connection.request("GET", "/readyz")
                    if connection.getresponse().status != 200:
                        return False
                except OSError:
                    return False
        return True

    @staticmethod
    def master() -> str:
        port = int(ask(SENTINEL, "SENTINEL", "GET-MASTER-ADDR-BY-NAME", "mymaster").value[1].value)
        return next(name for name in NODES if NODES[name] == port)

    def follower_port(self) -> int:
        master = self.master()
        return next(port for name, port in NODES.items() if name != master)

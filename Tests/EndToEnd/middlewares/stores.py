"""The two stores: a redis-server and three nodes. Both have one address and a Sentinel, so the same settings fit both."""
import contextlib
import http.client
import json
import pathlib
import re
from collections.abc import Iterator
from typing import Any

from harness import ROOT, Nodes, running, sample_configuration, say, wait_until, with_our_ports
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


def accepts_writes() -> bool:
    with contextlib.suppress(OSError):
        return ask(ADDRESS, "SET", "probe", "").kind == "+"
    return False


class Cluster(Nodes):
    """The nodes of the sample configuration, and the haproxy of the failover guide."""

    def __init__(self, binaries: pathlib.Path, work: pathlib.Path, is_spread: bool) -> None:
        super().__init__(work, sample_configuration(10_000) + (SPREAD if is_spread else "database-0: together\n"), binaries)
        self.is_spread = is_spread
        self.ports = NODES | ({"n4": 17204} if is_spread else {})

    def command(self, *arguments: str) -> str:
        """Runs `holdfast`, with this cluster's file in place of CONFIG."""
        return self.run(self.binaries / "holdfast", *(self.config if word == "CONFIG" else word for word in arguments))

    def rules(self) -> list[dict[str, Any]]:
        return json.loads(self.tool("session-keys list --json"))["rules"]

    def prevented(self) -> int:
        return sum(rule["prevented"] for rule in self.rules())

    @contextlib.contextmanager
    def without_leader(self) -> Iterator[None]:
        """Kills the leader of database 0, which must be together, and restarts it after the block."""
        name = self.master()
        say(f"  killing {name}, the master, between logout and save")
        self.crash(name)
        wait_until(lambda: self.is_down_in_haproxy(name) and accepts_writes(), f"no node replaces {name}")
        yield
        self.restart(name)
        self.recover(name)

    def recover(self, name: str) -> None:
        """Waits for a node after a fault. A planned restart follows, or its next fault would make it unfit for minutes."""
        wait_until(self.is_ready, f"{name} has not caught up")
        self.children[name].terminate()
        self.restart(name)
        wait_until(self.is_ready, f"{name} is not ready after a planned restart")

    @contextlib.contextmanager
    def running(self) -> Iterator[None]:
        (self.work / "haproxy.cfg").write_text(with_our_ports((ROOT / "docs/examples/failover/haproxy.cfg").read_text()))
        with self:
            self.start()
            wait_until(self.is_ready, "the nodes are not ready")
            with running(self.work, ADDRESS, "/usr/sbin/haproxy", "-db", "-f", "haproxy.cfg"):
                yield

    def is_down_in_haproxy(self, name: str) -> bool:
        states = re.findall(rf"Server holdfast/{name} is (UP|DOWN)", (self.work / f"{ADDRESS}.log").read_text())
        return states[-1:] == ["DOWN"]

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

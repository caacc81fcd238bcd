"""The two stores: a redis-server and three nodes. Both have one address and a Sentinel, so the same settings fit both."""
import contextlib
import http.client
import os
import pathlib
import re
import signal
import subprocess
from collections.abc import Iterator

from processes import ROOT, running, wait_until, with_our_ports
from wire import ask

ADDRESS, REFERENCE, SENTINEL = 16379, 16380, 17501
NODES = {"n1": 17201, "n2": 17202, "n3": 17203}
HTTP_PORTS = 17401, 17402, 17403


def redis(work: pathlib.Path, port: int) -> contextlib.AbstractContextManager[object]:
    return running(work, port, "redis-server", "--port", port, "--bind", "127.0.0.1", "--save", "")


@contextlib.contextmanager
def redis_with_sentinel(work: pathlib.Path) -> Iterator[None]:
    (work / "sentinel.conf").write_text(f"bind 127.0.0.1\nport {SENTINEL}\nsentinel monitor mymaster 127.0.0.1 {ADDRESS} 1\n")
    with redis(work, ADDRESS), running(work, SENTINEL, "redis-server", "sentinel.conf", "--sentinel"):
        yield


class Cluster:
    """The nodes of the sample configuration, and the haproxy of the failover guide."""

    def __init__(self, binaries: pathlib.Path, work: pathlib.Path) -> None:
        self.binaries, self.work = binaries, work
        self.nodes = {name: contextlib.ExitStack() for name in NODES}
        self.pids: dict[str, int] = {}

    def start(self, name: str) -> None:
        command = self.binaries / "holdfastd", "--config", "nodes.yaml", "--node", name, "--data", self.work / name
        self.pids[name] = self.nodes[name].enter_context(running(self.work, NODES[name], *command))

    def kill(self, name: str) -> None:
        self.nodes[name].close()

    @contextlib.contextmanager
    def frozen(self, name: str) -> Iterator[None]:
        os.kill(self.pids[name], signal.SIGSTOP)
        try:
            yield
        finally:
            os.kill(self.pids[name], signal.SIGCONT)

    @contextlib.contextmanager
    def running(self) -> Iterator[None]:
        sample = re.sub(r"(?m)^database-0:.*", "", (ROOT / "cluster-configs/three-node.yaml").read_text())
        (self.work / "nodes.yaml").write_text(with_our_ports(sample) + "database-0: together\n")
        (self.work / "haproxy.cfg").write_text(with_our_ports((ROOT / "docs/examples/failover/haproxy.cfg").read_text()))
        subprocess.run([self.binaries / "holdfast", "keys", "new", self.work / "keys"], capture_output=True, check=True)
        with contextlib.ExitStack() as stack:
            for name in NODES:
                stack.callback(self.kill, name)
                self.start(name)
            wait_until(self.is_ready, "the nodes are not ready")
            stack.enter_context(running(self.work, ADDRESS, "/usr/sbin/haproxy", "-db", "-f", "haproxy.cfg"))
            yield

    def is_down_in_haproxy(self, name: str) -> bool:
        states = re.findall(rf"Server holdfast/{name} is (UP|DOWN)", (self.work / f"{ADDRESS}.log").read_text())
        return states[-1:] == ["DOWN"]

    @staticmethod
    def is_ready() -> bool:
        for port in HTTP_PORTS:
            with contextlib.closing(http.client.HTTPConnection("127.0.0.1", port, timeout=10)) as connection:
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

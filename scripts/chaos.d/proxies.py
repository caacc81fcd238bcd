"""Runs two `holdfast proxy`s, through which the clients of a scenario go, and checks pipelined counters behind them."""
import contextlib
import dataclasses
import pathlib
import random
import subprocess
import threading
from collections.abc import Iterator
from concurrent.futures import ThreadPoolExecutor

from cluster import Cluster
from common import Unfit
from harness import is_listening
from processes import pause
from resp import Connection, Refused

PORTS = (6379, 6380)
PIPELINE = 20
# Longer than a proxy tries.
TIMEOUT = 15


@dataclasses.dataclass
class Counter:
    """Adds 1 to its own key in pipelines, so each reply shows whether all earlier writes ran once, and in order."""

    key: str
    value: int = 0
    failed: int = 0
    # The writes with an unknown outcome that no later reply has explained.
    unknown: int = 0

    def count(self, port: int, stop: threading.Event) -> None:
        chance = random.Random(self.key)
        with contextlib.closing(Connection(port, timeout=TIMEOUT)) as connection:
            script = connection.ask("SCRIPT", "LOAD", "return redis.call('INCR', KEYS[1])")
            while not stop.wait(0.005):
                commands = [("INCRBY", self.key, 1)] * chance.randrange(PIPELINE) + [("EVALSHA", script, 1, self.key)]
                connection.send(*commands)
                for _ in commands:
                    self.read(connection)

    def read(self, connection: Connection) -> None:
        try:
            value = connection.read()
        except Refused as error:
            self.failed += 1
            self.unknown += "outcome is unknown" in str(error)
            return
        if not 0 < value - self.value <= 1 + self.unknown:
            raise Unfit(f"{self.key} went from {self.value} to {value}, with {self.unknown} unknown outcomes")
        self.unknown -= value - self.value - 1
        self.value = value


class Proxies:
    def __init__(self, cluster: Cluster, stack: contextlib.ExitStack, second: pathlib.Path) -> None:
        self.cluster, self.counters = cluster, [Counter(f"counter-{number}") for number in range(4)]
        self.processes = [self.start(PORTS[0], cluster.programs, stack), self.start(PORTS[1], second, stack)]

    def start(self, port: int, programs: pathlib.Path, stack: contextlib.ExitStack) -> subprocess.Popen[bytes]:
        cluster = self.cluster
        command = [programs / "holdfast", "proxy", "--config", cluster.config, "--listen", str(port)]
        with open(cluster.folder / f"proxy-{port}.log", "w") as log:
            process = subprocess.Popen(["setpriv", "--pdeathsig", "KILL", *command], stdout=log, stderr=log)
        stack.enter_context(process)
        stack.callback(process.kill)
        cluster.wait(lambda: is_listening(port), "a proxy does not start")
        return process

    def freeze(self, seconds: float) -> None:
        self.cluster.note(f"frozen proxy: {seconds:.1f} s", pause(self.cluster.chance.choice(self.processes), seconds))

    @property
    def failed(self) -> int:
        return sum(counter.failed for counter in self.counters)


@contextlib.contextmanager
def proxies(cluster: Cluster, second: pathlib.Path | None = None) -> Iterator[Proxies]:
    """`second` is a directory with another `holdfast` for the second proxy."""
    stop = threading.Event()
    with contextlib.ExitStack() as stack, ThreadPoolExecutor() as pool:
        running = Proxies(cluster, stack, second or cluster.programs)
        counting = [pool.submit(counter.count, PORTS[number % 2], stop) for number, counter in enumerate(running.counters)]
        cluster.proxy_ports = PORTS
        try:
            yield running
        finally:
            cluster.proxy_ports = ()
            stop.set()
        for future in counting:
            future.result()
    total = sum(counter.value for counter in running.counters)
    cluster.note(f"counters: {total} writes in order, {running.failed} failed", total > 0)

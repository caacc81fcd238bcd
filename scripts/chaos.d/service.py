"""Judges what the clients of healthy nodes notice during a fault."""
import contextlib
import functools
import os
import pathlib
import statistics
import threading
import time
import uuid
from collections.abc import Callable, Iterator
from concurrent.futures import ThreadPoolExecutor
from typing import NamedTuple

from common import STANDALONE_PORT, Part, Unfit
from node import Node
from resp import Connection, fields

# On an idle host, a longer request is slow.
SLOW_SECONDS = 0.15
# A request waits for the host at each step: the client, a proxy, the node, the leader, and a follower with its disk.
STEPS = 5
# Above `timing.parking`, so that a node's own error arrives first.
TIMEOUT_SECONDS = 8
PACE_SECONDS = 0.05
Route = Callable[[], Connection]


class Request(NamedTuple):
    route: str
    due: float
    seconds: float
    error: str


def direct(nodes: list[Node]) -> dict[str, Route]:
    return {node.name: functools.partial(Connection, STANDALONE_PORT, node.host, TIMEOUT_SECONDS) for node in nodes}


def visit(name: str, connect: Route, requests: list[Request], end: threading.Event) -> None:
    """Logs in, validates and saves at a steady pace, without retries. A stall also counts for the requests that it delays."""
    connection, session, due, number = None, "", time.monotonic(), 0
    while not end.wait(max(0, due - time.monotonic())):
        error = ""
        try:
            connection = connection or connect()
            if number % 3 == 0 or not session:
                session = fields(connection.ask("SESSION", "CREATE", uuid.uuid4(), "IDLE", 60))["id"]
            elif number % 3 == 1:
                connection.ask("SESSION", "VALIDATE", session)
            else:
                connection.ask("SET", f"visit:{name}:{number % 64}", "x" * 2000)
        except OSError as problem:
            connection, error = None, repr(problem)
        requests.append(Request(name, due, time.monotonic() - due, error))
        due, number = due + PACE_SECONDS, number + 1


def require_success(requests: list[Request]) -> None:
    if failed := [each for each in requests if each.error]:
        raise Unfit(f"{len(failed)} of {len(requests)} requests failed, first at {failed[0].route}: {failed[0].error}")


def probe_host(file: pathlib.Path, probes: list[Request], end: threading.Event) -> None:
    """Wakes up and syncs a file at the pace of `visit`. No fault reaches these probes, so they show the host's own delays."""
    with open(file, "wb", buffering=0) as opened:
        due = time.monotonic()
        while not end.wait(max(0, due - time.monotonic())):
            opened.write(b"x")
            os.fdatasync(opened.fileno())
            probes.append(Request("host", due, time.monotonic() - due, ""))
            due += PACE_SECONDS


def slow_limit(control: list[Request]) -> float:
    """Returns the seconds above which a request is slow, on a host that took this long for requests without a fault."""
    return max(SLOW_SECONDS, 3 * statistics.median(each.seconds for each in control)) if control else SLOW_SECONDS


def percent_slow(requests: list[Request], probes: list[Request], limit: float = SLOW_SECONDS) -> float:
    """Counts the requests that took longer than `limit`, plus what the host's worst delay at that time explains."""
    def is_slow(request: Request) -> bool:
        delays = (
            each.seconds for each in probes
            if each.due <= request.due + request.seconds and each.due + each.seconds >= request.due - PACE_SECONDS
        )
        return request.seconds > limit and request.seconds > limit + STEPS * max(delays, default=0)

    return 100 * sum(map(is_slow, requests)) / len(requests) if requests else 100


class Service(Part):
    @contextlib.contextmanager
    def visiting(self, routes: dict[str, Route]) -> Iterator[list[Request]]:
        requests: list[Request] = []
        end = threading.Event()
        threads = [threading.Thread(target=visit, args=(*route, requests, end), daemon=True) for route in routes.items()]
        for thread in threads:
            thread.start()
        try:
            yield requests
        finally:
            end.set()
            for thread in threads:
                thread.join()

    @contextlib.contextmanager
    def probing(self) -> Iterator[list[Request]]:
        probes: list[Request] = []
        end = threading.Event()
        with ThreadPoolExecutor(1) as pool:
            probing = pool.submit(probe_host, self.cluster.folder / "probe", probes, end)
            try:
                yield probes
            finally:
                end.set()
        probing.result()

    @contextlib.contextmanager
    def beside(self, *harmed: Node, pause: float = TIMEOUT_SECONDS) -> Iterator[None]:
        """While the body runs, no request at another member may fail, or wait for more than `pause` seconds."""
        # The previous fault must be over.
        for node in self.cluster.members:
            self.cluster.wait_until_caught_up(node)
        with self.visiting(direct(self.cluster.others(*harmed))) as requests:
            yield
        require_success(requests)
        if late := [each for each in requests if each.seconds > pause]:
            raise Unfit(f"a request at {late[0].route} waited for {late[0].seconds:.1f} s; {pause} s are allowed")

"""Judges what the clients of healthy nodes notice during a fault."""
import contextlib
import functools
import threading
import time
import uuid
from collections.abc import Callable, Iterator
from typing import NamedTuple

from common import STANDALONE_PORT, Part, Unfit
from node import Node
from resp import Connection, fields

SLOW_SECONDS = 0.15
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


def percent_slow(requests: list[Request]) -> float:
    return 100 * sum(each.seconds > SLOW_SECONDS for each in requests) / len(requests) if requests else 100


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

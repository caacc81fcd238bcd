"""Builds and runs load.c, the load program for all servers, and finds the port for each key."""
import binascii
import contextlib
import dataclasses
import functools
import json
import pathlib
import subprocess
import time
from collections.abc import Callable
from typing import Any

from harness import Failed, say
from resp import Connection
from servers import Cluster, Usage

VALUE = "x" * 256
KEYS = [f"key:{number:012}" for number in range(100_000)]
# The sessions whose users are viewing pages.
SESSIONS = [f"sess:{number:012}" for number in range(1_000)]
# For each test: the expected reply and the command, for each of its steps.
TESTS = {
    "set": ["+OK", f"SET @ {VALUE}"],
    "get": [f"${len(VALUE)}", "GET @"],
    "page": [f"${len(VALUE)}", "GET @", ":1", "EXPIRE @ 1800"],
}
# A measurement is repeated if it fails or if a leader moves.
ATTEMPTS = 5

# The first slot, the last slot and the port of each range.
Routes = tuple[tuple[int, int, int], ...]
Figures = dict[str, float]


@dataclasses.dataclass
class Target:
    """A server, and how clients reach it."""

    text: str
    server: Any
    routes: Callable[[], Routes]


def ask(port: int, *arguments: object) -> Any:
    with contextlib.closing(Connection(port)) as connection:
        return connection.ask(*arguments)


def one_port(port: int) -> Routes:
    return ((0, 16_383, port),)


def at_port(text: str, server: Any, port: int) -> Target:
    return Target(text, server, lambda: one_port(port))


def slot_of(key: str) -> int:
    return binascii.crc_hqx(key.encode(), 0) % 16_384


def cluster_routes(cluster: Cluster) -> Routes:
    return tuple(sorted((first, last, leader[1]) for first, last, leader, *_ in ask(cluster.port, "CLUSTER", "SLOTS")))


def spread_targets(cluster: Cluster) -> dict[str, Target]:
    return {
        "cluster": Target("spread, cluster ports", cluster, lambda: cluster_routes(cluster)),
        "standalone": at_port("spread, one standalone port", cluster, cluster.standalone_port),
    }


@functools.cache
def key_lines(routes: Routes, are_sessions: bool) -> str:
    ports = {slot: port for first, last, port in routes for slot in range(first, last + 1)}
    if len(ports) < 16_384:
        raise Failed("a shard group has no leader")
    keys = SESSIONS if are_sessions else KEYS
    return "".join(f"{ports[slot_of(key)]} {key}\n" for key in keys)


class Load:
    """The load program, built in `work`."""

    def __init__(self, work: pathlib.Path) -> None:
        self.program = work / "load"
        subprocess.run(["gcc", "-O2", "-o", self.program, pathlib.Path(__file__).with_suffix(".c")], check=True)

    def run(self, target: Target, are_sessions: bool, *arguments: object) -> Figures:
        """Returns the rate, latencies in milliseconds, and the servers' resource use for each request."""
        for _ in range(ATTEMPTS):
            try:
                return self.attempt(target, are_sessions, *arguments)
            except (Failed, OSError) as error:
                say(f"{target.text}: {error}")
                time.sleep(1)
        raise Failed(f"{target.text}: {ATTEMPTS} attempts to measure have failed")

    def attempt(self, target: Target, are_sessions: bool, *arguments: object) -> Figures:
        routes = target.routes()
        keys = key_lines(routes, are_sessions)
        before = {process: Usage(process) for process in target.server.processes}
        done = subprocess.run([self.program, *map(str, arguments)], input=keys, capture_output=True, text=True, check=False)
        if done.returncode != 0:
            raise Failed(done.stderr.strip())
        found: Figures = json.loads(done.stdout)
        for number, (process, earlier) in enumerate(before.items(), 1):
            for figure, value in Usage(process).since(earlier, found["requests"]).items():
                found[f"node{number}-{figure}"] = value
                found[figure] = round(found.get(figure, 0) + value, 2)
        if target.routes() != routes:
            raise Failed("a leader has moved")
        return found

    def fill(self, target: Target) -> None:
        """Writes every key. The target must have one port."""
        self.run(target, False, 0, len(KEYS), 200, 16, *TESTS["set"])

    def measure(self, target: Target, test: str, clients: int, pipeline: int, seconds: float, requests: int = 0) -> Figures:
        """Runs a test for `seconds`, and for at least `requests`."""
        if test == "page":
            # Each session exists and has had a page view, as in the middle of a visit.
            for steps in (["+OK", f"SET @ {VALUE} EX 1800"], TESTS["page"]):
                self.run(target, True, 0, len(SESSIONS), 50, 1, *steps)
        return self.run(target, test == "page", seconds, requests, clients, pipeline, *TESTS[test])

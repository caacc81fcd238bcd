"""Serial clients that record their longest pause, and the pauses after kill -9 or SIGSTOP of a node."""
import argparse
import contextlib
import http.client
import itertools
import os
import signal
import statistics
import threading
import time
from collections.abc import Callable, Iterator
from concurrent.futures import ThreadPoolExecutor
from typing import Any

from gateway import HTTP_PORT
from harness import Failed, say
from load import cluster_routes, slot_of
from resp import Connection, Refused
from servers import Cluster, running

# Each node is killed twice, with the clients at each of the other nodes.
ROUNDS = 6
# Enough subjects to have sessions in all groups.
SUBJECTS = 128
# Between two requests, so that the clients leave the processors to the nodes.
THINK_SECONDS = 0.001
BEFORE_SECONDS, AFTER_SECONDS = 0.5, 1
TIMEOUT_SECONDS = 60


def milliseconds_since(began: float) -> float:
    return round((time.monotonic() - began) * 1e3, 1)


class SerialClient:
    """Sends numbered requests one at a time, and repeats each until `request` returns True."""

    def __init__(self, request: Callable[[int], bool]) -> None:
        self.request = request
        self.longest_ms = 0.0
        self.failures = 0

    def complete(self, number: int) -> None:
        began = time.monotonic()
        while not self.request(number):
            self.failures += 1
            if time.monotonic() - began > TIMEOUT_SECONDS:
                raise Failed(f"a request has failed for {TIMEOUT_SECONDS} s")
            time.sleep(THINK_SECONDS)
        self.longest_ms = max(self.longest_ms, milliseconds_since(began))

    def run(self, stop: threading.Event) -> None:
        for number in itertools.count():
            self.complete(number)
            if stop.wait(THINK_SECONDS) and number >= SUBJECTS:
                return


@contextlib.contextmanager
def in_background(*clients: SerialClient) -> Iterator[None]:
    """Runs the clients during the block, and raises their errors at its end."""
    stop = threading.Event()
    with ThreadPoolExecutor(len(clients)) as pool:
        runs = [pool.submit(client.run, stop) for client in clients]
        try:
            yield
        finally:
            stop.set()
        for run in runs:
            run.result()


def create_sessions(port: int) -> list[str]:
    with contextlib.closing(Connection(port)) as connection:
        replies = connection.ask_all([("SESSION", "CREATE", f"watcher{number}") for number in range(SUBJECTS)])
    return [reply[reply.index("id") + 1] for reply in replies]


def validator(connection: Connection, sessions: list[str]) -> SerialClient:
    def validate(number: int) -> bool:
        try:
            reply = connection.ask("SESSION", "VALIDATE", sessions[number % len(sessions)])
        except Refused:
            return False
        if (status := reply[reply.index("status") + 1]) != "valid":
            raise Failed(f"a live session is {status}")
        return True

    return SerialClient(validate)


def login_client(connection: Connection) -> SerialClient:
    def log_in(number: int) -> bool:
        try:
            return "id" in connection.ask("SESSION", "CREATE", f"user{number}")
        except Refused:
            return False

    return SerialClient(log_in)


def gateway_client(connection: http.client.HTTPConnection, sessions: list[str]) -> SerialClient:
    def check(number: int) -> bool:
        # Without `wait`, which would hide the election.
        connection.request("GET", "/auth/nginx", headers={"Cookie": f"__Host-session={sessions[number % len(sessions)]}"})
        response = connection.getresponse()
        response.read()
        return response.status == 200

    return SerialClient(check)


def kill(cluster: Cluster, victim: int, observer: int, sessions: list[str], how: signal.Signals) -> dict[str, float]:
    """Kills or freezes the node with the index `victim`, while clients use the node `observer`."""
    # One user in each group that the victim leads.
    users = [
        next(number for number in itertools.count() if first <= slot_of(f"user{number}") <= last)
        for first, last, port in cluster_routes(cluster)
        if port == cluster.port + victim
    ]
    with contextlib.ExitStack() as stack:

        def connect() -> Connection:
            return stack.enter_context(contextlib.closing(Connection(cluster.standalone_port + observer)))

        gateway = http.client.HTTPConnection("127.0.0.1", HTTP_PORT + observer, timeout=TIMEOUT_SECONDS)
        stack.callback(gateway.close)
        validations, logins, checks = validator(connect(), sessions), login_client(connect()), gateway_client(gateway, sessions)
        probe = login_client(connect())
        stack.enter_context(in_background(validations, logins, checks))
        time.sleep(BEFORE_SECONDS)
        process, began = cluster.processes[victim], time.monotonic()
        os.kill(process, how)
        if how == signal.SIGSTOP:
            stack.callback(os.kill, process, signal.SIGCONT)
        # A serial client can wait for one group after the other, so its longest pause may be shorter than the outage.
        for user in users:
            probe.complete(user)
        outage = milliseconds_since(began)
        time.sleep(AFTER_SECONDS)
    return {
        "validation-ms": validations.longest_ms,
        "login-ms": logins.longest_ms,
        "failed-checks": checks.failures,
        "outage-ms": outage,
    }


def after_kills(options: argparse.Namespace, rounds: int, how: signal.Signals = signal.SIGKILL) -> dict[str, dict[str, Any]]:
    """Kills or freezes one node in each round. Returns the median, the worst and all values of each figure."""
    configuration = options.together + "\ngateway: {trusted-proxies: [127.0.0.1]}\n"
    results = []
    with running(Cluster(options.binaries, options.work, "failover", configuration)) as cluster:
        cluster.start().wait_until_balanced()
        sessions = create_sessions(cluster.standalone_port)
        for number in range(rounds):
            victim = number % 3
            results.append(kill(cluster, victim, (victim + 1 + number // 3 % 2) % 3, sessions, how))
            say(f"n{victim + 1} got {how.name}: " + ", ".join(f"{name} {value}" for name, value in results[-1].items()))
            if how == signal.SIGKILL:
                cluster.restart(f"n{victim + 1}")
            cluster.wait_until_balanced()
    figures = {name: [result[name] for result in results] for name in results[0]}
    return {
        name: {"median": round(statistics.median(values), 1), "worst": max(values), "rounds": values}
        for name, values in figures.items()
    }

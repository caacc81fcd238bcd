"""The HTTP API beside RESP, refreshes beside logins, and the memory that refresh tokens need.

All requests go to the first node. Logins and refreshes use one client, which sends batches, so that its own work is
the same for both and small. Each refresh presents the current token of another session.
"""
import argparse
import json
import re
import statistics
import time

from gateway import HTTP_PORT, forwarded_session, wrk
from harness import Failed, say
from resp import Connection
from servers import Cluster, SingleNode, redis_benchmark, resident, running

CLIENTS = 50
BATCH = 500
# For the allocator to return what a start has freed.
RETURN_SECONDS = 20
TOKEN = re.compile(rb"\$81\r\n(.{81})\r\n")


def send_all(port: int, commands: list[tuple[object, ...]], marker: bytes) -> tuple[float, bytes]:
    """Returns the rate and the replies. Each reply must contain `marker`, and none is parsed meanwhile."""
    batches = [commands[first : first + BATCH] for first in range(0, len(commands), BATCH)]
    encoded = [b"".join(map(Connection.encode, [*batch, ("PING",)])) for batch in batches]
    connection = Connection(port)
    replies = bytearray()
    began = time.monotonic()
    for batch in encoded:
        connection.socket.sendall(batch)
        while True:
            received = connection.socket.recv(1 << 20)
            replies += received
            if not received or replies.endswith(b"+PONG\r\n"):
                break
    rate = len(commands) / (time.monotonic() - began)
    connection.close()
    if replies.count(marker) != len(commands):
        raise Failed(f"{len(commands) - replies.count(marker)} requests have failed, such as: {commands[0][:2]}")
    return rate, bytes(replies)


def log_in(port: int, name: str, count: int, *options: str, has_agents: bool = False) -> tuple[float, bytes]:
    """Agents of all usual lengths keep one size class of the allocator from deciding a measurement."""
    agents = [("AGENT", "a" * length) if has_agents else () for length in range(32, 160)]
    commands: list[tuple[object, ...]] = [
        ("SESSION", "CREATE", f"{name}{n:07}", *options, *agents[n % len(agents)]) for n in range(count)
    ]
    return send_all(port, commands, b"$69\r\n")


def rates(options: argparse.Namespace) -> dict[str, list[float]]:
    found: dict[str, list[float]] = {"validate": [], "http": [], "login": [], "refresh": []}
    cluster = Cluster(options.binaries, options.work, "cluster", options.configuration)
    port = cluster.standalone_port
    with running(cluster):
        cluster.start().wait_until_leaders_stay()
        session = forwarded_session(cluster)
        script = options.work / "validate.lua"
        body = json.dumps({"id": session})
        script.write_text(f"wrk.method = 'POST'\nwrk.body = '{body}'\nwrk.headers['Content-Type'] = 'application/json'\n")
        _, replies = log_in(port, "phone", options.requests, "REFRESH")
        for number in range(1, options.rounds + 1):
            words = ["-p", port, "-c", CLIENTS, "-n", options.requests, "SESSION", "VALIDATE", session]
            found["validate"].append(redis_benchmark(*words)["rate"])
            rate, errors = wrk(f"http://127.0.0.1:{HTTP_PORT}/v1/sessions/validate", CLIENTS, script=script)
            if errors:
                raise Failed(f"{errors} validations over HTTP have failed")
            found["http"].append(rate)
            found["login"].append(log_in(port, f"user{number}-", options.requests)[0])
            tokens = [token.decode() for token in TOKEN.findall(replies)]
            rate, replies = send_all(port, [("SESSION", "REFRESH", token) for token in tokens], b"$81\r\n")
            found["refresh"].append(rate)
            say(f"round {number} of {options.rounds}: " + " ".join(f"{n} {r[-1]:.0f}" for n, r in found.items()))
    return found


def memory(options: argparse.Namespace, *more: str) -> dict[str, int]:
    """Returns the bytes for each session: as the node counts them, and resident after a restart."""
    with running(SingleNode(options)) as node:
        empty = resident(*node.start().processes)
        say(f"creating {options.sessions} sessions {' '.join(more)} ...")
        client = ["IP", "203.0.113.7", "DEVICE", "Pixel 9", "AAL", "1"]
        log_in(node.port, "user", options.sessions, *client, *more, has_agents=True)
        # A snapshot of each group empties its log. The rest of a log varies from run to run, and is no session's.
        connection = Connection(node.port - 1)
        for group in range(int(re.findall(r"(?m)^groups: (\d+)", options.configuration)[0])):
            connection.ask("HOLDFAST", "BACKUP", "CUT", group)
        connection.close()
        node.stop()
        node.start()
        time.sleep(RETURN_SECONDS)
        connection = Connection(node.port)
        used = int(re.findall(r"used_memory:(\d+)", connection.ask("INFO", "memory"))[0])
        connection.close()
        sizes = {"used": used, "resident": resident(*node.processes) - empty}
        node.wipe()
    return {name: round(size / options.sessions) for name, size in sizes.items()}


def measure(options: argparse.Namespace) -> tuple[dict[str, object], list[str]]:
    medians = {name: round(statistics.median(found)) for name, found in rates(options).items()}
    plain, phones = memory(options), memory(options, "REFRESH")
    lines = [f"{'':<38}{'requests/s':>11}{'ratio':>7}"]
    for name, base, label in (
        ("validate", "validate", f"SESSION VALIDATE, {CLIENTS} clients"),
        ("http", "validate", f"validation over HTTP, {CLIENTS} connections"),
        ("login", "login", f"SESSION CREATE, batches of {BATCH}"),
        ("refresh", "login", f"SESSION REFRESH, batches of {BATCH}"),
    ):
        lines.append(f"{label:<38}{medians[name]:>11}{medians[name] / medians[base]:>7.2f}")
    for name, label in (("used", "used_memory"), ("resident", "resident after a restart")):
        lines.append(f"{label}: {plain[name]} bytes a session, {phones[name] - plain[name]} more with a refresh token")
    return {"rounds": options.rounds, "rates": medians, "memory": {"plain": plain, "refresh": phones}}, lines

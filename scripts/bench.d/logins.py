"""The memory of a node after many logins, the longest stall of validations meanwhile, and the startup time."""
import argparse
import contextlib
import pathlib
import re
import time

from harness import Failed, say
from load import ask
from pauses import create_sessions, in_background, validator
from resp import Connection
from servers import Cluster, SingleNode, resident, running

CONNECTIONS, BATCH = 4, 250
PROGRESS_SECONDS = 10
# For a node with ten million sessions on a slow machine.
START_SECONDS = 900
# A login of a web backend. The timeouts outlast the run. There are 128 user agents, one of each usual length, which
# the sessions share. Each %08d becomes a number of eight digits, so the placeholder has that length.
LOGINS = [
    Connection.encode(
        ("SESSION", "CREATE", "user########", "IDLE", 43_200, "IP", "203.0.113.7", "AGENT", "a" * length)
        + ("AAL", 1, "AMR", "pwd", "SET", "role", "member", "csrf", "c" * 32)
    ).replace(b"########", b"%08d")
    for length in range(32, 160)
]
# Begins a session id, which only the reply to a successful login has.
CREATED = b"$69\r\n"


def read_batch(connection: Connection) -> bytes:
    replies = b""
    while not replies.endswith(b"+PONG\r\n"):
        if not (received := connection.socket.recv(1 << 20)):
            raise Failed("the node closed a connection during the logins")
        replies += received
    return replies


def fill(port: int, count: int) -> None:
    """Creates `count` sessions. Replaces refused logins, unless none succeeds between two progress reports."""
    with contextlib.ExitStack() as stack:
        connections = [stack.enter_context(contextlib.closing(Connection(port))) for _ in range(CONNECTIONS)]
        sent = created = reported = 0
        report_at = time.monotonic() + PROGRESS_SECONDS
        while created < count:
            end = sent + count - created
            for connection in connections:
                numbers = range(sent, min(sent + BATCH, end))
                batch = b"".join(LOGINS[number % len(LOGINS)] % (number % 10**8) for number in numbers)
                connection.socket.sendall(batch + Connection.encode(["PING"]))
                sent += len(numbers)
            replies = b"".join(map(read_batch, connections))
            created += replies.count(CREATED)
            if time.monotonic() > report_at:
                if created == reported:
                    raise Failed(f"logins are refused after {created} sessions: {replies.splitlines()[0].decode()}")
                say(f"  {created} of {count} sessions; {sent - created} logins were refused")
                reported, report_at = created, time.monotonic() + PROGRESS_SECONDS


def memory(process: int, port: int) -> dict[str, int]:
    """Returns the bytes of a node: resident now, resident at most, and as the node counts them."""
    status = pathlib.Path(f"/proc/{process}/status").read_text()
    return {
        "final": resident(process),
        "highest": int(re.findall(r"VmHWM:\s+(\d+)", status)[0]) * 1024,
        "used": int(re.findall(r"used_memory:(\d+)", ask(port, "INFO", "memory"))[0]),
    }


def after_logins(cluster: Cluster, port: int, count: int) -> tuple[dict[str, float], list[str]]:
    """Fills a running cluster at a standalone port. Returns the figures of its largest node, and some sessions."""
    sessions = create_sessions(port)
    say(f"{count} logins ...")
    with contextlib.closing(Connection(port)) as connection:
        client = validator(connection, sessions)
        began = time.monotonic()
        with in_background(client):
            fill(port, count)
            seconds = time.monotonic() - began
    nodes = [memory(process, port + index) for index, process in enumerate(cluster.processes)]
    largest = {name: max(node[name] for node in nodes) for name in nodes[0]}
    report: dict[str, float] = {"sessions": count, "rate": round(count / seconds), "stall-ms": client.longest_ms}
    for name, size in largest.items():
        report |= sizes(name, size, largest["used"], count)
    return report, sessions


def sizes(name: str, size: int, used: float, count: int) -> dict[str, float]:
    return {f"{name}-bytes": size, f"{name}-bytes-each": round(size / count), f"{name}-ratio": round(size / used, 2)}


def measure(options: argparse.Namespace) -> tuple[dict[str, float], list[str]]:
    node = SingleNode(options, "logins")
    node.start_seconds = START_SECONDS
    with running(node):
        report, sessions = after_logins(node.start(), node.port, options.sessions)
        say("restarting the node ...")
        node.crash("n1")
        began = time.monotonic()
        node.start()
        with contextlib.closing(Connection(node.port, timeout=START_SECONDS)) as connection:
            validate = validator(connection, sessions).request
            while not all(map(validate, range(len(sessions)))):
                if time.monotonic() - began > START_SECONDS:
                    raise Failed(f"the node validates no sessions {START_SECONDS} s after its restart")
                time.sleep(0.05)
        report["start-seconds"] = round(time.monotonic() - began, 1)
        report |= sizes("restarted", resident(node.processes[0]), report["used-bytes"], options.sessions)
    lines = [f"{f'one node, {options.sessions} logins':<36}{'MiB':>8}{'bytes a session':>17}{'ratio':>7}"]
    for name, text in (
        ("used", "used_memory"),
        ("highest", "resident, highest"),
        ("final", "resident, after the last login"),
        ("restarted", "resident, right after a restart"),
    ):
        size, each, ratio = (report[f"{name}-{figure}"] for figure in ("bytes", "bytes-each", "ratio"))
        lines.append(f"  {text:<34}{size / 2**20:>8.0f}{each:>17}{ratio:>7.2f}")
    lines.append(f"{report['rate']} logins a second; longest stall of a validation meanwhile: {report['stall-ms']} ms")
    lines.append(f"startup after kill -9, until sessions of all groups are valid: {report['start-seconds']} s")
    return report, lines

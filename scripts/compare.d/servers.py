"""Starts a redis-server and the three nodes of the sample configuration, on ports that no developer's own servers use."""
import contextlib
import pathlib
import re
import socket
import subprocess
import time
from collections.abc import Iterator

SAMPLE = pathlib.Path(__file__).resolve().parents[2] / "cluster-configs/three-node.yaml"
REDIS, NODES = 26380, (27201, 27202, 27203)


class Failed(Exception):
    """The run cannot continue; the message says why."""


def is_listening(port: int) -> bool:
    with socket.socket() as probe:
        return probe.connect_ex(("127.0.0.1", port)) == 0


@contextlib.contextmanager
def process(work: pathlib.Path, port: int, *command: object) -> Iterator[subprocess.Popen[bytes]]:
    if is_listening(port):
        raise Failed(f"port {port} is in use")
    with (work / f"{port}.log").open("wb") as log:
        child = subprocess.Popen(list(map(str, command)), cwd=work, stdin=subprocess.DEVNULL, stdout=log, stderr=log)
    try:
        yield child
    finally:
        child.kill()
        child.wait()


@contextlib.contextmanager
def running(binaries: pathlib.Path, work: pathlib.Path, placement: str) -> Iterator[None]:
    work.mkdir()
    sample = re.sub(r"\b(7[1-5]0[1-3])\b", r"2\1", SAMPLE.read_text())
    (work / "nodes.yaml").write_text(re.sub(r"(?m)^database-0:.*", f"database-0: {placement}", sample))
    subprocess.run([binaries / "holdfast", "keys", "new", work / "keys"], capture_output=True, check=True)
    commands: dict[int, list[object]] = {
        REDIS: ["redis-server", "--bind", "127.0.0.1", "--port", REDIS, "--save", "", "--notify-keyspace-events", "Egx"],
    }
    for number, port in enumerate(NODES, 1):
        commands[port] = [binaries / "holdfastd", "--config", "nodes.yaml", "--node", f"n{number}", "--data", f"n{number}"]
    with contextlib.ExitStack() as stack:
        children = [stack.enter_context(process(work, port, *command)) for port, command in commands.items()]
        ready: list[str | pathlib.Path] = [binaries / "holdfast", "ready", "--config", work / "nodes.yaml"]
        deadline = time.monotonic() + 60
        while not all(map(is_listening, commands)) or subprocess.run(ready, capture_output=True).returncode:
            if time.monotonic() > deadline or any(child.poll() is not None for child in children):
                raise Failed("the servers did not start")
            time.sleep(0.1)
        yield

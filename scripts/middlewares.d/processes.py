"""Starts and stops programs that listen on loopback."""
import contextlib
import os
import pathlib
import re
import signal
import socket
import subprocess
import sys
import time
from collections.abc import Callable, Iterator
from typing import Any

ROOT = pathlib.Path(__file__).resolve().parent.parent.parent
WAIT_SECONDS = 60


class Failed(Exception):
    """A check has failed; the message says which."""


def say(text: str) -> None:
    print(text, file=sys.stderr, flush=True)


def expect(condition: object, problem: str) -> None:
    if not condition:
        raise Failed(problem)


def wait_until(condition: Callable[[], object], problem: str) -> None:
    deadline = time.monotonic() + WAIT_SECONDS
    while not condition():
        expect(time.monotonic() < deadline, f"{problem} after {WAIT_SECONDS} s")
        time.sleep(0.05)


def with_our_ports(text: str) -> str:
    """Adds 10000 to the ports of the manual, so that no test reaches a developer's own Redis or cluster."""
    return re.sub(r"\b(6379|7[1-5]0[1-3])\b", r"1\1", text)


def is_listening(port: int) -> bool:
    with socket.socket() as probe:
        return probe.connect_ex(("127.0.0.1", port)) == 0


@contextlib.contextmanager
def running(folder: pathlib.Path, port: int, *command: object, **options: Any) -> Iterator[int]:
    """Runs a server in `folder`, gives its pid, and kills it with its workers at the end. The options are those of Popen."""
    expect(not is_listening(port), f"port {port} is in use")
    log = folder / f"{port}.log"
    with log.open("ab") as output:
        process = subprocess.Popen(
            list(map(str, command)), cwd=folder, stdin=subprocess.DEVNULL, stdout=output, stderr=output,
            start_new_session=True, **options,
        )
    try:
        wait_until(lambda: process.poll() is not None or is_listening(port), f"{command[0]} does not listen")
        expect(process.poll() is None, f"{command[0]} has ended: {log.read_text(errors='replace')[-500:]}")
        yield process.pid
    finally:
        with contextlib.suppress(ProcessLookupError):
            os.killpg(process.pid, signal.SIGKILL)
        process.wait()
        wait_until(lambda: not is_listening(port), f"{command[0]} still listens")

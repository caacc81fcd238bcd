"""Starts three nodes with little memory, sends them bytes, and checks that they are unharmed."""
import contextlib
import pathlib
import re
import socket
import subprocess
import threading
import time
from collections.abc import Iterator

from expensive import encode

SAMPLE = pathlib.Path(__file__).resolve().parents[2] / "cluster-configs/three-node.yaml"
PORTS = (27201, 27202, 27203)
MEMORY_MIB, TURN_MICROSECONDS = 256, 50_000
# The allocator keeps the addresses of the memory that it has returned: about five times the limit.
ADDRESS_SPACE_MIB = 9 * MEMORY_MIB
# Database 0 is spread, so that requests with many keys are split. This one is together.
DATABASE = encode(b"SELECT", b"1")


class Failed(Exception):
    """A node has come to harm; the message says how."""


def connect(port: int) -> socket.socket:
    return socket.create_connection(("127.0.0.1", port), timeout=120)


def ask(port: int, requests: bytes, kept: int = 4096) -> bytes:
    """Returns the last bytes of the replies. A node may close the connection instead."""
    def send() -> None:
        with contextlib.suppress(OSError):
            connection.sendall(requests + encode(b"RESET"))

    with connect(port) as connection:
        sender = threading.Thread(target=send)
        sender.start()
        tail = b""
        with contextlib.suppress(ConnectionError):
            while not tail.endswith(b"+RESET\r\n") and (received := connection.recv(1 << 20)):
                tail = (tail + received)[-kept:]
        sender.join()
    return tail.removesuffix(b"+RESET\r\n")


class Nodes:
    def __init__(self, children: list[subprocess.Popen[bytes]]) -> None:
        self.children = children
        self.problems: list[str] = []
        self.longest_turn = self.resident_mib = 0
        # Leaders are spread over the nodes in the first seconds.
        self.terms, before = self.read_terms(), None
        while self.terms != before:
            time.sleep(5)
            self.terms, before = self.read_terms(), self.terms

    @staticmethod
    def info() -> bytes:
        return b"".join(ask(port, encode(b"INFO", b"all"), kept=1 << 20) for port in PORTS)

    def read_terms(self) -> list[bytes]:
        return re.findall(rb"\ngroup\d+:[^\r]*?\bterm=(\d+)", self.info())

    def check(self, after: str) -> None:
        """Notes what has become worse, and continues if all nodes still run."""
        for number, child in enumerate(self.children, 1):
            if child.poll() is not None:
                raise Failed(f"node {number} has ended with {child.returncode}, after {after}")
        turn = max(map(int, re.findall(rb"longest_turn_cpu_usec:(\d+)", self.info())))
        statuses = "".join(pathlib.Path(f"/proc/{child.pid}/status").read_text() for child in self.children)
        resident = max(map(int, re.findall(r"VmHWM:\s+(\d+)", statuses))) >> 10
        terms = self.read_terms()
        for is_wrong, problem in (
            (not terms or terms != self.terms, "an election"),
            (turn > max(self.longest_turn, TURN_MICROSECONDS), f"a turn of {turn // 1000} ms"),
            (resident > self.resident_mib and resident >= 2 * MEMORY_MIB, f"{resident} MiB of resident memory"),
        ):
            if is_wrong:
                self.problems.append(f"{problem}, after {after}")
                print(f"FAILED: {self.problems[-1]}", flush=True)
        self.terms, self.longest_turn, self.resident_mib = terms, turn, resident


@contextlib.contextmanager
def running(binaries: pathlib.Path, work: pathlib.Path) -> Iterator[Nodes]:
    sample = re.sub(r"\b(7[1-5]0[1-3])\b", r"2\1", SAMPLE.read_text())
    limits = f"limits: {{max-memory: {MEMORY_MIB}MiB, value-bytes: 4MiB}}"
    (work / "nodes.yaml").write_text(re.sub(r"(?m)^database-0:.*", limits, sample))
    subprocess.run([binaries / "holdfast", "keys", "new", work / "keys"], capture_output=True, check=True)
    children = []
    try:
        for name in ("n1", "n2", "n3"):
            with (work / f"{name}.log").open("wb") as log:
                limit = ["prlimit", f"--as={ADDRESS_SPACE_MIB << 20}", "--core=0"]
                command = [*limit, str(binaries / "holdfastd"), "--config", "nodes.yaml", "--node", name, "--data", name]
                children.append(subprocess.Popen(command, cwd=work, stdin=subprocess.DEVNULL, stdout=log, stderr=log))
        deadline = time.monotonic() + 60
        ready = [str(binaries / "holdfast"), "ready", "--config", "nodes.yaml"]
        while subprocess.run(ready, cwd=work, capture_output=True).returncode:
            if time.monotonic() > deadline or any(child.poll() is not None for child in children):
                raise Failed("the nodes did not start")
            time.sleep(0.2)
        yield Nodes(children)
    finally:
        for child in children:
            child.kill()
            child.wait()

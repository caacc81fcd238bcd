"""Starts three nodes with little memory, sends them bytes, and checks that they are unharmed."""
import contextlib
import pathlib
import re
import socket
import ssl
import subprocess
import threading
import time
from collections.abc import Iterator

import harness
from resp import encode

PORTS = (27201, 27202, 27203)
MEMORY_MIB = 256
# Nine tenths of the host that this limit needs.
RESIDENT_MIB = 2 * MEMORY_MIB * 9 // 10
# About 50 ms: three steps take a nanosecond. The time only guards against work that nothing counts, and so is far above what
# a busy host adds: half an election timeout.
TURN_STEPS, TURN_MICROSECONDS = 150_000_000, 250_000
# The allocator keeps the addresses of the memory that it has returned: about five times the limit.
ADDRESS_SPACE_MIB = 9 * MEMORY_MIB
# Database 0 is spread, so that requests with many keys are split. This one is together.
DATABASE = encode(b"SELECT", b"1")


def connect(port: int, uses_tls: bool = False) -> socket.socket:
    connection = socket.create_connection(("127.0.0.1", port), timeout=120)
    if not uses_tls:
        return connection
    context = ssl.SSLContext(ssl.PROTOCOL_TLS_CLIENT)
    context.check_hostname, context.verify_mode = False, ssl.CERT_NONE
    return context.wrap_socket(connection)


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
        self.turn_steps = self.turn_microseconds = self.resident_mib = 0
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
                raise harness.Failed(f"node {number} has ended with {child.returncode}, after {after}")
        info = self.info()
        steps, used = (max(map(int, re.findall(rb"longest_turn_%s:(\d+)" % unit, info))) for unit in (b"steps", b"cpu_usec"))
        statuses = "".join(pathlib.Path(f"/proc/{child.pid}/status").read_text() for child in self.children)
        resident = max(map(int, re.findall(r"VmHWM:\s+(\d+)", statuses))) >> 10
        terms = self.read_terms()
        for is_wrong, problem in (
            (not terms or terms != self.terms, "an election"),
            (steps > max(self.turn_steps, TURN_STEPS), f"a turn of {steps:,} steps"),
            (used > max(self.turn_microseconds, TURN_MICROSECONDS), f"a turn of {used // 1000} ms"),
            (resident > self.resident_mib and resident >= RESIDENT_MIB, f"{resident} MiB of resident memory"),
        ):
            if is_wrong:
                self.problems.append(f"{problem}, after {after}")
                print(f"FAILED: {self.problems[-1]}", flush=True)
        self.terms, self.turn_steps, self.turn_microseconds, self.resident_mib = terms, steps, used, resident

    @property
    def peaks(self) -> str:
        return f"turn {self.turn_steps // 1_000_000} million steps, {self.turn_microseconds // 1000} ms; {self.resident_mib} MiB"


@contextlib.contextmanager
def running(binaries: pathlib.Path, work: pathlib.Path) -> Iterator[Nodes]:
    work.mkdir()
    limits = f"limits: {{max-memory: {MEMORY_MIB}MiB, value-bytes: 4MiB}}"
    with harness.Nodes(work, harness.sample_configuration(20_000) + "database-0: spread\n" + limits, binaries) as nodes:
        nodes.start("prlimit", f"--as={ADDRESS_SPACE_MIB << 20}", "--core=0", binaries / "holdfastd")
        yield Nodes(list(nodes.children.values()))

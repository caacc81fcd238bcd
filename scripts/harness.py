"""Starts and stops nodes and other servers on loopback, for the Python scripts. scripts/cluster does that for users."""
import contextlib
import os
import pathlib
import random
import re
import shutil
import signal
import socket
import subprocess
import sys
import time
import uuid
from collections.abc import Callable, Iterable, Iterator, Sequence
from typing import Any, TypeVar

ROOT = pathlib.Path(__file__).resolve().parent.parent
WAIT_SECONDS = 60
NODES = ("n1", "n2", "n3")
PORT_KINDS = ("cluster", "standalone", "peer", "http")
Self = TypeVar("Self", bound="Nodes")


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


def with_our_ports(text: str, shift: int = 10_000) -> str:
    """Shifts the ports of the manual, so that no test reaches a developer's own Redis or cluster."""
    return re.sub(r"\b(6379|7[1-5]0[1-3])\b", lambda port: str(int(port[0]) + shift), text)


def free_ports(count: int) -> list[int]:
    """Returns ports below those of outgoing connections, which could take the port of a node that is down."""
    ports: set[int] = set()
    while len(ports) < count:
        with contextlib.suppress(OSError), socket.create_server(("127.0.0.1", random.randrange(10_000, 32_000))) as probe:
            ports.add(probe.getsockname()[1])
    return list(ports)


def is_listening(port: int, host: str = "127.0.0.1") -> bool:
    with socket.socket() as probe:
        probe.settimeout(1)
        return probe.connect_ex((host, port)) == 0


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


def sample_configuration(shift: int) -> str:
    """Returns three-node.yaml with shifted ports and without 'database-0'. It ends with the list of nodes."""
    return re.sub(r"(?m)^database-0:.*", "", with_our_ports((ROOT / "cluster-configs/three-node.yaml").read_text(), shift))


def configuration(settings: str, ports: Iterable[Iterable[int]] = (), is_encrypted: bool = True) -> str:
    """Returns the file of a new cluster. `ports` has the PORT_KINDS of each node; the default is the manual's three nodes."""
    lines = [f"cluster-id: {uuid.uuid4()}", "reactors: 1", settings, "at-rest:"]
    lines += ["  keys-file: keys" if is_encrypted else "  encryption: off", "nodes:"]
    for number, own in enumerate(ports or [range(first, 7500, 100) for first in (7101, 7102, 7103)], 1):
        entries = ", ".join(f"{kind}-port: {port}" for kind, port in zip(PORT_KINDS, own, strict=False))
        lines.append(f"  - {{name: n{number}, id: {number}, host: 127.0.0.1, {entries}}}")
    return "\n".join(lines) + "\n"


def spawn_node(
    program: Sequence[object], config: pathlib.Path, name: str, data: pathlib.Path, log: pathlib.Path, **options: Any
) -> subprocess.Popen[bytes]:
    """Starts a node without waiting. `program` is a holdfastd with any wrapper and flags; the options are those of Popen."""
    command = [*program, "--config", config, "--node", name, "--data", data]
    with log.open("ab") as output:
        streams: dict[str, Any] = {"stdin": subprocess.DEVNULL, "stdout": output, "stderr": output}
        return subprocess.Popen(list(map(str, command)), **(streams | options))


class Nodes:
    """A cluster in `work`: cluster.yaml, keys, data-dir/NODE and logs/NODE.log. Leaving a `with` block kills its nodes."""

    start_seconds = int(os.environ.get("HOLDFAST_START_SECONDS", WAIT_SECONDS))

    def __init__(self, work: pathlib.Path, text: str, binaries: pathlib.Path | None = None) -> None:
        self.work, self.binaries = work.absolute(), (binaries or pathlib.Path(os.environ["HOLDFAST_BIN"])).absolute()
        self.config, self.data, self.logs = (self.work / name for name in ("cluster.yaml", "data-dir", "logs"))
        # The nodes that should be running.
        self.children: dict[str, subprocess.Popen[bytes]] = {}
        # The tool refuses a password file that other users can reach.
        self.work.mkdir(mode=0o700, parents=True, exist_ok=True)
        for folder in self.data, self.logs:
            folder.mkdir(parents=True, exist_ok=True)
        self.config.write_text(text)
        if not (self.work / "keys").exists():
            self.run(self.binaries / "holdfast", "keys", "new", "keys")
        self.cluster_ports = {row[0]: int(row[3]) for row in map(str.split, self.tool("nodes").splitlines())}

    def __enter__(self: Self) -> Self:
        return self

    def __exit__(self, *_: object) -> None:
        for child in self.children.values():
            child.kill()
            child.wait()
        self.children.clear()

    @property
    def processes(self) -> list[int]:
        return [self.children[name].pid for name in sorted(self.children)]

    def run(self, *command: object, check: bool = True) -> str:
        """Runs a command in `work`, and returns its output."""
        words = list(map(str, command))
        done = subprocess.run(words, cwd=self.work, capture_output=True, text=True, timeout=600)
        expect(done.returncode == 0 or not check, f"{' '.join(words)}: {(done.stderr or done.stdout).strip()}")
        return done.stdout

    def tool(self, line: str, *arguments: object, check: bool = True) -> str:
        """Runs `holdfast` on this cluster. Only `line` is split at spaces."""
        return self.run(self.binaries / "holdfast", *line.split(), *arguments, "--config", self.config, check=check)

    def spawn(self, name: str, *program: object, **options: Any) -> None:
        expect(not is_listening(self.cluster_ports[name]), f"port {self.cluster_ports[name]} is in use")
        program = program or (self.binaries / "holdfastd",)
        self.children[name] = spawn_node(program, self.config, name, self.data / name, self.logs / f"{name}.log", **options)

    def start(self: Self, *program: object) -> Self:
        """Starts all nodes, by default with the holdfastd under test, and waits until every group has a leader."""
        for name in self.cluster_ports:
            self.spawn(name, *program)
        self.wait_until_ready()
        return self

    def restart(self, name: str) -> None:
        """Starts a killed node, and waits until it listens."""
        if name in self.children:
            self.children[name].wait(WAIT_SECONDS)
        self.spawn(name)
        self.wait(lambda: is_listening(self.cluster_ports[name]), f"{name} does not listen", pause=0.05)

    def wait_until_ready(self) -> None:
        command = [str(self.binaries / "holdfast"), "ready", "--config", str(self.config)]
        self.wait(lambda: subprocess.run(command, capture_output=True).returncode == 0, "the cluster is not ready")

    def wait(self, condition: Callable[[], object], problem: str, pause: float = 0.2) -> None:
        deadline = time.monotonic() + self.start_seconds
        while not condition():
            self.expect_running(*self.children)
            expect(time.monotonic() < deadline, f"{problem} after {self.start_seconds} s")
            time.sleep(pause)

    def expect_running(self, *names: str) -> None:
        for name in names:
            if (code := self.children[name].poll()) is not None:
                raise Failed(f"{name} has ended with {code}: {(self.logs / f'{name}.log').read_text(errors='replace')[-800:]}")

    def send_signal(self, name: str, number: int) -> None:
        self.expect_running(name)
        self.children[name].send_signal(number)

    def crash(self, name: str) -> None:
        self.send_signal(name, signal.SIGKILL)
        self.children.pop(name).wait()

    @contextlib.contextmanager
    def frozen(self, *names: str) -> Iterator[None]:
        with contextlib.ExitStack() as stack:
            for name in names:
                self.send_signal(name, signal.SIGSTOP)
                stack.callback(self.send_signal, name, signal.SIGCONT)
                # Its threads run on until one of them has taken the signal.
                os.waitid(os.P_PID, self.children[name].pid, os.WSTOPPED | os.WEXITED | os.WNOWAIT)
            yield

    def stop(self) -> None:
        """Shuts all nodes down gracefully, also frozen ones. Fails if a node has to be killed."""
        with self:
            for child in self.children.values():
                child.send_signal(signal.SIGCONT)
                child.terminate()
            for child in self.children.values():
                child.wait(WAIT_SECONDS)

    def wipe(self) -> None:
        self.stop()
        shutil.rmtree(self.data)
        self.data.mkdir()

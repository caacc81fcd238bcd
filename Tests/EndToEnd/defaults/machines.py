"""Clusters at 10.9.0.1 and the following addresses, which all belong to the suite's own network."""
import os
import pathlib
import socket
import ssl
import subprocess
import uuid

from harness import expect, spawn_node, wait_until
from resp import encode

BIN = pathlib.Path(os.environ["HOLDFAST_BIN"])
HOSTS = [f"10.9.0.{number}" for number in range(1, 5)]
# A client with this address is on another machine, as far as a node can see.
ELSEWHERE = "10.9.1.2"
TLS = "transport: {peers: tls}"


def ask(*words: object, source: str = ELSEWHERE, tls: bool = True) -> str:
    """Returns the first line of the reply at a standalone port."""
    context = ssl.create_default_context()
    context.check_hostname, context.verify_mode = False, ssl.CERT_NONE
    plain = socket.create_connection((HOSTS[0], 7201), 30, (source, 0))
    with context.wrap_socket(plain) if tls else plain as link:
        link.sendall(encode(*words))
        return link.makefile("rb").readline().decode().strip()


class Cluster:
    def __init__(self, folder: pathlib.Path, *settings: str, count: int = 1, hosts: list[str] = HOSTS) -> None:
        self.folder, self.config = folder, folder / "holdfast.yaml"
        self.processes: dict[str, subprocess.Popen[bytes]] = {}
        folder.mkdir()
        self.names = [f"n{number}" for number in range(1, count + 1)]
        lines = [f"cluster-id: {uuid.uuid4()}", "groups: 2", "reactors: 1", "disk: {low: 16MiB, ballast: 1MiB}", *settings]
        if not any(line.startswith("at-rest") for line in settings):
            lines.append("at-rest: {keys-file: keys}")
        lines.append("nodes:")
        for number, name in enumerate(self.names, 1):
            ports = "cluster-port: 7101, standalone-port: 7201, peer-port: 7301, http-port: 7401"
            lines.append(f"  - {{name: {name}, id: {number}, host: {hosts[number - 1]}, {ports}, data: {folder / name}}}")
        self.config.write_text("\n".join(lines) + "\n")
        self.tool("keys new keys")

    def __enter__(self) -> "Cluster":
        return self

    def __exit__(self, *_: object) -> None:
        self.kill()

    def edit(self, old: str, new: str) -> None:
        self.config.write_text(self.config.read_text().replace(old, new))

    def run(self, line: str, code: int | None = 0, programs: pathlib.Path = BIN) -> str:
        """Runs a line of the shell, and returns what it has printed."""
        variables = {"HOLDFAST_CONFIG": str(self.config), "PATH": f"{programs}:{os.environ['PATH']}"}
        done = subprocess.run(["bash", "-o", "pipefail", "-c", line], cwd=self.folder, env=os.environ | variables, timeout=120,
                              stdout=subprocess.PIPE, stderr=subprocess.STDOUT, stdin=subprocess.DEVNULL, text=True, check=False)
        expect(code is None or done.returncode == code, f"'{line}' exits with {done.returncode}, not {code}: {done.stdout}")
        return done.stdout

    def tool(self, line: str, code: int | None = 0, programs: pathlib.Path = BIN) -> str:
        return self.run(f"holdfast {line}", code, programs)

    def refuses(self, line: str, code: int, words: str) -> None:
        output = self.run(line, code)
        expect(words in output, f"'{line}' does not say '{words}': {output}")

    def spawn(self, name: str, *flags: str, programs: pathlib.Path = BIN, wrapper: tuple[str, ...] = (),
              config: pathlib.Path | None = None) -> None:
        program = [*wrapper, programs / "holdfastd", *flags]
        self.processes[name] = spawn_node(program, config or self.config, name, self.folder / name, self.log(name))

    def log(self, name: str) -> pathlib.Path:
        return self.folder / f"{name}.log"

    def start(self, *flags: str, programs: pathlib.Path = BIN, wrapper: tuple[str, ...] = ()) -> None:
        for name in self.names:
            self.spawn(name, *flags, programs=programs, wrapper=wrapper)
        wait_until(lambda: not self.tool("ready", None, programs), f"the cluster in {self.folder} does not start")

    def kill(self, *names: str) -> None:
        processes = [self.processes.pop(name) for name in names or list(self.processes)]
        for process in processes:
            process.kill()
        for process in processes:
            process.wait()

"""Three nodes that accept only TLS and users, and proxies before them."""
import contextlib
import json
import pathlib
import re
import urllib.error
import urllib.request
from collections.abc import Iterator

from harness import Nodes, running, sample_configuration
from resp import TypedConnection

SHIFT = 14_000
PORT, HTTP_PORT, OTHER_PORT, REDIS_PORT, REDIS_TLS_PORT = range(20379, 20384)


class Deployment(Nodes):
    def __init__(self, work: pathlib.Path) -> None:
        text = sample_configuration(SHIFT).replace("  peers: tls", "  peers: tls\n  clients: tls")
        super().__init__(work, text + "database-0: together\n")
        self.password = ""

    def set_up(self) -> None:
        self.start()
        self.password = json.loads(self.tool("users add web --role app --json"))["password"]
        (self.work / "password").write_text(self.password + "\n")
        (self.work / "ca.pem").write_text(self.tool("certs ca"))

    def command(self, options: str) -> list[str]:
        """Returns the command of a proxy; without --node, it has the first node and the certificate authority."""
        seed = "" if "--node" in options else f"--node 127.0.0.1:{self.cluster_ports['n1']} --ca ca.pem"
        return [str(self.binaries / "holdfast"), "proxy", *seed.split(), *options.split()]

    @contextlib.contextmanager
    def proxy(self, options: str = "") -> Iterator[int]:
        with running(self.work, PORT, *self.command(f"--listen {PORT} --http {HTTP_PORT} {options}")) as pid:
            yield pid

    @contextlib.contextmanager
    def client(self) -> Iterator[TypedConnection]:
        with contextlib.closing(TypedConnection(PORT)) as connection:
            connection.ask("AUTH", "web", self.password)
            yield connection


def mebibytes(pid: int, field: str) -> int:
    return int(re.findall(rf"{field}:\s+(\d+)", pathlib.Path(f"/proc/{pid}/status").read_text())[0]) // 1024


def get(path: str) -> tuple[int, str]:
    try:
        with urllib.request.urlopen(f"http://127.0.0.1:{HTTP_PORT}{path}", timeout=10) as response:
            return response.status, response.read().decode()
    except urllib.error.HTTPError as error:
        return error.code, error.read().decode()


def metrics() -> dict[str, int]:
    rows = (line.split() for line in get("/metrics")[1].splitlines() if not line.startswith("#"))
    return {name.removeprefix("holdfast_proxy_"): int(value) for name, value in rows}

"""Applications that log in through the standalone ports, with TLS and a user, and check their sessions later."""
import http.client
import itertools
import json
import socket
import ssl
import sys
import threading
from collections.abc import Callable, Iterator
from contextlib import closing, contextmanager
from dataclasses import dataclass, field

from common import ROOT, expect, log, wait_for

sys.path.append(str(ROOT / "scripts"))
import resp  # noqa: E402

USER = "web"
BATCH = 200


class Connection(resp.Connection):
    def __init__(self, address: str, port: int, name: str, authority: str) -> None:
        context = ssl.create_default_context(cadata=authority)
        self.socket = context.wrap_socket(socket.create_connection((address, port), 30), server_hostname=name)
        self.file = self.socket.makefile("rb")


def entry(reply: list[str], key: str) -> str:
    return dict(zip(reply[::2], reply[1::2], strict=True))[key]


@dataclass
class Application:
    authority: str
    password: str
    # The name that the certificates must contain, if it is not the address.
    server_name: str | None
    port: int
    # The ids of all logins that a node has acknowledged.
    sessions: list[str] = field(default_factory=list)
    subjects: Iterator[int] = field(default_factory=itertools.count)

    def connect(self, address: str) -> Connection:
        connection = Connection(address, self.port, self.server_name or address, self.authority)
        connection.ask("AUTH", USER, self.password)
        return connection

    def log_in_on(self, connection: Connection) -> None:
        self.sessions.append(entry(connection.ask("SESSION", "CREATE", f"user{next(self.subjects)}"), "id"))

    def log_in(self, address: str) -> None:
        with closing(self.connect(address)) as connection:
            self.log_in_on(connection)

    def expect_sessions(self, address: str) -> None:
        """Fails unless the node finds every acknowledged session valid."""
        expect(self.sessions, "no login was acknowledged")
        lost = 0
        with closing(self.connect(address)) as connection:
            for start in range(0, len(self.sessions), BATCH):
                commands = [("SESSION", "VALIDATE", id, "NOTOUCH") for id in self.sessions[start:start + BATCH]]
                lost += sum(entry(reply, "status") != "valid" for reply in connection.ask_all(commands))
        expect(lost == 0, f"{lost} of {len(self.sessions)} acknowledged sessions are not valid at {address}")

    def wait_for_logins(self) -> None:
        """Returns when the load has made progress."""
        goal = len(self.sessions) + 200
        wait_for("further logins", lambda: len(self.sessions) >= goal)

    @contextmanager
    def load(self, addresses: list[str]) -> Iterator[None]:
        """Logs in without pause at each address, and connects again after each failure."""
        done = threading.Event()

        def work(address: str) -> None:
            while not done.is_set():
                try:
                    with closing(self.connect(address)) as connection:
                        while not done.is_set():
                            self.log_in_on(connection)
                except OSError as error:
                    log.write(f"load at {address}: {error!r}")
                    done.wait(0.2)

        threads = [threading.Thread(target=work, args=(address,), daemon=True) for address in addresses]
        for thread in threads:
            thread.start()
        try:
            self.wait_for_logins()
            yield
            self.wait_for_logins()
        finally:
            done.set()
            for thread in threads:
                thread.join()


def add_application(run: Callable[..., str], server_name: str | None = None, port: int = 7201) -> Application:
    """Adds a user to the cluster. 'run' runs a command on one of its nodes."""
    user = json.loads(run("holdfast", "users", "add", USER, "--role", "app", "--json"))
    return Application(run("holdfast", "certs", "ca"), user["password"], server_name, port)


def http_status(address: str, port: int, path: str, scheme: str = "HTTPS") -> int:
    """Asks as a kubelet does, without checking the certificate. Returns 0 if there is no answer."""
    context = ssl.SSLContext(ssl.PROTOCOL_TLS_CLIENT)
    context.check_hostname, context.verify_mode = False, ssl.CERT_NONE
    context.set_alpn_protocols(["h2", "http/1.1"])
    connection = http.client.HTTPConnection(address, port, timeout=5)
    if scheme == "HTTPS":
        connection = http.client.HTTPSConnection(address, port, timeout=5, context=context)
    try:
        connection.request("GET", path)
        return connection.getresponse().status
    except (OSError, http.client.HTTPException):
        return 0
    finally:
        connection.close()

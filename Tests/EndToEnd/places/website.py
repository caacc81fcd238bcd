"""The deployment of scripts/prove tokens with places, and without encryption of its disks."""
import contextlib
import http.server
import json
import os
import pathlib
import re
import threading
from collections.abc import Iterator
from typing import Any

from deployment import CONFIGURATION, Deployment
from harness import expect
from resp import Connection


def expect_equal(found: object, wanted: object, what: str) -> None:
    expect(found == wanted, f"{what}: expected {wanted}, found {found}")


class Site(Deployment):
    def __init__(self, work: pathlib.Path) -> None:
        text = CONFIGURATION.replace("at-rest:", "at-rest:\n  encryption: off")
        super().__init__(work, uses_caddy=False, text=text.replace("gateway:", "gateway:\n  place-header: X-Place"))

    def set_up(self) -> None:
        super().set_up()
        self.passwords["operator"] = json.loads(self.tool("users add operator --role operator --json"))["password"]
        os.environ.update(HOLDFAST_USER="operator", HOLDFAST_PASSWORD=self.passwords["operator"])
        self.tool("policy set default --places")

    def ask(self, *words: object, node: str = "n1") -> Any:
        port = (7100 if words[0] == "HOLDFAST" else 7200) + int(node[1])
        with contextlib.closing(Connection(port)) as client:
            client.ask("AUTH", "operator", self.passwords["operator"])
            return client.ask(*words)

    def indexes(self, name: str, node: str = "n1") -> list[int]:
        """Returns an index of each group's log: 'last' or 'applied'."""
        return [int(index) for index in re.findall(rf",{name}=(\d+)", self.ask("INFO", "everything", node=node))]

    def signals(self, subject: str) -> list[tuple[str, str]]:
        """Returns the kind and label of a subject's events about places, oldest first."""
        events = self.api("sessions/history", subject=subject, count=1000)["events"]
        return [(each["kind"], each.get("reason") or "") for each in events[::-1] if each["kind"] in ("moved", "two-places")]


class Handler(http.server.BaseHTTPRequestHandler):
    def reply(self, status: int, text: str = "") -> None:
        self.send_response(status)
        self.end_headers()
        self.wfile.write(text.encode())

    def log_request(self, *_: Any) -> None:  # type: ignore[override]
        pass


@contextlib.contextmanager
def serving(handler: type[Handler]) -> Iterator[None]:
    """Runs an application at the port of the examples."""
    with http.server.ThreadingHTTPServer(("127.0.0.1", 8080), handler) as server:
        threading.Thread(target=server.serve_forever, daemon=True).start()
        try:
            yield
        finally:
            server.shutdown()

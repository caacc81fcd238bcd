"""A phone of scripts/prove phones: its keychain, its key, its lossy network and its processes."""
import base64
import collections
import contextlib
import http.client
import json
import pathlib
import random
import subprocess
import threading
import time
from collections.abc import Callable
from http.server import BaseHTTPRequestHandler, ThreadingHTTPServer

from cryptography.hazmat.primitives import hashes, serialization
from cryptography.hazmat.primitives.asymmetric import ec, utils

# Seconds without progress after which the trial fails.
TIMEOUT = 90


class Network(ThreadingHTTPServer):
    """The reverse proxy before the nodes and the backend. Counts and loses replies."""

    def __init__(self, port: int, nodes: list[int]) -> None:
        super().__init__(("127.0.0.1", port), Proxy)
        self.backend, self.nodes = 0, nodes
        self.is_lossy = self.is_cut = False
        # By path: runs once before a request is passed on.
        self.delays: dict[str, Callable[[], object]] = {}
        # The same before a reply.
        self.late_replies: dict[str, Callable[[], object]] = {}
        self.address = "192.0.2.1"
        # By path: the status of a web page that replaces one reply.
        self.pages: dict[str, int] = {}
        self.lock = threading.Lock()
        # For the refreshes with a proof, those without, and the backend's routes.
        self.counts: dict[str, collections.Counter[str]] = collections.defaultdict(collections.Counter)

    def loses(self, kind: str, result: str) -> bool:
        with self.lock:
            counts = self.counts[kind]
            counts.update(["replies", result])
            is_lost = self.is_cut or self.is_lossy and counts["replies"] % 10 == 0
            counts["lost"] += is_lost
            return is_lost


class Proxy(BaseHTTPRequestHandler):
    server: Network

    def do_POST(self) -> None:
        is_gateway = self.path.startswith(("/auth/", "/v1/"))
        port = random.choice(self.server.nodes) if is_gateway else self.server.backend
        node = http.client.HTTPConnection("127.0.0.1", port, timeout=TIMEOUT)
        # If the node is down, the phone gets no reply.
        with contextlib.suppress(OSError, http.client.HTTPException), contextlib.closing(node):
            form = self.rfile.read(int(self.headers.get("Content-Length", 0)))
            self.server.delays.pop(self.path, lambda: None)()
            if status := self.server.pages.pop(self.path, None):
                self.wfile.write(b"HTTP/1.0 %d Page\r\nLocation: /moved\r\nContent-Length: 3\r\n\r\n<p>" % status)
                return
            headers = {**dict(self.headers.items()), "X-Forwarded-For": self.server.address}
            node.request(self.command, self.path, form, headers)
            reply = node.getresponse()
            body = reply.read()
            self.server.late_replies.pop(self.path, lambda: None)()
            kind = "backend" if not is_gateway else "dpop" if "DPoP" in self.headers else "plain"
            if self.server.loses(kind, json.loads(body)["error"] if b'"error"' in body else str(reply.status)):
                return
            self.send_response_only(reply.status)
            for name in ("Content-Type", "DPoP-Nonce", "WWW-Authenticate"):
                if name in reply.headers:
                    self.send_header(name, reply.headers[name])
            self.send_header("Content-Length", str(len(body)))
            self.end_headers()
            self.wfile.write(body)

    do_GET = do_POST


class Device:
    def __init__(self, name: str) -> None:
        self.name, self.value = name, "-"
        self.key = ec.generate_private_key(ec.SECP256R1())
        self.tokens: set[str] = set()
        self.changed_at = time.monotonic()
        self.lock = threading.Lock()

    @property
    def pair(self) -> dict[str, str]:
        return dict(json.loads(base64.b64decode(self.value)).get("pair", {}))

    def answer(self, verb: str, text: str) -> str:
        if verb == "read":
            return self.value
        if verb == "sign":
            numbers = utils.decode_dss_signature(self.key.sign(base64.b64decode(text), ec.ECDSA(hashes.SHA256())))
            return base64.b64encode(b"".join(number.to_bytes(32, "big") for number in numbers)).decode()
        old, new = text.split()
        with self.lock:
            if old != self.value:
                return "no"
            self.value, self.changed_at = new, time.monotonic()
            if pair := self.pair:
                self.tokens.add(pair["token"])
            return "yes"


class App(subprocess.Popen[str]):
    """A process of main.swift."""

    def __init__(self, program: pathlib.Path, url: str, device: Device) -> None:
        key = device.key.public_key().public_bytes(serialization.Encoding.X962, serialization.PublicFormat.UncompressedPoint)
        command = [str(program), url] + [base64.b64encode(key).decode()] * (device.name == "dpop")
        super().__init__(command, stdin=subprocess.PIPE, stdout=subprocess.PIPE, text=True)
        self.device = device
        self.serve()

    def serve(self) -> str:
        for line in self.stdout or ():
            verb, _, text = line.strip().partition(" ")
            if verb == "done":
                return text
            print(self.device.answer(verb, text), file=self.stdin, flush=True)
        raise AssertionError(f"a process of the phone has ended with {self.wait(TIMEOUT)}")

    def attempt(self, action: str) -> str:
        assert self.poll() is None, f"a process of the phone has ended with {self.returncode}"
        print(action, file=self.stdin, flush=True)
        return self.serve()

    def do(self, action: str, *wanted: str) -> None:
        """Repeats an action while it fails temporarily. The result must be one of `wanted`, by default "ok"."""
        deadline = time.monotonic() + TIMEOUT
        while (result := self.attempt(action)) == "later" and time.monotonic() < deadline:
            time.sleep(0.01)
        assert result in (wanted or ["ok"]), f"{self.device.name}, {action}: expected {wanted or 'ok'}, found {result!r}"

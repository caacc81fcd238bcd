"""Three nodes, a proxy and an application, at the ports of the examples."""
import contextlib
import hashlib
import http.server
import json
import os
import pathlib
import uuid
from collections.abc import Iterator
from typing import Any

import requests  # type: ignore[import]
from harness import NODES, ROOT, Nodes, configuration, expect, running, wait_until

URL = "https://localhost:8000"
APP_ORIGIN = "https://spa.example.test:8000"
COOKIE = "__Host-session"
ATTRIBUTES = "Path=/; Secure; HttpOnly; SameSite=Lax"
CACHE_SECONDS = 6
CONFIGURATION = configuration(f"""groups: 3
transport: {{peers: tls, clients: both}}
gateway:
  trusted-proxies: [127.0.0.1]
  public-url: {URL}
  oauth: standard
  bound-cookies: on
  rotate: on
  introspection-cache: {CACHE_SECONDS}s""")


def example(name: str, changes: dict[str, str]) -> str:
    text = (ROOT / "docs/examples/gateway" / name).read_text()
    for old, new in changes.items():
        expect(old in text, f"{name} lacks {old}")
        text = text.replace(old, new)
    return text


def page(token: str, url: str = URL) -> requests.Response:
    headers = {"Authorization": f"Bearer {token}", "X-Session-Subject": "forged", "Subject": "forged"}
    return requests.get(url, headers=headers, allow_redirects=False, timeout=30)


def expect_status(reply: requests.Response, status: int, what: str) -> None:
    expect(reply.status_code == status, f"{what}: expected {status}, found {reply.status_code} {reply.text:.300}")


class Deployment(Nodes):
    def __init__(self, work: pathlib.Path, uses_caddy: bool, text: str = CONFIGURATION) -> None:
        super().__init__(work, text)
        self.uses_caddy = uses_caddy
        self.passwords: dict[str, str] = {}
        os.environ.update(HOLDFAST_CONFIG=str(self.config), REQUESTS_CA_BUNDLE=f"{work}/site.pem", HOME=str(work), no_proxy="*")

    def write(self, name: str, text: str) -> str:
        (self.work / name).write_text(text)
        return str(self.work / name)

    def set_up(self) -> None:
        self.run("openssl", "req", "-x509", "-newkey", "rsa:2048", "-nodes", "-keyout", "site.key", "-out", "site.pem",
                 "-subj", "/CN=localhost", "-addext", "subjectAltName=DNS:localhost,DNS:*.example.test")
        self.start()
        self.write("ca.pem", self.tool("certs ca"))
        self.tool("policy set mobile --preset mobile")
        self.tool("policy set browser --idle 1200 --grace 5")
        self.tool("policy set brief --idle 6")
        for user, role in (("backend", "app"), ("gateway", "check")):
            self.passwords[user] = json.loads(self.tool(f"users add {user} --role {role} --json"))["password"]

    def wait_for_nodes(self) -> None:
        def are_ready() -> bool:
            try:
                return all(requests.get(f"http://127.0.0.1:740{node[1]}/auth/ready", timeout=30).ok for node in NODES)
            except requests.ConnectionError:
                return False
        wait_until(are_ready, "a node is not ready")

    @contextlib.contextmanager
    def failure(self, verb: str, *nodes: str) -> Iterator[None]:
        """Kills ("crash") or freezes ("stop") nodes for the time of the block."""
        if verb == "stop":
            with self.frozen(*nodes):
                yield
        else:
            for node in nodes:
                self.crash(node)
            yield
            for node in nodes:
                self.restart(node)
        self.wait_for_nodes()

    def api(self, path: str, **members: object) -> Any:
        headers = {"Idempotency-Key": str(uuid.uuid4())}
        for node in NODES:
            reply = requests.post(f"http://127.0.0.1:740{node[1]}/v1/{path}", json=members, headers=headers,
                                  auth=("backend", self.passwords["backend"]), timeout=30)
            if reply.status_code != 503:
                break
        expect_status(reply, 200, path)
        return reply.json()

    def log_in_app(self, subject: str, proof: str | None = None) -> dict[str, Any]:
        session = self.api("sessions", subject=subject, policy="mobile", refresh=True, key=proof)
        return {"access_token": session["id"], "refresh_token": session["refresh_token"], "token_type": "Bearer"}

    def nginx(self, text: str) -> contextlib.AbstractContextManager[int]:
        folders = "".join(f"{kind}_temp_path {kind};" for kind in ("client_body", "proxy", "fastcgi", "uwsgi", "scgi"))
        path = self.write("nginx.conf", "load_module /usr/lib/nginx/modules/ngx_http_js_module.so; user root; daemon off;"
                          f"pid nginx.pid; error_log stderr; events {{}} http {{ access_log access.log; {folders}\n{text}}}")
        return running(self.work, 8000, "/usr/sbin/nginx", "-e", "stderr", "-p", self.work, "-c", path)

    def proxy(self) -> contextlib.AbstractContextManager[int]:
        """Runs the example with a certificate, 'acr' and a single-page app."""
        cors = {"# https://spa.example.com": APP_ORIGIN}
        if not self.uses_caddy:
            tls = ":8000 ssl; ssl_certificate site.pem; ssl_certificate_key site.key;"
            return self.nginx(example("nginx.conf", {":8000;": tls, "?aal=2;": "?aal=2&acr=2;", **cors}))
        text = example("Caddyfile", {"http://127.0.0.1:8000 {": "https://:8000 {\ntls site.pem site.key",
                                     "&aal=": "&acr={vars.aal}&aal=", **cors})
        self.write("Caddyfile", "{\nadmin off\nauto_https off\n}\n" + text)
        return running(self.work, 8000, "caddy", "run")


class Application(http.server.BaseHTTPRequestHandler):
    """Logs a browser in at /login/SUBJECT. Every page shows the subject that the proxy has sent."""

    site: Deployment

    def change_account(self) -> None:
        """Steps up at /account/code, and logs out at /account/logout."""
        own = self.headers["Cookie"].partition(f"{COOKIE}=")[2]
        if self.path == "/account/code":
            self.send_header("Set-Cookie", f"{COOKIE}={self.site.api('sessions/rotate', id=own, aal=2)['id']}; {ATTRIBUTES}")
        else:
            self.site.api("sessions/revoke", token=own)
            self.send_header("Set-Cookie", f"{COOKIE}=; Max-Age=0; {ATTRIBUTES}")

    def do_GET(self) -> None:
        if self.path == "/socket":
            self.wfile.write(b"HTTP/1.1 101 Switching Protocols\r\nConnection: Upgrade\r\nUpgrade: websocket\r\n\r\n")
            return
        self.send_response(200)
        if self.path.startswith(("/theme", "/account/")):
            self.send_header("Set-Cookie", "theme=dark")
        if self.path.startswith("/account/"):
            self.change_account()
        if self.path.startswith("/login?next="):
            self.send_header("Refresh", "0; url=" + self.path.partition("=")[2])
        if self.path.startswith("/login/"):
            session = self.site.api("sessions", subject=self.path.removeprefix("/login/"), policy="browser", challenge=True)
            self.send_header("Set-Cookie", f"{COOKIE}={session['id']}; {ATTRIBUTES}")
            self.send_header("Secure-Session-Registration", f'(ES256);path="/auth/bind";challenge="{session["challenge"]}"')
        self.send_header("Content-Type", "text/plain")
        self.end_headers()
        subjects: list[str] = self.headers.get_all("Subject" if self.path == "/introspected" else "X-Session-Subject", [])
        self.wfile.write(("login" if self.path == "/login" else ",".join(subjects)).encode("latin-1"))

    def do_POST(self) -> None:
        """Replies with the digest of the body."""
        # Apache passes this header on, and waits for the reply.
        if "Expect" in self.headers:
            self.wfile.write(b"HTTP/1.1 100 Continue\r\n\r\n")
        digest = hashlib.sha256(self.rfile.read(int(self.headers.get("Content-Length", 0))))
        while "Transfer-Encoding" in self.headers:
            size = int(self.rfile.readline() or b"0", 16)
            digest.update(self.rfile.read(size + 2)[:size])
            if not size:
                break
        # A proxy closes the connection at a page's limit.
        with contextlib.suppress(ConnectionError):
            self.send_response(200)
            self.end_headers()
            self.wfile.write(digest.hexdigest().encode())

    def log_message(self, *_: Any) -> None:  # type: ignore[override]
        pass

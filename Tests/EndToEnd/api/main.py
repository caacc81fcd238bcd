"""The parts of scripts/prove api, which has the help."""
import base64
import contextlib
import http.client
import importlib
import json
import pathlib
import re
import subprocess
import sys
import time
from collections.abc import Callable
from typing import Any

from harness import ROOT, Failed, expect, say
from resp import Connection

sys.path.insert(1, str(ROOT / "scripts/bench.d"))
servers = importlib.import_module("servers")

URL = "http://127.0.0.1:7401"
# Characters that OAuth clients encode in basic authentication.
USER, PASSWORD = "app", "a password+with/signs%"
LOGIN = "Basic " + base64.b64encode(f"{USER}:{PASSWORD}".encode()).decode()
REFRESHES, REFRESHES_PER_CRASH = 365 * 96, 3_001
OUTAGE_SECONDS = 30


class Api:
    """Calls one node, and the next one if a retry is safe."""

    def __init__(self) -> None:
        self.node = 0
        self.connection = self.connect()

    def connect(self) -> http.client.HTTPConnection:
        self.node = self.node % 3 + 1
        return http.client.HTTPConnection("127.0.0.1", 7400 + self.node, timeout=15)

    def call(self, path: str, **members: object) -> dict[str, Any]:
        headers = {"Content-Type": "application/json", "Authorization": LOGIN}
        end = time.monotonic() + OUTAGE_SECONDS
        while time.monotonic() < end:
            with contextlib.suppress(OSError, http.client.HTTPException):
                self.connection.request("POST", f"/v1/{path}", json.dumps(members).encode(), headers)
                reply: dict[str, Any] = json.load(self.connection.getresponse())
                if reply.get("retry") != "safe":
                    return reply
            self.connection.close()
            self.connection = self.connect()
            time.sleep(0.05)
        raise Failed(f"no node has answered {path} for {OUTAGE_SECONDS} s")


def stored_bytes() -> int:
    with contextlib.closing(Connection(7201)) as connection:
        connection.ask("AUTH", USER, PASSWORD)
        return int(re.findall(r"used_memory_dataset:(\d+)", connection.ask("INFO", "memory"))[0])


def year(cluster: Any, _: pathlib.Path) -> str:
    """Must run first: it measures the size of the only record."""
    api = Api()
    first = session = api.call("sessions", subject="alice", policy="mobile", refresh=True)
    cluster.wait_until_leaders_stay()
    size = stored_bytes()
    crashed, crashes = "", 0
    for number in range(1, REFRESHES + 1):
        if number % 10 == 0:
            api.call("sessions/refresh", refresh_token=session["refresh_token"])
        if number % REFRESHES_PER_CRASH == 0:
            if crashed:
                cluster.restart(crashed)
                cluster.wait_until_leaders_stay()
            # A reply is dropped before each crash too. Every other phone stays offline beyond the grace period.
            api.call("sessions/refresh", refresh_token=session["refresh_token"])
            crashed, crashes = cluster.tool("leader", "alice").split()[0], crashes + 1
            cluster.crash(crashed)
            say(f"  {number} refreshes; crashed {crashed}")
            time.sleep(31 if crashes % 4 == 0 else 0)
        session = api.call("sessions/refresh", refresh_token=session["refresh_token"])
        expect(session.get("handle") == first["handle"], f"refresh {number} has failed: {session}")
        status = api.call("sessions/validate", id=session["id"])
        expect(status["status"] == "valid", f"the id of refresh {number} is refused: {status}")
    cluster.restart(crashed)
    cluster.wait_until_leaders_stay()
    expect(0 < size == stored_bytes(), f"the record had {size} bytes, and has {stored_bytes()}")
    theft = api.call("sessions/refresh", refresh_token=first["refresh_token"])
    expect(theft.get("session") == {"status": "reused"}, f"the first token is not recognized: {theft}")
    expect(api.call("sessions/validate", id=session["id"])["session"]["status"] == "revoked", "the theft ended nothing")
    return f"{REFRESHES} refreshes, {crashes} crashes; {size} bytes before and after; the first token ended the session"


def schemathesis(_: Any, work: pathlib.Path) -> str:
    # Its own list of refusals lacks 413, which an invalid body above the size limit gets.
    refusals = [400, 401, 403, 404, 405, 406, 409, 413, 415, 422, 428, 429, "5xx"]
    (work / "schemathesis.toml").write_text(f"[checks.negative_data_rejection]\nexpected-statuses = {refusals}\n")
    command = ["schemathesis", "run", f"{URL}/v1/openapi.json", "--checks", "all", "--auth", f"{USER}:{PASSWORD}"]
    done = subprocess.run(command, cwd=work, capture_output=True, text=True, timeout=1800, check=False)
    expect(done.returncode == 0, done.stdout + done.stderr)
    return " ".join(done.stdout[done.stdout.rindex("Test cases:") :].split()[:6])


def client(_: Any, work: pathlib.Path) -> str:
    options = ["--url", f"{URL}/v1/openapi.json", "--meta", "none", "--fail-on-warning"]
    subprocess.run(["openapi-python-client", "generate", *options, "--output-path", work / "generated"], check=True)
    sys.path.insert(1, str(work))
    models = importlib.import_module("generated.models")
    connection = importlib.import_module("generated").Client(base_url=URL, headers={"Authorization": LOGIN})

    def call(name: str, **members: object) -> Any:
        body = getattr(models, name.title().replace("_", "") + "Request")(**members)
        return importlib.import_module(f"generated.api.sessions.{name}").sync(client=connection, body=body)

    session = call("create_session", subject="bob", refresh=True, aal=1, amr="pwd")
    session = call("refresh_session", refresh_token=session.refresh_token)
    expect(call("validate_session", id=session.id).subject == "bob", "the login is not valid")
    expect([each.amr for each in call("list_sessions", subject="bob").sessions] == ["pwd"], "the list is wrong")
    expect(call("revoke_session", token=session.id).ended == 1, "the logout has failed")
    expect(call("validate_session", id=session.id).session.status == "revoked", "the id is still valid")
    return "logged in, refreshed, listed and logged out"


def oauth(_: Any, __: pathlib.Path) -> str:
    library = importlib.import_module("authlib.integrations.requests_client")
    for method in ("client_secret_basic", "client_secret_post"):
        session = Api().call("sessions", subject="carol", refresh=True, fields={"scope": "read write"})
        server = library.OAuth2Session(USER, PASSWORD, revocation_endpoint_auth_method=method)

        def introspect(token: str, server: Any = server) -> dict[str, Any]:
            return dict(server.introspect_token(f"{URL}/v1/oauth/introspect", token=token).json())

        claims = introspect(session["id"])
        expect((claims.get("active"), claims.get("sub"), claims.get("scope")) == (True, "carol", "read write"), str(claims))
        expect(introspect(session["refresh_token"]) == {"active": False}, "a refresh token is active")
        reply = server.revoke_token(f"{URL}/v1/oauth/revoke", session["refresh_token"], "refresh_token")
        expect(reply.status_code == 200, reply.text)
        expect(introspect(session["id"]) == {"active": False}, "the id is active after the revocation")
    return "introspected and revoked, with the password in the header and in the form"


PARTS: list[Callable[[Any, pathlib.Path], str]] = [year, schemathesis, client, oauth]


def main(binaries: str, folder: str, *names: str) -> int:
    if unknown := set(names) - {part.__name__ for part in PARTS}:
        say(f"error: no such part: {', '.join(unknown)}; see scripts/prove api --help")
        return 64
    work = pathlib.Path(folder)
    configuration = (ROOT / "cluster-configs/three-node.yaml").read_text()
    (work / "password").write_text(PASSWORD)
    failed = 0
    with servers.running(servers.Cluster(pathlib.Path(binaries), work, "cluster", configuration)) as cluster:
        cluster.start().tool("policy", "set", "mobile", "--preset", "mobile")
        cluster.tool("users", "add", USER, "--role", "app", "--new-password-file", work / "password")
        for part in PARTS:
            if names and part.__name__ not in names:
                continue
            say(f"{part.__name__} ...")
            try:
                print(f"{part.__name__}: passed: {part(cluster, work)}", flush=True)
            except (Failed, OSError, subprocess.SubprocessError) as error:
                print(f"{part.__name__}: FAILED: {error}", flush=True)
                failed = 1
    return failed


if __name__ == "__main__":
    sys.exit(main(*sys.argv[1:]))

"""Runs the programs of scripts/prove clients. Its argument is their directory."""
import json
import os
import pathlib
import subprocess
import sys
import tempfile
import urllib.error
import urllib.request

from harness import Nodes, expect, running, sample_configuration, wait_until


def try_app(program: pathlib.Path, log: pathlib.Path) -> None:
    """App prints the HTTP status of a session before and after its logout, and then runs as a service."""
    with log.open("wb") as output, subprocess.Popen(["stdbuf", "-oL", program], stdout=output) as app:
        try:
            wait_until(lambda: app.poll() is not None or log.read_text().endswith("401\n"), "App has not logged out")
        finally:
            app.kill()
    expect(log.read_text().endswith("200\n401\n"), f"App has printed:\n{log.read_text()}")


def request(path: str, headers: dict[str, str], body: object = None) -> tuple[int, str, bytes]:
    """Returns the status, the cookie and the body of an example's reply."""
    data = None if body is None else json.dumps(body).encode()
    try:
        with urllib.request.urlopen(urllib.request.Request(f"http://127.0.0.1:8080/{path}", data, headers), timeout=30) as reply:
            return reply.status, reply.headers.get("Set-Cookie", "").split(";")[0], reply.read()
    except urllib.error.HTTPError as error:
        return error.code, "", b""


def try_example(program: pathlib.Path, folder: pathlib.Path) -> None:
    with running(folder, 8080, program):
        _, cookie, body = request("login", {}, {"user": program.name, "password": "demo", "device": "laptop"})
        headers = {"Cookie": cookie} if cookie else {"Authorization": f"Bearer {json.loads(body)['accessToken']}"}
        expect(b"laptop" in request("devices", headers)[2], f"{program.name} does not list the device")
        request("logout-everywhere", headers, {})
        expect(request("devices", headers)[0] == 401, f"{program.name} has not logged out")
    print(f"{program.name}: logged in and out")


def main(programs: pathlib.Path) -> None:
    os.environ["HOLDFAST_NODES"] = os.environ["SEED"] = "127.0.0.1:26101"
    with tempfile.TemporaryDirectory() as work, Nodes(pathlib.Path(work), sample_configuration(19_000)) as nodes:
        nodes.start()
        try_app(programs / "App", nodes.logs / "app.log")
        for name in "Errors", "Surface":
            print(nodes.run(programs / name))
        nodes.tool("policy set mobile --preset mobile")
        for name in "Devices", "Phones":
            try_example(programs / name, nodes.logs)


if __name__ == "__main__":
    main(pathlib.Path(sys.argv[1]))

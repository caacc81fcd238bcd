"""Session checks at the HTTP port, directly and through the example for nginx, beside SESSION VALIDATE.

All requests go to the first node and name one session, whose group another node leads, as is true for most sessions.
"""
import argparse
import contextlib
import pathlib
import re
import resource
import socket
import statistics
import subprocess
import time

from harness import ROOT, Failed, say
from resp import Connection
from servers import Cluster, Process, redis_benchmark, resident, running

HTTP_PORT = 7401
PROXY_PORT = 6398
APPLICATION_PORT = 6399
SECONDS = 4
IDLE_CONNECTIONS = 10_000
LABELS = {
    "validate": "SESSION VALIDATE, 50 clients",
    "direct-50": "gateway, 50 connections",
    "direct-500": "gateway, 500 connections",
    "nginx-500": "pages through nginx, 500 connections",
}


def wrk(url: str, connections: int, session: str = "", script: pathlib.Path | None = None) -> tuple[float, int]:
    """Returns the requests a second, and the number of errors of any kind. `script` replaces the session's cookie."""
    request = ["-s", str(script)] if script else ["-H", f"Cookie: __Host-session={session}"]
    command = ["wrk", "-t1", f"-c{connections}", f"-d{SECONDS}s", *request, url]
    text = subprocess.run(command, capture_output=True, text=True, timeout=60, check=True).stdout
    rate = re.search(r"Requests/sec:\s+([\d.]+)", text)
    if not rate or float(rate[1]) == 0:
        raise Failed(f"wrk measured nothing: {text.strip()[-300:]}")
    errors = re.findall(r"(?:connect|read|write|timeout|responses:) (\d+)", text)
    return float(rate[1]), sum(map(int, errors))


def nginx(work: pathlib.Path) -> Process:
    """Starts the example. nginx is also the application."""
    example = (ROOT / "docs/examples/gateway/nginx.conf").read_text()
    example = example.replace(":8000", f":{PROXY_PORT} backlog=1024").replace(":8080", f":{APPLICATION_PORT}")
    # wrk counts a redirection to the login as a success.
    example = example.replace("return 302 /login;", "return 401;")
    paths = "".join(f"{kind}_temp_path {work}/{kind};" for kind in ("client_body", "proxy", "fastcgi", "uwsgi", "scgi"))
    path = work / "nginx.conf"
    path.write_text(
        f"daemon off; master_process off; pid {work}/nginx.pid; events {{ worker_connections 8000; }}\n"
        f"http {{ access_log off; {paths}\n{example}\n"
        f"server {{ listen 127.0.0.1:{APPLICATION_PORT} backlog=1024; return 200 page; }} }}\n"
    )
    return Process(work, PROXY_PORT, ["/usr/sbin/nginx", "-e", "stderr", "-c", str(path)]).wait()


def forwarded_session(cluster: Cluster) -> str:
    """Creates a session in a group that the first node does not lead."""
    subjects = (f"bench{number}" for number in range(100))
    subject = next(name for name in subjects if cluster.tool("leader", name).split()[0] != "n1")
    connection = Connection(cluster.standalone_port)
    reply = connection.ask("SESSION", "CREATE", subject)
    connection.close()
    return str(reply[reply.index("id") + 1])


def keep_idle(cluster: Cluster, session: str) -> dict[str, int]:
    """Opens connections and uses each twice, 20 seconds apart. Measures the rate of 50 others meanwhile."""
    request = f"HEAD /auth/nginx HTTP/1.1\r\nCookie: __Host-session={session}\r\n\r\n".encode()

    def is_served(connection: socket.socket) -> bool:
        try:
            connection.sendall(request)
            return connection.recv(1000).startswith(b"HTTP/1.1 200")
        except OSError:
            return False

    before = resident(cluster.processes[0])
    with contextlib.ExitStack() as stack:
        address = ("127.0.0.1", HTTP_PORT)
        opened = (stack.enter_context(socket.create_connection(address, 10)) for _ in range(IDLE_CONNECTIONS))
        idle = [connection for connection in opened if is_served(connection)]
        growth = resident(cluster.processes[0]) - before
        rate, _ = wrk(f"http://127.0.0.1:{HTTP_PORT}/auth/nginx", 50, session)
        time.sleep(20 - SECONDS)
        kept = sum(map(is_served, idle))
    return {"kept": kept, "bytes-each": growth // IDLE_CONNECTIONS, "rate-beside": round(rate)}


def measure(options: argparse.Namespace) -> tuple[dict[str, object], list[str]]:
    _, files = resource.getrlimit(resource.RLIMIT_NOFILE)
    resource.setrlimit(resource.RLIMIT_NOFILE, (files, files))
    configuration = options.configuration + "\ngateway: {trusted-proxies: [127.0.0.1]}\n"
    cluster = Cluster(options.binaries, options.work, "cluster", configuration)
    rates: dict[str, list[float]] = {name: [] for name in LABELS}
    errors = dict.fromkeys(LABELS, 0)
    with running(cluster), running(nginx(options.work)):
        cluster.start().wait_until_leaders_stay()
        session = forwarded_session(cluster)
        direct = f"http://127.0.0.1:{HTTP_PORT}/auth/nginx"
        loads = {
            "direct-50": (direct, 50),
            "direct-500": (direct, 500),
            "nginx-500": (f"http://127.0.0.1:{PROXY_PORT}/", 500),
        }
        for number in range(1, options.rounds + 1):
            words = ["-p", cluster.standalone_port, "-c", 50, "-n", options.requests, "SESSION", "VALIDATE", session]
            rates["validate"].append(redis_benchmark(*words)["rate"])
            for name, (url, connections) in loads.items():
                rate, failed = wrk(url, connections, session)
                rates[name].append(rate)
                errors[name] += failed
            say(f"round {number} of {options.rounds}: " + " ".join(f"{n} {r[-1]:.0f}" for n, r in rates.items()))
        say(f"opening {IDLE_CONNECTIONS} idle connections ...")
        idle = keep_idle(cluster, session)
    medians = {name: round(statistics.median(found)) for name, found in rates.items()}
    lines = [f"{'':<38}{'requests/s':>11}{'ratio':>7}{'errors':>8}"]
    for name, label in LABELS.items():
        ratio = medians[name] / medians["validate"]
        lines.append(f"{label:<38}{medians[name]:>11}{ratio:>7.2f}{errors[name] if name in loads else '':>8}")
    lines.append(
        f"{idle['kept']} of {IDLE_CONNECTIONS} idle connections were kept, with {idle['bytes-each']} bytes each; "
        f"50 others got {idle['rate-beside']} requests/s beside them"
    )
    return {"rounds": options.rounds, "rates": medians, "errors": {name: errors[name] for name in loads}, "idle": idle}, lines

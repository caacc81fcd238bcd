"""Runs the loads of visits.py on each server in turn: at a usual rate, and then as fast as it answers."""
import argparse
import contextlib
import functools
import os
import pathlib
import re
import secrets
import ssl
import subprocess
import tempfile
import time
from collections.abc import Callable, Iterator
from concurrent.futures import ThreadPoolExecutor
from typing import Any

import background
from harness import say
from load import Figures
from resp import Connection
from servers import Cluster, redis, redis_raft, running
from throughput import SYNCED
from visits import MIXES, WORKERS, Pages, Sessions

SECONDS = 40
COLUMNS = {
    "rate": "highest rate", "p50": "p50 ms", "p99": "p99 ms", "microseconds": "CPU µs", "peer-bytes": "to peers",
    "disk-bytes": "to a disk",
}
# The default granularity, and that of the guides.
POLICIES = {"sessions": "--idle 30m", "touch 5m": "--idle 26m --touch 5m"}
Worker = Pages | Sessions


@contextlib.contextmanager
def serving(options: argparse.Namespace, name: str, policy: str) -> Iterator[tuple[Any, Callable[[], Connection]]]:
    """Yields a new server, and a function that connects to it. Its first node leads database 0."""
    with tempfile.TemporaryDirectory(dir=options.work) as folder:
        work = pathlib.Path(folder)
        if name.startswith("redis"):
            peer = redis(work, 6399, *SYNCED) if name == "redis" else redis_raft(work, options.redisraft, (6392, 6393, 6394))
            with running(peer):
                yield peer, lambda: Connection(peer.port)
            return
        text = options.together.replace("  peers: tls", "  peers: tls" + "\n  clients: tls" * bool(policy))
        programs = options.against if name == "earlier" else options.binaries
        with running(Cluster(programs, work, name, text + "\nlimits: {max-memory: 256MiB}\n")) as cluster:
            cluster.start().wait_until_balanced()
            yield cluster, add_users(cluster, policy) if policy else lambda: Connection(cluster.standalone_port)


def add_users(cluster: Cluster, policy: str) -> Callable[[], Connection]:
    cluster.tool(f"policy set web {policy} --places")
    password, file = secrets.token_hex(), cluster.work / "password"
    file.write_text(password)
    cluster.tool("users add web --role app --new-password-file", file)
    tls = ssl.create_default_context(cadata=cluster.tool("certs ca"))

    def connect() -> Connection:
        connection = Connection(cluster.standalone_port, tls=tls)
        connection.ask("AUTH", "web", password)
        return connection

    return connect


def written_bytes(work: pathlib.Path, counters: list[str]) -> int:
    """Prefers the device's count. That of a process has whole units of the page cache, of which only a part is written."""
    os.sync()
    device = work.stat().st_dev
    with contextlib.suppress(FileNotFoundError):
        return 512 * int(pathlib.Path(f"/sys/dev/block/{os.major(device)}:{os.minor(device)}/stat").read_text().split()[6])
    return sum(int(re.findall(r"(?m)^write_bytes: (\d+)", text)[0]) for text in counters)


def usage(work: pathlib.Path, processes: list[int], workers: list[Worker]) -> Figures:
    """Includes the children with which Redis rewrites its files."""
    def read(name: str) -> list[str]:
        return [pathlib.Path(f"/proc/{process}/{name}").read_text() for process in processes]

    clients = {worker.connection.socket.getsockname()[1] for worker in workers}
    sockets = subprocess.run(["ss", "-tinpO"], capture_output=True, text=True, check=True).stdout
    return {
        "microseconds": 1e4 * sum(int(ticks) for text in read("stat") for ticks in text.rpartition(")")[2].split()[11:15]),
        "disk-bytes": written_bytes(work, read("io")) / len(processes),
        "peer-bytes": sum(
            int(sent) for port, process, sent in re.findall(r":(\d+) +users:.*?pid=(\d+).*bytes_sent:(\d+)", sockets)
            if int(process) in processes and int(port) not in clients
        ),
    }


def visit(worker: Worker, seconds: float, is_paced: bool) -> list[float]:
    took, due = [], time.monotonic()
    end = due + seconds
    while time.monotonic() < end:
        if is_paced:
            due += worker.dice.expovariate(worker.rate / WORKERS)
            time.sleep(max(0, due - time.monotonic()))
        began = time.monotonic()
        worker.visit()
        took.append(time.monotonic() - began)
    return took


def measure_one(options: argparse.Namespace, load: str, name: str) -> Figures:
    seconds = options.seconds or SECONDS
    with serving(options, name, POLICIES.get(load, "")) as (server, connect), ThreadPoolExecutor(WORKERS) as pool:
        def create(number: int) -> Worker:
            if load in MIXES:
                return Pages(connect(), number, load)
            return Sessions(connect(), number, "web" * isinstance(server, Cluster))

        def run(seconds: float, is_paced: bool = True) -> list[float]:
            return sorted(sum(pool.map(functools.partial(visit, seconds=seconds, is_paced=is_paced), workers), []))

        workers = list(pool.map(create, range(WORKERS)))
        run(workers[0].warm_up)
        before = usage(options.work, server.processes, workers)
        took = run(seconds)
        after = usage(options.work, server.processes, workers)
        found: Figures = {figure: round((after[figure] - before[figure]) / len(took)) for figure in after}
        found["rate"] = round(len(run(seconds / 8, is_paced=False)) * 8 / seconds)
        return found | {f"p{share}": round(took[len(took) * share // 100] * 1e3, 1) for share in (50, 99)}


def measure(options: argparse.Namespace, loads: tuple[str, ...] = (*MIXES, *POLICIES)) -> tuple[dict[str, object], list[str]]:
    cases: list[dict[str, object]] = []
    lines = [f"{'':<24}" + "".join(f"{title:>14}" for title in COLUMNS.values())]
    for load in loads:
        for name in ["redis", *["redisraft"] * bool(options.redisraft), "holdfast", *["earlier"] * bool(options.against)]:
            is_repeat = load == "touch 5m" and name.startswith("redis")
            if re.search(options.match or "", f"{load} {name}") and not is_repeat:
                say(f"{load} on {name} ...")
                found = measure_one(options, load, name)
                cases.append(dict(found, load=load, server=name))
                lines.append(f"{load:<12}{name:<12}" + "".join(f"{found[figure]:>14,}" for figure in COLUMNS))
    lines.append("CPU time of all servers, and bytes: for each page or validation at the usual rate")
    if not re.search(options.match or "", "background"):
        return {"real": cases}, lines
    costs = background.measure(options)
    return {"real": cases, "background": costs}, lines + background.lines(costs)

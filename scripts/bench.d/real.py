"""Runs the loads of visits.py on each server in turn: at a usual rate, and then as fast as it answers."""
import argparse
import contextlib
import functools
import itertools
import os
import pathlib
import re
import secrets
import select
import ssl
import statistics
import subprocess
import tempfile
import time
from collections.abc import Callable, Iterator
from concurrent.futures import ThreadPoolExecutor
from typing import Any

import background
import commands
from harness import Failed, expect, say
from load import Figures
from resp import Connection
from servers import Cluster, proxy, redis, redis_raft, running
from throughput import SYNCED
from visits import WORKERS, Pages, Saves, Sessions

ROUNDS, SECONDS, CLIENTS = 3, 20, 50
COLUMNS = {
    "rate": "highest rate", "p50": "p50 ms", "p99": "p99 ms", "microseconds": "CPU µs", "peer-bytes": "to peers",
    "disk-bytes": "to a disk",
}
# The default granularity, and that of the guides.
POLICIES = {"sessions": "--idle 30m", "touch 5m": "--idle 26m --touch 5m"}
# Each load, and the one with which it is the same for the other stores.
LOADS = {"pages": "pages", "slack": "pages", "proxied": "pages", "saves": "saves", "sessions": "sessions", "touch 5m": "sessions"}
Worker = Pages | Sessions


@contextlib.contextmanager
def serving(options: argparse.Namespace, name: str, load: str) -> Iterator[tuple[list[int], Callable[[], Connection]]]:
    """Yields the processes of a new server, and a function that connects to it. Its first node leads database 0."""
    with tempfile.TemporaryDirectory(dir=options.work) as folder:
        work = pathlib.Path(folder)
        if name.startswith("redis"):
            peer = redis(work, 6399, *SYNCED) if name == "redis" else redis_raft(work, options.redisraft, (6392, 6393, 6394))
            with running(peer):
                yield peer.processes, lambda: Connection(peer.port)
            return
        text = options.together.replace("  peers: tls", "  peers: tls" + "\n  clients: tls" * (load in POLICIES))
        text += "\nlimits: {max-memory: 256MiB" + ", expire-slack: 60s" * (load == "slack") + "}\n"
        with running(Cluster(options.against if name == "earlier" else options.binaries, work, name, text)) as cluster:
            cluster.start().wait_until_balanced()
            if load in POLICIES:
                yield cluster.processes, add_users(cluster, POLICIES[load])
            elif load == "proxied":
                with running(proxy(cluster, commands.PROXY)) as front:
                    yield [*cluster.processes, *front.processes], lambda: Connection(front.port)
            else:
                yield cluster.processes, lambda: Connection(cluster.standalone_port)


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
        "disk-bytes": written_bytes(work, read("io")) / min(3, len(processes)),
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


def flood(workers: list[Saves | Sessions], connect: Callable[[], Connection], count: int) -> float:
    """Returns the rate of `count` requests. One thread sends them all, to leave the processors to the servers."""
    connections = [connect() for _ in range(CLIENTS)]
    sockets = {connection.socket.fileno(): connection.socket for connection in connections}
    requests = (worker.request() for worker in itertools.cycle(workers))
    began, answered = time.monotonic(), 0
    with select.epoll() as poller:
        for socket in sockets.values():
            socket.settimeout(None)
            poller.register(socket, select.EPOLLIN)
            socket.sendall(next(requests))
        while answered < count:
            events = poller.poll(60)
            expect(bool(events), "no reply for a minute")
            for descriptor, _ in events:
                # A server writes a short reply at once.
                reply = sockets[descriptor].recv(4_096)
                if workers[0].expected not in reply or not reply.endswith(b"\r\n"):
                    raise Failed(f"a wrong reply: {reply!r}")
                sockets[descriptor].sendall(next(requests))
                answered += 1
    return answered / (time.monotonic() - began)


def measure_one(options: argparse.Namespace, load: str, name: str) -> Figures:
    seconds = options.seconds or SECONDS
    with serving(options, name, load) as (processes, connect), ThreadPoolExecutor(WORKERS) as pool:
        def create(number: int) -> Any:
            if load in POLICIES:
                return Sessions(connect(), number, "" if name.startswith("redis") else "web")
            return (Saves if load == "saves" else Pages)(connect(), number)

        def run(seconds: float, is_paced: bool = True) -> list[float]:
            return sorted(sum(pool.map(functools.partial(visit, seconds=seconds, is_paced=is_paced), workers), []))

        workers = list(pool.map(create, range(WORKERS)))
        run(workers[0].warm_up)
        before = usage(options.work, processes, workers)
        took = run(seconds)
        after = usage(options.work, processes, workers)
        found: Figures = {figure: round((after[figure] - before[figure]) / len(took)) for figure in after}
        if LOADS[load] == "pages":
            found["rate"] = round(len(run(5, is_paced=False)) / 5)
        else:
            # Four times the data include the snapshots or rewrites that saves cause.
            found["rate"] = round(flood(workers, connect, 4 * Saves.count if load == "saves" else Sessions.count))
        return found | {f"p{share}": round(took[len(took) * share // 100] * 1e3, 1) for share in (50, 99)}


def measure(
    options: argparse.Namespace, loads: tuple[str, ...] = tuple(LOADS), rounds: int = 0
) -> tuple[dict[str, object], list[str]]:
    """With `rounds`, it is the first part of another benchmark, which has its own commands."""
    names = ["redis", *["redisraft"] * bool(options.redisraft), "holdfast", *["earlier"] * bool(options.against)]
    runs: dict[tuple[str, str], list[Figures]] = {
        (load, name): [] for load in loads for name in names
        if re.search(options.match or "", f"{load} {name}") and (LOADS[load] == load or not name.startswith("redis"))
    }
    for number in range(rounds or options.rounds):
        for (load, name), found in runs.items():
            say(f"round {number + 1}: {load} on {name} ...")
            try:
                found.append(measure_one(options, load, name))
            except (Failed, OSError) as error:
                # RedisRaft sometimes loses its leader at the peak.
                if name != "redisraft":
                    raise
                say(f"{error}; once more ...")
                found.append(measure_one(options, load, name))
    cases: list[dict[str, object]] = []
    lines = [f"{'':<24}" + "".join(f"{title:>14}" for title in COLUMNS.values()) + f"{'rate':>7}{'CPU':>7}"]
    for (load, name), found in runs.items():
        medians = {figure: statistics.median_low(each[figure] for each in found) for figure in COLUMNS}
        pairs = list(zip(found, runs.get((LOADS[load], "redisraft"), []), strict=False))
        ratios = {
            f"{figure}-ratio": round(statistics.median(own[figure] / peer[figure] for own, peer in pairs), 2)
            for figure in ("rate", "microseconds") if pairs
        }
        cases.append({**medians, **ratios, "load": load, "server": name})
        cells = [f"{medians[figure]:>14,}" for figure in COLUMNS] + [f"{ratio:>7.2f}" for ratio in ratios.values()]
        lines.append(f"{load:<12}{name:<12}" + "".join(cells))
    lines.append("CPU time of all servers, and bytes: for each visit at the usual rate. The last columns are ratios to RedisRaft")
    report: dict[str, object] = {"real": cases}
    if not rounds and re.search(options.match or "", "commands"):
        report["commands"], table = commands.measure(options)
        lines += ["", *table]
    if re.search(options.match or "", "background"):
        report["background"] = costs = background.measure(options)
        lines += background.lines(costs)
    return report, lines

"""What a followed backup costs: the cluster's peak rate of pages, the follower's memory, and the time of a restore."""
import argparse
import contextlib
import functools
import json
import os
import signal
import statistics
import subprocess
import time
from collections.abc import Iterator
from concurrent.futures import ThreadPoolExecutor

from harness import say, wait_until
from logins import fill
from real import visit
from resp import Connection
from servers import Cluster, SingleNode, resident, running
from visits import WORKERS, Pages

SECONDS, ROUNDS = 6, 24


@contextlib.contextmanager
def following(cluster: Cluster) -> Iterator[subprocess.Popen[bytes]]:
    """Yields the follower after its first backup."""
    command = [str(cluster.binaries / "holdfast"), "backup", "copy", "--follow", "--keep", "2", "--config", str(cluster.config)]
    with (cluster.work / "follower.log").open("wb") as log, subprocess.Popen(command, cwd=cluster.work, stdout=log) as process:
        try:
            wait_until(lambda: backups(cluster), "there is no backup")
            yield process
        finally:
            process.kill()


def backups(cluster: Cluster) -> int:
    return (cluster.work / "follower.log").read_text().count("\n")


def pages(options: argparse.Namespace) -> dict[str, float]:
    """Returns the mean ratios of the peak rate to that without a follower, before and after, and two standard errors."""
    cluster = Cluster(options.binaries, options.work, "pages", options.together)
    with running(cluster), ThreadPoolExecutor(WORKERS) as pool:
        def rate() -> int:
            os.sync()
            return sum(map(len, pool.map(functools.partial(visit, seconds=SECONDS, is_paced=False), workers)))

        cluster.start().wait_until_balanced()
        workers = list(pool.map(lambda number: Pages(Connection(cluster.standalone_port), number), range(WORKERS)))
        rates, after = [], rate()
        for number in range(options.rounds):
            say(f"round {number + 1} of {options.rounds} ...")
            with following(cluster) as follower:
                followed = rate()
                follower.send_signal(signal.SIGSTOP)
                frozen = rate()
            before, after = after, rate()
            alone = (before + after) / 2
            rates.append((followed / alone, frozen / alone, alone / SECONDS))
            say(f"  with a follower {rates[-1][0]:.2f}, with a frozen one {rates[-1][1]:.2f}")
    found = {}
    for name, column in zip(("followed", "frozen", "pages-a-second"), zip(*rates, strict=True), strict=True):
        found[name] = round(statistics.mean(column), 2)
        found[f"{name}-error"] = round(2 * statistics.pstdev(column) / max(1, len(column) - 1) ** 0.5, 2)
    return found


def restore(options: argparse.Namespace) -> dict[str, float]:
    """Restores N sessions, and then a log that is nearly as long as it gets."""
    node = SingleNode(options, "restore")
    with running(node.start()):
        with following(node) as follower:
            found: dict[str, float] = {"empty-bytes": resident(follower.pid)}
        fill(node.port, options.sessions)
        with following(node) as follower:
            def size(pattern: str) -> list[int]:
                return [file.stat().st_size for file in sorted((node.work / "copy").glob(pattern))]

            before = sum(size("*.hflog"))
            while sum(size("*.hflog")) - before < 0.9 * size("*.hfbk")[-1] and backups(node) == 1:
                fill(node.port, 5_000)
            found |= {"follower-bytes": resident(follower.pid), "log-bytes": sum(size("*.hflog")) - before}
            node.crash("n1")
        began = time.monotonic()
        report = json.loads(node.tool("restore copy --keep-sessions --node n1 --data restored --json"))
        return found | {"sessions": report["sessions"], "seconds": round(time.monotonic() - began, 1), "backups": backups(node)}


def measure(options: argparse.Namespace) -> tuple[dict[str, float], list[str]]:
    found = pages(options) | restore(options)
    mebibytes = {name: round(found[f"{name}-bytes"] / 2**20) for name in ("empty", "follower", "log")}
    return found, [
        f"peak rate of pages: {found['pages-a-second']:.0f} a second; with a follower {found['followed']} "
        f"± {found['followed-error']}, with a frozen one {found['frozen']} ± {found['frozen-error']} of that",
        f"the follower's memory: {mebibytes['empty']} MiB without data, {mebibytes['follower']} MiB with all",
        f"restore of {found['sessions']} sessions with {mebibytes['log']} MiB of log: {found['seconds']} s",
    ]

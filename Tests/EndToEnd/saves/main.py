"""The loads of scripts/prove saves."""
import argparse
import concurrent.futures
import contextlib
import os
import pathlib
import random
import re
import statistics
import sys
import tempfile
import time
from collections.abc import Callable

import harness
from resp import Connection

MIB = 1 << 20
LIMIT, WORKERS = 512 * MIB, 50
NOISE = os.urandom(16 * MIB)


def work(port: int, rate: float, seconds: int, command: Callable[[], tuple[object, ...]]) -> list[float]:
    """Sends one command at a time, at random moments. Returns the latencies."""
    latencies, due = [], time.monotonic()
    end = due + seconds
    with contextlib.closing(Connection(port)) as client:
        while max(due := due + random.expovariate(rate), time.monotonic()) < end:
            # The pause sets the offered rate.
            time.sleep(max(0, due - time.monotonic()))
            start = time.monotonic()
            client.ask(*command())
            latencies.append(time.monotonic() - start)
    return latencies


def measure(options: argparse.Namespace, sizes: list[int], rate: int, settings: str) -> tuple[float, float, int]:
    def save(number: int | None = None) -> tuple[object, ...]:
        number = random.randrange(len(sizes)) if number is None else number
        at = random.randrange(len(NOISE) - sizes[number])
        return "SETEX", f"session:{number}", 1440, NOISE[at:at + sizes[number]]

    ports = harness.free_ports(3 * options.nodes)
    text = harness.configuration(f"database-0: together\n{settings}", [ports[at:at + 3] for at in range(0, len(ports), 3)])
    with tempfile.TemporaryDirectory(prefix="holdfast-saves-") as folder, harness.Nodes(pathlib.Path(folder), text) as nodes:
        nodes.start()
        with contextlib.closing(Connection(ports[1])) as client:
            for first in range(0, len(sizes), 200):
                client.ask_all([save(number) for number in range(len(sizes))[first:first + 200]])
        with concurrent.futures.ThreadPoolExecutor(WORKERS + 1) as pool:
            small = pool.submit(work, ports[-2], 10, options.seconds, lambda: ("SET", "small", "x"))
            targets = (ports[1::3] * WORKERS)[:WORKERS]
            saves = [pool.submit(work, port, rate / WORKERS, options.seconds, save) for port in targets]
        statuses = "".join(pathlib.Path(f"/proc/{pid}/status").read_text() for pid in nodes.processes)
    peak = max(map(int, re.findall(r"VmHWM:\s+(\d+)", statuses))) << 10
    done, median = sum(len(each.result()) for each in saves) / options.seconds, statistics.median(small.result())
    name = "with limit" if settings else "no limit"
    print(f"  {name}: {done:.0f} saves/s, small write {median * 1000:.1f} ms, {peak // MIB} MiB", flush=True)
    return done, median, peak


def main() -> int:
    parser = argparse.ArgumentParser(prog="scripts/prove saves")
    parser.add_argument("--nodes", type=int, choices=(1, 3), default=1)
    parser.add_argument("--seconds", type=int, default=30)
    options = parser.parse_args()
    has_passed = True
    for least, most, rate in (2_000, 30_000, 800), (100_000, 300_000, 80):
        print(f"{least // 1000} to {most // 1000} KB, {rate} offered", flush=True)
        sizes = [random.randint(least, most) for _ in range(LIMIT * 85 // 100 // ((least + most) // 2 + 110))]
        free_rate, free_median, _ = measure(options, sizes, rate, "")
        done, median, peak = measure(options, sizes, rate, f"limits: {{max-memory: {LIMIT}}}")
        has_passed &= done >= 0.9 * free_rate and median <= 3 * free_median and peak < 2 * LIMIT
    print("passed" if has_passed else "FAILED")
    return 0 if has_passed else 1


if __name__ == "__main__":
    sys.exit(main())

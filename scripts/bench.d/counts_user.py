"""Counts the instructions, allocations, retains and releases of a request under callgrind.

Callgrind hides the processor's SHA instructions, so SHA-256 counts too much.
"""
import argparse
import pathlib
import shutil
import subprocess
import time
from collections import Counter

from counts_layers import LAYERS, RUNTIME, summarize
from counts_load import NODES, Case, Cluster, Rows, connect, load
from harness import Failed

TABLES = {
    "User instructions; of which in the runtime; calls":
        ["instr", "at n1", "at n2", "at n3", *dict(RUNTIME), "mallocs", "rt/rel", "clocks"],
    "The same instructions by layer, each with the runtime that it calls": [*dict(LAYERS), "other"],
}


def program(options: argparse.Namespace) -> list[str]:
    """Returns the command for a node under callgrind."""
    server, preload = options.work / "holdfastd", options.work / "counts.so"
    # Valgrind would read the debug information for a long time.
    subprocess.run(["objcopy", "--strip-debug", options.binaries / "holdfastd", server], check=True)
    source = pathlib.Path(__file__).with_name("counts.c")
    subprocess.run(["cc", "-O2", "-shared", "-fPIC", source, "-o", preload], check=True)
    return ["env", f"LD_PRELOAD={preload}", "valgrind", "--tool=callgrind", "--instr-atstart=no", "--separate-callers=14",
            "--demangle=no", "--dump-line=no", "--callgrind-out-file={}.out", "--vgdb=no", str(server)]


def send_order(cluster: Cluster, order: bytes) -> None:
    """Sends an order to counts.c in all nodes, and waits until they have executed it."""
    for process in cluster.children.values():
        assert process.stdin
        process.stdin.write(order)
    if not all(process.stdout and process.stdout.read(1) for process in cluster.children.values()):
        raise Failed("a node has ended under callgrind")


def measure_case(cluster: Cluster, case: Case, keep: pathlib.Path | None) -> dict[str, float]:
    clients = connect(cluster, case)
    rounds = 4 if case.clients > 1 else 20
    requests = rounds * case.clients * case.depth
    # Repeats a run that met other work of the nodes.
    for _ in range(3):
        send_order(cluster, b"z")
        load(cluster, case, clients, rounds)
        send_order(cluster, b"d")
        total = Counter[str]()
        for node in NODES:
            (dump,) = cluster.work.glob(f"{node}.out.*")
            counts = summarize(dump)
            total.update({**counts, f"at {node}": counts["instr"]})
            if keep:
                keep.mkdir(parents=True, exist_ok=True)
                shutil.copy(dump, keep / f"{case.name.replace(' ', '_')}.{node}.{requests}")
            dump.unlink()
        if not total["background"]:
            break
    for client in clients:
        client.close()
    return {kind: value / requests for kind, value in total.items()}


def measure(cases: list[Case], options: argparse.Namespace) -> Rows:
    with Cluster(options, program(options)) as cluster:
        cluster.fill()
        send_order(cluster, b"s")
        # Timers that were set before the clocks slowed down still fire.
        time.sleep(1)
        return {case.name: measure_case(cluster, case, options.keep) for case in cases}

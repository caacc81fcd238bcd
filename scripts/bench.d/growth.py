"""What many groups cost, and what six nodes save: memory and processor time of a node under the same load."""
import argparse
import re
import time
from typing import Any

from harness import ROOT, say
from servers import Cluster, Usage, resident, running

ROUNDS = 1
RATE, SECONDS, IDLE_SECONDS = 2000, 8, 4
# Nodes and groups.
SHAPES = ((3, 12), (6, 12), (3, 48), (6, 48), (3, 120), (6, 120))


def configuration(nodes: int, groups: int) -> str:
    head, *entries = (ROOT / "cluster-configs/six-node.yaml").read_text().split("  - name:")
    head = re.sub(r"^groups: .*", f"groups: {groups}", head, flags=re.MULTILINE)
    return "  - name:".join([head.replace("database-0: together", "database-0: spread"), *entries[:nodes]])


def core_percents(cluster: Cluster, work: Any) -> list[float]:
    """Returns the processor time that each node has used during `work`, in percent of one core."""
    before, began = [Usage(process) for process in cluster.processes], time.monotonic()
    work()
    used = [Usage(process).seconds - earlier.seconds for process, earlier in zip(cluster.processes, before, strict=True)]
    elapsed = time.monotonic() - began
    return [100 * seconds / elapsed for seconds in used]


def measure_shape(options: argparse.Namespace, nodes: int, groups: int) -> dict[str, float]:
    say(f"{nodes} nodes, {groups} groups ...")
    with running(Cluster(options.binaries, options.work, f"{nodes}-{groups}", configuration(nodes, groups))) as cluster:
        cluster.start().wait_until_leaders_stay()
        idle = max(core_percents(cluster, lambda: time.sleep(IDLE_SECONDS)))
        empty = max(map(resident, cluster.processes))
        loaded = max(core_percents(cluster, lambda: cluster.load("--writes", 20, "--seconds", SECONDS, "--rate", RATE)))
        found = cluster.load("--writes", 20, "--seconds", SECONDS // 2)
    highest = found["reads"]["perSecond"] + found["writes"]["perSecond"]
    return {"nodes": nodes, "groups": groups, "emptyMiB": empty >> 20, "idle": idle, "loaded": loaded, "highest": highest}


def measure(options: argparse.Namespace) -> tuple[dict[str, Any], list[str]]:
    rows = [measure_shape(options, *shape) for shape in SHAPES]
    lines = [f"nodes  groups  MiB when empty  % of a core: idle  at {RATE} requests/s  highest requests/s"]
    lines += [
        f"{row['nodes']:5}{row['groups']:8}{row['emptyMiB']:16}{row['idle']:19.1f}{row['loaded']:20.1f}{row['highest']:20}"
        for row in rows
    ]
    return {"shapes": rows}, lines

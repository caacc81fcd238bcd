"""What one request costs a cluster, in counts that do not depend on the machine's load."""
import argparse
import os
import signal
import sys

import counts_kernel
import counts_user
from counts_load import CASES, Rows
from harness import Failed


def isolate() -> None:
    """Runs this script again with its own loopback interface and its own mount of tracefs."""
    if os.environ.get("COUNTS_ISOLATED"):
        return
    if os.geteuid() != 0:
        raise Failed("--counts needs root, for a network namespace and the kernel's counters")
    inner = 'ip link set lo up && { mountpoint -q /sys/kernel/tracing || mount -t tracefs none /sys/kernel/tracing; } ' \
        '&& COUNTS_ISOLATED=1 exec "$@"'
    os.execvp("unshare", ["unshare", "-n", "-m", "sh", "-c", inner + " || exit 1", "sh", sys.executable, *sys.argv])


def figure(value: float) -> str:
    return f"{value:,.0f}" if value >= 100 else f"{value:.1f}" if value >= 10 else f"{max(value, 0):.2f}"


def table(title: str, columns: list[str], rows: Rows) -> list[str]:
    lines = [f"{name:21}" + "".join(f"{figure(row.get(column, 0)):>9}" for column in columns) for name, row in rows.items()]
    return ["", title, " " * 21 + "".join(f"{column:>9}" for column in columns), *lines]


def measure(options: argparse.Namespace) -> tuple[dict[str, Rows], list[str]]:
    cases = [case for case in CASES if (options.match or "") in case.name]
    if not cases:
        raise Failed("--match selects none of: " + ", ".join(case.name for case in CASES))
    isolate()
    # An exit ends the nodes, also one that is held.
    signal.signal(signal.SIGTERM, lambda *_: sys.exit(1))
    report, lines = {}, ["For each request, all three nodes together."]
    for name, module in (("kernel", counts_kernel), ("user", counts_user)):
        if options.only in (None, name):
            report[name] = module.measure(cases, options)
            for title, columns in module.TABLES.items():
                lines += table(title, columns, report[name])
    return report, lines

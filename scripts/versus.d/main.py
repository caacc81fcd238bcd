"""Runs each fault on all stores at the same time, so that they meet the same noise, and prints the results."""
import argparse
import json
import os
import shutil
import statistics
import subprocess
import sys
import tempfile
from pathlib import Path
from typing import Any, NoReturn

import redis  # type: ignore[import]
from common import Unfit, run, say  # type: ignore[import]

HERE = Path(__file__).parent
STORES = {"redis": "Redis", "redis-wait": "Redis with `WAIT`", "holdfast": "Holdfast"}
FAULTS = {"kill": "master killed", "freeze": "master frozen", "partition": "partition", "power": "power cut"}
SICKNESSES = {"disk": "slow disk", "stutter": "stuttering master", "loss": "packet loss"}
SAVES = {"django": "late save", "other": "late save of an unrecognized key", "xx": "late save by `SET XX`"}
Run = dict[str, Any]


class Parser(argparse.ArgumentParser):
    def error(self, message: str) -> NoReturn:
        self.exit(64, f"error: {message}; see scripts/versus --help\n")


def trials(fault: str, number: int, folder: Path) -> list[Run]:
    # The kernel ends all processes of a trial when the trial or this process ends.
    apart = ["setpriv", "--pdeathsig", "KILL", "unshare", "--net", "--mount-proc", "--pid", "--kill-child"]
    apart += ["--map-root-user"] if os.getuid() else []
    children = {}
    for store in STORES:
        own = folder / f"{store}-{fault}-{number}"
        own.mkdir()
        command = [*apart, sys.executable, str(HERE / "trial.py"), store, fault, str(own)]
        children[own] = store, subprocess.Popen(command, stdout=subprocess.PIPE, start_new_session=True)
    runs = []
    for store, child in children.values():
        output, _ = child.communicate()
        if child.returncode != 0:
            raise Unfit(f"the run of '{fault}' on {store} failed")
        runs.append({"store": store, "fault": fault, "round": number} | json.loads(output))
    for own in children:
        shutil.rmtree(own)
    return runs


def column(runs: list[Run]) -> dict[str, str]:
    """Returns the cells of one store by row."""
    cells = {}
    for fault, title in FAULTS.items():
        if own := [one for one in runs if one["fault"] == fault]:
            lost, revived, pauses = ([one[name] for one in own] for name in ("lost", "revived", "pause_seconds"))
            cells[title] = f"{sum(lost)} lost, {sum(revived)} revived, {min(pauses):.1f}–{max(pauses):.1f} s"
    for fault, title in SICKNESSES.items():
        if own := [one for one in runs if one["fault"] == fault]:
            sums = {name: sum(one[name] for one in own) for name in ("lost", "revived", "slow", "judged")}
            cells[title] = f"{sums['lost']} lost, {sums['revived']} revived, {100 * sums['slow'] / sums['judged']:.0f} % slow"
    if own := [one for one in runs if one["fault"] == "late"]:
        for way, title in SAVES.items():
            cells[title] = f"{sum(one[way] for one in own)}/{sum(one['saves'] for one in own)} revived"
    # The library for the faults of disks slows writes down.
    if times := [one["write_seconds"] for one in runs if one["fault"] not in ("power", "disk", "late")]:
        cells["median write before a fault"] = f"{statistics.median(times) * 1000:.1f} ms"
    return cells


def table(runs: list[Run]) -> str:
    columns = [column([one for one in runs if one["store"] == store]) for store in STORES]
    rows = [f"| {title} | {' | '.join(cells[title] for cells in columns)} |" for title in columns[0]]
    return "\n".join([f"| fault | {' | '.join(STORES.values())} |", "|---|---|---|---|", *rows])


def main() -> None:
    parser = Parser()
    parser.add_argument("faults", nargs="*")
    parser.add_argument("--rounds", type=int, default=3)
    parser.add_argument("--json", action="store_true")
    options = parser.parse_intermixed_args()
    known = [*FAULTS, *SICKNESSES, "late"]
    if unknown := set(options.faults) - set(known):
        parser.error(f"unknown fault '{unknown.pop()}'")
    if options.rounds < 1:
        parser.error("--rounds must be at least 1")
    versions = {"redis": run("redis-server", "--version").stdout.split()[2].removeprefix("v="), "redis-py": redis.__version__}
    say(f"Redis {versions['redis']}, redis-py {versions['redis-py']}, {os.cpu_count()} processors, load {os.getloadavg()[0]:.1f}")
    # /tmp may be in memory, where a sync costs nothing.
    folder = Path(tempfile.mkdtemp(prefix="holdfast-versus-", dir="/var/tmp")).resolve()
    library = HERE.parents[1] / "Tests/Tools/DiskFaults"
    runs = []
    try:
        run("cc", "-shared", "-fPIC", "-O2", f"-I{library}/include", "-o", folder / "power.so",
            library / "disk_faults.c", HERE / "power.c", "-ldl", "-lpthread")
        for number in range(1, options.rounds + 1):
            for fault in options.faults or known:
                if fault == "late" and number > 1:
                    continue
                say(f"round {number} of {options.rounds}: {fault} ...")
                runs += trials(fault, number, folder)
    except Unfit as error:
        sys.exit(f"error: {error}; logs: {folder}")
    except KeyboardInterrupt:
        say(f"interrupted; logs: {folder}")
        sys.exit(130)
    shutil.rmtree(folder)
    print(json.dumps({"versions": versions, "runs": runs}, indent=2) if options.json else table(runs))


if __name__ == "__main__":
    main()

"""Compares the programs under test with earlier programs, in many short pairs of measurements.

The two measurements of a pair follow each other at once, so the machine's load affects both alike. The order
alternates. Two clusters of the same programs also differ a little, so both are replaced several times.
"""
import argparse
import contextlib
import itertools
import math
import pathlib
import re
import statistics

from harness import Failed, say
from load import Load, Target, spread_targets
from servers import Cluster, running

ROUNDS, SECONDS = 40, 0.3
ROUNDS_PER_CLUSTER = 10
CLIENTS = 50
CASES = list(itertools.product(("set", "get"), ("cluster", "standalone"), (1, 16)))
FIGURES = ("rate", "microseconds")


def earlier_programs(options: argparse.Namespace) -> pathlib.Path:
    """Returns a directory with both programs. The current `holdfast` replaces a missing one."""
    if not (options.against / "holdfastd").is_file():
        raise Failed(f"{options.against} has no holdfastd")
    folder: pathlib.Path = options.work / "earlier-programs"
    folder.mkdir()
    for name in ("holdfastd", "holdfast"):
        source = options.against if (options.against / name).is_file() else options.binaries
        (folder / name).symlink_to((source / name).resolve())
    return folder


def start_pair(
    options: argparse.Namespace, programs: list[tuple[str, pathlib.Path]], load: Load, stack: contextlib.ExitStack
) -> dict[str, dict[str, Target]]:
    """Starts and fills a cluster for each of `programs`. Closing `stack` stops them and deletes their data."""
    configuration = re.sub(r"(?m)^database-0: .*", "database-0: spread", options.configuration)
    clusters = {}
    for index, (name, folder) in enumerate(programs):
        cluster = stack.enter_context(running(Cluster(folder, options.work, name, configuration, 10 * index)))
        clusters[name] = cluster.start()
        stack.callback(cluster.wipe)
    targets = {name: spread_targets(cluster) for name, cluster in clusters.items()}
    for name, cluster in clusters.items():
        cluster.wait_until_balanced()
        load.fill(targets[name]["standalone"])
    return targets


def summary(ratios: list[float]) -> dict[str, float]:
    """Returns the median, and its confidence interval of about 95 % by the sign test."""
    ratios = sorted(ratios)
    outside = max(0, math.floor((len(ratios) - 1) / 2 - 0.98 * math.sqrt(len(ratios))))
    found = {"median": statistics.median(ratios), "low": ratios[outside], "high": ratios[-1 - outside]}
    return {name: round(ratio, 3) for name, ratio in found.items()}


def measure(options: argparse.Namespace) -> tuple[dict[str, object], list[str]]:
    load = Load(options.work)
    programs = [("current", options.binaries), ("earlier", earlier_programs(options))]
    ratios: dict[tuple[str, str, int], dict[str, list[float]]] = {case: {name: [] for name in FIGURES} for case in CASES}
    for first in range(0, options.rounds, ROUNDS_PER_CLUSTER):
        with contextlib.ExitStack() as stack:
            targets = start_pair(options, programs, load, stack)
            for number in range(first, min(first + ROUNDS_PER_CLUSTER, options.rounds)):
                for test, server, pipeline in CASES:
                    pair = {
                        name: load.measure(targets[name][server], test, CLIENTS, pipeline, options.seconds or SECONDS)
                        for name in sorted(targets, reverse=number % 2 == 1)
                    }
                    for figure, found in ratios[test, server, pipeline].items():
                        found.append(pair["current"][figure] / pair["earlier"][figure])
                say(f"round {number + 1} of {options.rounds}: " + " ".join(f"{r['rate'][-1]:.2f}" for r in ratios.values()))
        programs.reverse()
    cases = []
    lines = [f"{'current to earlier, 50 clients':<52}{'requests/s':<24}CPU time for each request"]
    for (test, server, pipeline), figures in ratios.items():
        summaries = {figure: summary(found) for figure, found in figures.items()}
        cases.append({"test": test, "server": server, "clients": CLIENTS, "pipeline": pipeline, **summaries})
        label = f"{test.upper()} {targets['current'][server].text}" + (f", {pipeline} at once" if pipeline > 1 else "")
        cells = ("{median:.2f} ({low:.2f} to {high:.2f})".format(**found) for found in summaries.values())
        lines.append(f"  {label:<50}" + "     ".join(cells))
    lines.append(f"medians of {options.rounds} paired ratios; in parentheses, the 95 % confidence interval of the median")
    return {"rounds": options.rounds, "cases": cases}, lines

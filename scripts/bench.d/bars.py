"""The figures that have a target (a bar), on the nodes of cluster-configs/three-node.yaml and on a single node."""
import argparse
import json
import pathlib
import subprocess
import sys

import against
import comparison
import logins
import pauses
from comparison import Row
from servers import Cluster, running

ROUNDS = comparison.ROUNDS
# Each round has many short measurements, so that the machine's load affects all servers alike.
MEASUREMENTS, SECONDS = 10, 0.3
# The lowest ratio of each rate to that of RedisRaft, and to that of the package of 0.2.0.
RATES = {
    Row(50, 1, "get", "one-group"): {"redisraft": 1.25, "earlier": 1.35},
    Row(50, 1, "get", "follower"): {"redisraft": 1.1},
    Row(1, 1, "get", "one-group"): {"redisraft": 1.1, "earlier": 1.35},
    Row(1, 1, "get", "follower"): {"redisraft": 0.9},
    Row(50, 1, "set", "one-group"): {"redisraft": 1.1, "earlier": 1.15},
    Row(1, 1, "set", "one-group"): {"redisraft": 0.85, "earlier": 1.15},
}
# For each of a million sessions.
SESSION_BYTES = {"used": ("used_memory", 380), "restarted": ("resident after a restart", 480)}
# Thousands of instructions for each request, in a build without a profile.
INSTRUCTIONS = {"GET 1": 85, "SET 1": 350, "SET 50": 70, "CREATE 50": 110}
START_RATIO = 0.6
PAUSE_MS = 100
MEMORY_RATIO = 1.4


def bar(text: str, value: float, limit: float, is_minimum: bool = False, note: str = "") -> dict[str, object]:
    return {"what": text, "value": value, "bar": limit, "met": value >= limit if is_minimum else value <= limit, "note": note}


def rate_bars(options: argparse.Namespace) -> list[dict[str, object]]:
    labels = {"redisraft": "RedisRaft"} | ({"earlier": "the earlier"} if options.against else {})
    pairs = [(row, name) for row in RATES for name in RATES[row] if name in labels]
    rows = [each for row, name in pairs for each in (row._replace(server=name), row)]
    medians, texts = comparison.measure_rows(options, rows, MEASUREMENTS * options.rounds)
    bars = []
    for row, name in pairs:
        text = f"{row.test.upper()}, {comparison.heading(row)}, {texts[row.server]}, to {labels[name]}"
        note = f"{medians[row]['rate']:.0f} and {medians[row._replace(server=name)]['rate']:.0f} a second"
        bars.append(bar(text, medians[row][f"{name}-ratio"], RATES[row][name], is_minimum=True, note=note))
    return bars


def single_node_bars(options: argparse.Namespace) -> list[dict[str, object]]:
    def run(name: str, binaries: pathlib.Path) -> dict[str, float]:
        (work := options.work / name).mkdir()
        return logins.measure(argparse.Namespace(**vars(options) | {"binaries": binaries, "work": work}))[0]

    own = run("current-node", options.binaries)
    bars = [bar(f"bytes a session, {text}", own[f"{name}-bytes-each"], limit) for name, (text, limit) in SESSION_BYTES.items()]
    if options.against:
        now, before = own["start-seconds"], run("earlier-node", options.earlier)["start-seconds"]
        bars.append(bar("start after kill -9, to the earlier", round(now / before, 2), START_RATIO, note=f"{now} and {before} s"))
    return bars


def count_bars(options: argparse.Namespace) -> list[dict[str, object]]:
    """Counts in another process, because --counts moves into a network of its own."""
    (work := options.work / "counts").mkdir()
    command = [sys.executable, sys.argv[0], "--counts", "--only", "user", "--json", "--binaries", options.plain, "--work", work]
    command += (["--clear"] if options.clear else []) + (["--reads", options.reads] if options.reads else [])
    rows = json.loads(subprocess.run(command, stdout=subprocess.PIPE, check=True).stdout)["user"]
    return [
        bar(f"thousands of instructions, {name}", round(rows[name]["instr"] / 1000), limit)
        for name, limit in INSTRUCTIONS.items()
    ]


def measure(options: argparse.Namespace) -> tuple[dict[str, object], list[str]]:
    options.seconds = options.seconds or SECONDS
    options.earlier = options.against and against.earlier_programs(options)
    bars = count_bars(options) if options.plain else []
    # A round kills each node once.
    kills = pauses.after_kills(options, 3 * options.rounds)
    bars += [
        bar(f"kill -9: {text}", kills[name][figure], limit, note="median {median:g}, worst {worst:g}".format(**kills[name]))
        for name, text, figure, limit in (
            ("validation-ms", "longest pause of validations, ms", "median", PAUSE_MS),
            ("login-ms", "longest pause of logins, ms", "median", PAUSE_MS),
            ("failed-checks", "failed checks at the gateway", "worst", 0),
        )
    ]
    bars += rate_bars(options)
    with running(Cluster(options.binaries, options.work, "logins", options.together)) as cluster:
        cluster.start().wait_until_balanced()
        memory, _ = logins.after_logins(cluster, cluster.standalone_port, options.sessions)
    text = f"resident after {options.sessions} logins, to used_memory"
    bars.append(bar(text, memory["final-ratio"], MEMORY_RATIO, note=f"highest {memory['highest-ratio']}"))
    bars += single_node_bars(options)
    lines = [f"{'':<52}{'measured':>9}{'bar':>6}"]
    for each in bars:
        verdict = "met" if each["met"] else "missed"
        lines.append(f"{each['what']:<52}{each['value']:>9}{each['bar']:>6}  {verdict:<8}{each['note']}")
    return {"rounds": options.rounds, "bars": bars, "failover": kills, "logins": memory}, lines

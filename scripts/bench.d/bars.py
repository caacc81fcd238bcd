"""The figures that have a target (a bar), all on the three nodes of cluster-configs/three-node.yaml."""
import argparse

import comparison
import logins
import pauses
from comparison import Row
from servers import Cluster, running

ROUNDS = comparison.ROUNDS
# The lowest ratio of each rate to that of RedisRaft.
RATES = {
    Row(50, 1, "get", "one-group"): 1.1,
    Row(50, 1, "get", "follower"): 1.1,
    Row(1, 1, "get", "one-group"): 0.9,
    Row(1, 1, "get", "follower"): 0.9,
    Row(50, 1, "set", "one-group"): 1.0,
    Row(1, 1, "set", "one-group"): 0.75,
}
PAUSE_MS = 100
MEMORY_RATIO = 1.4


def bar(text: str, value: float, limit: float, is_minimum: bool = False, note: str = "") -> dict[str, object]:
    return {"what": text, "value": value, "bar": limit, "met": value >= limit if is_minimum else value <= limit, "note": note}


def measure(options: argparse.Namespace) -> tuple[dict[str, object], list[str]]:
    # A round kills each node once.
    kills = pauses.after_kills(options, 3 * options.rounds)
    bars = [
        bar(f"kill -9: {text}", kills[name][figure], limit, note="median {median:g}, worst {worst:g}".format(**kills[name]))
        for name, text, figure, limit in (
            ("validation-ms", "longest pause of validations, ms", "median", PAUSE_MS),
            ("login-ms", "longest pause of logins, ms", "median", PAUSE_MS),
            ("failed-checks", "failed checks at the gateway", "worst", 0),
        )
    ]
    rows = [each for row in RATES for each in (row, row._replace(server="redisraft"))]
    medians, texts = comparison.measure_rows(options, rows, options.rounds)
    for row, limit in RATES.items():
        text = f"{row.test.upper()}, {comparison.heading(row)}, {texts[row.server]}, to RedisRaft"
        note = f"{medians[row]['rate']:.0f} and {medians[row._replace(server='redisraft')]['rate']:.0f} a second"
        bars.append(bar(text, medians[row]["redisraft-ratio"], limit, is_minimum=True, note=note))
    with running(Cluster(options.binaries, options.work, "logins", options.together)) as cluster:
        cluster.start().wait_until_balanced()
        memory, _ = logins.after_logins(cluster, cluster.standalone_port, options.sessions)
    text = f"resident after {options.sessions} logins, to used_memory"
    bars.append(bar(text, memory["final-ratio"], MEMORY_RATIO, note=f"highest {memory['highest-ratio']}"))
    lines = [f"{'':<52}{'measured':>9}{'bar':>6}"]
    for each in bars:
        verdict = "met" if each["met"] else "missed"
        lines.append(f"{each['what']:<52}{each['value']:>9}{each['bar']:>6}  {verdict:<8}{each['note']}")
    return {"rounds": options.rounds, "bars": bars, "failover": kills, "logins": memory}, lines

"""The figures of the benchmark `failover`, after SIGSTOP of another node."""
import argparse
import signal
from typing import Any

import pauses
from failover import LABELS

ROUNDS = 9


def measure(options: argparse.Namespace) -> tuple[dict[str, Any], list[str]]:
    found = pauses.after_kills(options, options.rounds, signal.SIGSTOP)
    lines = [f"{'after SIGSTOP of another node':<36}{'median':>8}{'worst':>8}"]
    lines += [f"  {text:<34}{found[name]['median']:>8g}{found[name]['worst']:>8g}" for name, text in LABELS.items()]
    return found, lines

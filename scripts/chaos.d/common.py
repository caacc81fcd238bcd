"""Constants, errors and helpers that all modules of scripts/chaos share."""
import os
import subprocess
import sys

# For a node to start, or for groups to have leaders; some machines are slow.
START_SECONDS = 60
CLUSTER_PORT, STANDALONE_PORT, PEER_PORT = 7101, 7201, 7301
HAS_NETWORK = os.environ.get("HOLDFAST_CHAOS_NETWORK") == "own"


class Unfit(Exception):
    """The cluster did not do what it must."""


class Skipped(Exception):
    """This machine lacks a means."""


class Part:
    """One job on a cluster, such as breaking its network."""

    def __init__(self, cluster):
        self.cluster = cluster


def run(*command, check=True):
    done = subprocess.run([str(word) for word in command], capture_output=True, text=True, timeout=120)
    if check and done.returncode != 0:
        raise Unfit(f"{' '.join(map(str, command))}: {(done.stderr or done.stdout).strip()}")
    return done


def say(text):
    print(text, file=sys.stderr, flush=True)

"""Measures how a snapshot of many sessions delays the writes of its group, and how long startup takes.

One node with one group holds all sessions. The figures:

  stall     the longest time in which no write of 16 clients was answered
  p99       of those writes
  memory    peak resident memory
  start     from the start of the process to the first answered write

The writes run twice: without snapshots ('quiet'), and during consecutive snapshots ('cutting'). Each write sets a
field of a different session, so the node must copy data that the snapshot still needs. The first run shows the
noise that the clients add. 'disk' shows the disk's noise: the time to sync 16 KiB while nothing else runs.
Finally, to compare memory use, a redis-server gets one hash with the same content for each session.
"""

import contextlib
import itertools
import os
import random
import selectors
import sys
import threading
import time

from harness import Nodes, configuration, free_ports, say
from resp import Connection, encode, fields
from servers import redis, resident, running

CLIENTS = 16
ATTRIBUTE = b"a" * 256
PIPELINE = 500
# The duration of the run without snapshots, and the number of snapshots in the second run.
SECONDS, CUTS = 10, 3
# One in this many sessions is written to: enough that consecutive writes change different sessions.
SAMPLE_ONE_IN = 5


class Node(Nodes):
    """One node with one group, which takes snapshots only on request."""

    start_seconds = 300

    def __init__(self, binary, work, sealed):
        settings = "groups: 1\nsnapshot: {entries: 1000000000, bytes: 4096MiB}"
        super().__init__(work, configuration(settings, [free_ports(3)], sealed), binary)

    def time_start(self):
        """Returns the seconds until the first write was answered."""
        def accepts_writes():
            with contextlib.suppress(OSError), contextlib.closing(self.connect()) as client:
                return client.ask("SET", "started", "1") == "OK"

        began = time.monotonic()
        self.spawn("n1", self.binaries / "holdfastd", "--log-level", "warning")
        self.wait(accepts_writes, "the node accepts no write", pause=0.02)
        return time.monotonic() - began

    def connect(self):
        return Connection(self.cluster_ports["n1"], timeout=600)

    def resident(self):
        return resident(*self.processes)


def redis_bytes_a_session(count, work):
    """Returns redis-server's resident bytes per session. Each session is a hash with an expiry, and its key is as
    long as a SHA-256 digest in hex, which a careful application stores instead of the id."""
    with running(redis(work, *free_ports(1))) as server, contextlib.closing(Connection(server.port)) as client:
        for start in range(0, count, PIPELINE):
            commands = []
            for number in range(start, min(start + PIPELINE, count)):
                key, now = f"session:{number:064x}", 1_700_000_000_000 + number
                content = "subject", f"user-{number}", "created-at", now, "used-at", now, "attributes", ATTRIBUTE
                commands += [("HSET", key, *content), ("EXPIRE", key, 1_800)]
            client.ask_all(commands)
        return round(resident(*server.processes) / count)


def fill(node, count):
    """Creates `count` sessions with one field each. Returns an even sample of their ids, shuffled."""
    ids = []
    client = node.connect()
    done = 0
    told = time.monotonic()
    while done < count:
        batch = min(PIPELINE, count - done)
        logins = [("SESSION", "CREATE", f"user-{done + number}", "SET", "attributes", ATTRIBUTE) for number in range(batch)]
        ids += [fields(reply)["id"] for reply in client.ask_all(logins)[::SAMPLE_ONE_IN]]
        done += batch
        if time.monotonic() - told > 5:
            told = time.monotonic()
            say(f"  {done} of {count} sessions")
    client.close()
    random.shuffle(ids)
    return ids


def percentile(values, share):
    return values[min(len(values) - 1, int(len(values) * share))] if values else 0.0


def summary(latencies, stall, name):
    """The longest stall, the median and the 99th percentile in milliseconds, and the count under `name`."""
    latencies = sorted(latencies)
    return {
        "stall_ms": round(stall * 1e3, 1),
        "p50_ms": round(percentile(latencies, 0.5) * 1e3, 2),
        "p99_ms": round(percentile(latencies, 0.99) * 1e3, 2),
        name: len(latencies),
    }


def write(node, ids, seconds, until=None):
    """Writes with all clients, each waiting for its answer, for `seconds`, or until `until` is
    set. Returns the 'summary' of their latencies."""
    select = selectors.DefaultSelector()
    asked = {}
    writes = (encode("SESSION", "SET", one, "mark", b"a") for one in itertools.cycle(ids))
    for _ in range(CLIENTS):
        client = node.connect()
        select.register(client.socket, selectors.EVENT_READ, client)
        asked[client] = time.monotonic()
        client.socket.sendall(next(writes))
    latencies = []
    stall = 0.0
    last = began = time.monotonic()
    while not until.is_set() if until else last - began < seconds:
        for key, _ in select.select(timeout=1):
            client = key.data
            if not isinstance(client.read(), int):
                sys.exit("error: a write was not answered with a version")
            now = time.monotonic()
            latencies.append(now - asked[client])
            stall = max(stall, now - last)
            last = asked[client] = now
            client.socket.sendall(next(writes))
        if time.monotonic() - last > 60:
            sys.exit("error: nothing was answered for a minute")
    for client in list(asked):
        client.close()
    return summary(latencies, stall, "writes")


def disk(work, seconds):
    """Writes the same 16 KiB again and again, each time with a sync, as a commit of a small batch
    does at best. Returns the 'summary' of the syncs."""
    path = work / "disk"
    latencies = []
    with open(path, "wb", buffering=0) as file:
        began = time.monotonic()
        while time.monotonic() - began < seconds:
            at = time.monotonic()
            os.pwrite(file.fileno(), bytes(16 * 1024), 0)
            os.fdatasync(file.fileno())
            latencies.append(time.monotonic() - at)
    path.unlink()
    return summary(latencies, max(latencies), "syncs")


def cut(node, count, done, seconds):
    """Takes `count` snapshots in a row, appends their durations to `seconds`, and then sets `done`."""
    client = node.connect()
    for _ in range(count):
        began = time.monotonic()
        client.socket.sendall(encode("HOLDFAST", "BACKUP", "CUT", "0"))
        reply = client.socket.recv(256)
        if not reply.startswith(b"*2"):
            say(f"error: a snapshot was not cut: {reply!r}")
            os._exit(1)
        seconds.append(time.monotonic() - began)
    done.set()


def watch(node, done, most):
    while not done.is_set():
        most[0] = max(most[0], node.resident())
        time.sleep(0.02)


def measured(node, sessions):
    say("syncing, nothing else runs ...")
    result = {"sessions": sessions, "disk": disk(node.work, SECONDS)}
    node.time_start()
    say(f"filling {sessions} sessions ...")
    began = time.monotonic()
    ids = fill(node, sessions)
    result["fill_s"] = round(time.monotonic() - began, 1)
    time.sleep(2)
    say("writing, nothing is cut ...")
    result["quiet"] = write(node, ids, SECONDS)
    before = node.resident()
    say("writing, snapshots are cut ...")
    done = threading.Event()
    most, seconds = [before], []
    threads = [
        threading.Thread(target=cut, args=(node, CUTS, done, seconds)),
        threading.Thread(target=watch, args=(node, done, most)),
    ]
    for thread in threads:
        thread.start()
    result["cutting"] = write(node, ids, 0, done)
    for thread in threads:
        thread.join()
    result["snapshots"] = len(seconds)
    result["snapshot_s"] = round(max(seconds), 2)
    result["snapshot_bytes"] = max(f.stat().st_size for f in (node.data / "n1/snapshots").iterdir())
    result["resident_bytes"] = before
    result["resident_bytes_a_session"] = round(before / sessions)
    result["growth"] = round(most[0] / before - 1, 3)
    result["p99_ratio"] = round(result["cutting"]["p99_ms"] / max(result["quiet"]["p99_ms"], 0.01), 2)
    for name, end in [("start_after_stop_s", node.stop), ("start_after_kill_s", lambda: node.crash("n1"))]:
        say(f"starting again ({name}) ...")
        end()
        result[name] = round(node.time_start(), 2)
    result["resident_bytes_a_session_after_start"] = round(node.resident() / sessions)
    node.crash("n1")
    say("filling a redis-server ...")
    result["redis_bytes_a_session"] = redis_bytes_a_session(sessions, node.work)
    return result


def measure(options):
    with Node(options.binaries, options.work, not options.clear) as node:
        report = measured(node, options.sessions)
    return report, [f"{name:26} {value}" for name, value in report.items()]

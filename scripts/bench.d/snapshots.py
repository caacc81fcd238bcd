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

import itertools
import os
import pathlib
import random
import selectors
import signal
import socket
import subprocess
import sys
import threading
import time

from servers import resident, say

CLIENTS = 16
ATTRIBUTE = b"a" * 256
PIPELINE = 500
# The duration of the run without snapshots, and the number of snapshots in the second run.
SECONDS, CUTS = 10, 3
# One in this many sessions is written to: enough that consecutive writes change different sessions.
SAMPLE_ONE_IN = 5


def request(*words):
    parts = [w if isinstance(w, bytes) else str(w).encode() for w in words]
    return b"*%d\r\n" % len(parts) + b"".join(b"$%d\r\n%s\r\n" % (len(p), p) for p in parts)


class Node:
    """A holdfastd with a directory of its own."""

    def __init__(self, binary, work, sealed):
        self.work = pathlib.Path(work)
        self.port = free_ports(3)
        at_rest = "{keys-file: keys}" if sealed else "{encryption: off}"
        if sealed:
            keys = [str(binary / "holdfast"), "keys", "new", str(self.work / "keys")]
            subprocess.run(keys, check=True, stdout=subprocess.DEVNULL)
        config = f"""cluster-id: 7d3a5c52-93d1-4f0e-9b7e-52d0c1a4a0ff
groups: 1
reactors: 1
at-rest: {at_rest}
snapshot: {{entries: 1000000000, bytes: 4096MiB}}
nodes:
  - {{name: n1, id: 1, host: 127.0.0.1, cluster-port: {self.port[0]}, standalone-port: {self.port[1]}, peer-port: {self.port[2]}}}
"""
        (self.work / "config.yaml").write_text(config)
        self.command = [
            str(binary / "holdfastd"), "--config", str(self.work / "config.yaml"), "--node", "n1",
            "--data", str(self.work / "data"), "--log-level", "warning",
        ]
        self.process = None

    def start(self):
        """Returns the seconds until the first write was answered."""
        began = time.monotonic()
        log = open(self.work / "log", "ab")
        self.process = subprocess.Popen(self.command, stdout=log, stderr=log)
        while time.monotonic() - began < 300:
            if self.process.poll() is not None:
                break
            try:
                with self.connect() as client:
                    client.sendall(request("SET", "started", "1"))
                    if client.recv(64).startswith(b"+OK"):
                        return time.monotonic() - began
            except OSError:
                pass
            time.sleep(0.02)
        sys.exit(f"error: the node does not start: {(self.work / 'log').read_text()[-500:]}")

    def end(self, number):
        if self.process is not None and self.process.poll() is None:
            self.process.send_signal(number)
            self.process.wait()

    def connect(self):
        client = socket.create_connection(("127.0.0.1", self.port[0]), timeout=600)
        client.setsockopt(socket.IPPROTO_TCP, socket.TCP_NODELAY, 1)
        return client

    def resident(self):
        return resident(self.process.pid)


def connected(port):
    try:
        return socket.create_connection(("127.0.0.1", port), timeout=60)
    except OSError:
        return None


def redis_bytes_a_session(count, work):
    """Returns redis-server's resident bytes per session. Each session is a hash with an expiry, and its key is as
    long as a SHA-256 digest in hex, which a careful application stores instead of the id."""
    port = free_ports(1)[0]
    command = ["redis-server", "--port", str(port), "--bind", "127.0.0.1", "--save", "", "--dir", str(work)]
    process = subprocess.Popen(command, stdout=subprocess.DEVNULL)
    try:
        began = time.monotonic()
        while (client := connected(port)) is None:
            if time.monotonic() - began > 10:
                sys.exit("error: redis-server does not start")
            time.sleep(0.1)
        reader = client.makefile("rb")
        for start in range(0, count, PIPELINE):
            numbers = range(start, min(start + PIPELINE, count))
            client.sendall(b"".join(
                request("HSET", f"session:{number:064x}", "subject", f"user-{number}",
                        "created-at", 1_700_000_000_000 + number, "used-at", 1_700_000_000_000 + number,
                        "attributes", ATTRIBUTE)
                + request("EXPIRE", f"session:{number:064x}", 1_800)
                for number in numbers
            ))
            for _ in numbers:
                read_reply(reader)
                read_reply(reader)
        return round(resident(process.pid) / count)
    finally:
        process.kill()
        process.wait()


def free_ports(count):
    sockets = [socket.socket() for _ in range(count)]
    for one in sockets:
        one.bind(("127.0.0.1", 0))
    ports = [one.getsockname()[1] for one in sockets]
    for one in sockets:
        one.close()
    return ports


def read_reply(reader):
    """Reads a reply: a list, bytes, or None for a null, an integer or a status. Exits on an error reply."""
    line = reader.readline()
    if line[:1] == b"*":
        return [read_reply(reader) for _ in range(int(line[1:]))]
    if line[:1] == b"$":
        return reader.read(int(line[1:]) + 2)[:-2] if int(line[1:]) >= 0 else None
    if line[:1] not in (b":", b"+"):
        sys.exit(f"error: the answer was {line!r}")
    return None


def fill(node, count):
    """Creates `count` sessions with one field each. Returns an even sample of their ids, shuffled."""
    ids = []
    client = node.connect()
    reader = client.makefile("rb")
    done = 0
    told = time.monotonic()
    while done < count:
        batch = min(PIPELINE, count - done)
        client.sendall(b"".join(
            request("SESSION", "CREATE", f"user-{done + number}", "SET", "attributes", ATTRIBUTE)
            for number in range(batch)
        ))
        for number in range(batch):
            reply = read_reply(reader)
            if number % SAMPLE_ONE_IN == 0:
                ids.append(reply[reply.index(b"id") + 1])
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
    writes = (request("SESSION", "SET", one, "mark", b"a") for one in itertools.cycle(ids))
    for _ in range(CLIENTS):
        client = node.connect()
        select.register(client, selectors.EVENT_READ)
        asked[client] = time.monotonic()
        client.sendall(next(writes))
    latencies = []
    stall = 0.0
    last = began = time.monotonic()
    while not until.is_set() if until else last - began < seconds:
        for key, _ in select.select(timeout=1):
            client = key.fileobj
            if not client.recv(64).startswith(b":"):
                sys.exit("error: a write was not answered with a version")
            now = time.monotonic()
            latencies.append(now - asked[client])
            stall = max(stall, now - last)
            last = asked[client] = now
            client.sendall(next(writes))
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
        client.sendall(request("HOLDFAST", "BACKUP", "CUT", "0"))
        reply = client.recv(256)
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
    node.start()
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
    result["snapshot_bytes"] = max(f.stat().st_size for f in (node.work / "data/snapshots").iterdir())
    result["resident_bytes"] = before
    result["resident_bytes_a_session"] = round(before / sessions)
    result["growth"] = round(most[0] / before - 1, 3)
    result["p99_ratio"] = round(result["cutting"]["p99_ms"] / max(result["quiet"]["p99_ms"], 0.01), 2)
    for name, number in [("start_after_stop_s", signal.SIGTERM), ("start_after_kill_s", signal.SIGKILL)]:
        say(f"starting again ({name}) ...")
        node.end(number)
        result[name] = round(node.start(), 2)
    result["resident_bytes_a_session_after_start"] = round(node.resident() / sessions)
    node.end(signal.SIGKILL)
    say("filling a redis-server ...")
    result["redis_bytes_a_session"] = redis_bytes_a_session(sessions, node.work)
    return result


def measure(options):
    node = Node(options.binaries, options.work, not options.clear)
    try:
        report = measured(node, options.sessions)
    finally:
        node.end(signal.SIGKILL)
    return report, [f"{name:26} {value}" for name, value in report.items()]

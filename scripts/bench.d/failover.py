"""The time from kill -9 of a key's leader until another node acknowledges a write to that key."""
import os
import signal
import statistics
import time

from resp import Connection, Refused
from servers import START_SECONDS, Cluster, Failed, running, say


def write(connection, key):
    """Writes the key. A request that was forwarded to the dead node is refused, and is sent again."""
    deadline = time.monotonic() + START_SECONDS
    while time.monotonic() < deadline:
        try:
            return connection.ask("SET", key, 1)
        except Refused:
            time.sleep(0.01)
    raise Failed(f"no write succeeded for {START_SECONDS} s")


def gap(cluster, key):
    cluster.wait_until_leaders_stay()
    victim = cluster.run("leader", key)
    process = int(cluster.run("pid", victim))
    connection = Connection(cluster.standalone_port + (victim == "n1"))
    write(connection, key)
    start = time.monotonic()
    os.kill(process, signal.SIGKILL)
    write(connection, key)
    seconds = round(time.monotonic() - start, 2)
    connection.close()
    say(f"{victim} killed: {seconds} s")
    cluster.run("start", victim)
    return seconds


def measure(options):
    with running(Cluster(options.binaries, options.work, "cluster", options.configuration)) as cluster:
        cluster.start()
        gaps = [gap(cluster, f"key{number}") for number in range(options.rounds)]
    median = statistics.median(gaps)
    line = f"from the kill of the leader to the next write: median {median:.2f} s, longest {max(gaps):.2f} s"
    return {"median": median, "gaps": gaps}, [line]

"""The memory that a node needs for each key, beside a redis-server: keys of 37 bytes, values of 256, with a timeout."""
import time

import logins
from harness import say
from resp import Connection
from servers import SingleNode, redis, resident, running

BATCH = 500
# A node replaces its log by snapshots once a minute; its allocator then returns freed memory within some seconds.
SNAPSHOT_SECONDS, RETURN_SECONDS = 70, 20


def fill(port, count):
    connection = Connection(port)
    for first in range(0, count, BATCH):
        numbers = range(first, min(first + BATCH, count))
        connection.ask_all([("SET", f"sess:{number:032x}", "x" * 256, "EX", 86_400) for number in numbers])
    connection.close()


def measure(options):
    report = {"keys": options.sessions}
    lines = ["resident bytes for each key, without those of the empty server"]

    def note(name, text, server, empty):
        report[name] = round((resident(*server.processes) - empty) / options.sessions)
        lines.append(f"  {text:<34}{report[name]:>6}{report[name] / report['redis']:>7.2f}")

    say("filling a redis-server ...")
    with running(redis(options.work, 6398)) as server:
        empty = resident(*server.processes)
        fill(server.port, options.sessions)
        note("redis", "redis-server", server, empty)
    with running(SingleNode(options)) as node:
        empty = resident(*node.start().processes)
        say("filling a node ...")
        fill(node.port, options.sessions)
        note("filled", "a node, after the last write", node, empty)
        say(f"waiting for {SNAPSHOT_SECONDS + RETURN_SECONDS} s ...")
        time.sleep(SNAPSHOT_SECONDS + RETURN_SECONDS)
        note("later", f"a node, {SNAPSHOT_SECONDS + RETURN_SECONDS} s later", node, empty)
        say("restarting the node ...")
        node.stop()
        node.start()
        time.sleep(RETURN_SECONDS)
        note("restarted", f"a node, {RETURN_SECONDS} s after a restart", node, empty)
    report["logins"], more = logins.measure(options)
    return report, lines + more

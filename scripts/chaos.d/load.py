"""Puts more load on a cluster than it can serve, or than its clients read."""
import contextlib
import socket
import threading
import time

from common import STANDALONE_PORT, START_SECONDS, Part, Unfit
from resp import Connection, Refused

PIPELINES_PER_NODE = 4
VALUE = "x" * 4096
# A node holds 1 MiB of replies for a connection, and those of 128 running requests. The rest is for other clients.
GROWTH_MAX = 64 << 20
# ECHO waits for the GETs before it, which run at the same time.
GETS_PER_BATCH = 100
# The replies to so many batches exceed the buffers of the node and the kernel.
BATCHES = 30
# A node takes 64 MiB of requests from a client that does not read, and then closes it. These have 2 MiB, and their replies 350.
BATCHES_MAX = 900
# A node runs 128 writes of a connection at a time, so only larger values add load. With the largest, 60 connections
# have 960 MiB in progress, of which a group accepts 64 MiB however fast the machine is.
FLOOD_BYTES_FIRST = 1 << 10
FLOOD_BYTES_MAX = 1 << 17
FLOOD_BATCH = 256
# Long enough for a node to notice a backlog, which takes a quarter of `timing.commit`.
FLOOD_STEP_SECONDS = 1.5


def flood_batch(size: int) -> bytes:
    return Connection.encode(("SET", "flood", "x" * size)) * FLOOD_BATCH


class Pipeline:
    """A connection that sends batches of GETs, each followed by a numbered ECHO, and does not read."""

    def __init__(self, node):
        self.node = node
        self.connection = Connection(STANDALONE_PORT, node.host)
        self.connection.socket.setsockopt(socket.SOL_SOCKET, socket.SO_SNDBUF, 1 << 18)
        self.connection.socket.setblocking(False)
        self.batches, self.unsent, self.sent_at = 0, b"", time.monotonic()

    def send(self):
        """Sends more requests, if the node accepts them."""
        if not self.unsent:
            if self.batches >= BATCHES_MAX:
                return
            gets = Connection.encode(("GET", "unread")) * GETS_PER_BATCH
            self.unsent = b"".join(gets + Connection.encode(("ECHO", self.batches + n)) for n in range(BATCHES))
            self.batches += BATCHES
        with contextlib.suppress(BlockingIOError):
            self.unsent = self.unsent[self.connection.socket.send(self.unsent):]
            self.sent_at = time.monotonic()

    def check_replies(self):
        """Fails unless the first replies are complete and in order."""
        self.connection.socket.settimeout(START_SECONDS)
        for number in range(BATCHES):
            for _ in range(GETS_PER_BATCH):
                # A read may be refused during a change of leader.
                with contextlib.suppress(Refused):
                    if self.connection.read() != VALUE:
                        raise Unfit(f"{self.node.name} sent a wrong value in a pipeline")
            if self.connection.read() != str(number):
                raise Unfit(f"{self.node.name} lost or reordered the replies of a pipeline")

    def close(self):
        self.connection.close()


class Load(Part):
    def flood(self, seconds):
        """Writes on many connections without waiting for replies. The values grow until a node reports overload."""
        cluster = self.cluster
        counts = {"OK": 0, "overloaded": 0, "failed": 0}
        size = FLOOD_BYTES_FIRST
        batch = flood_batch(size)
        stopping = threading.Event()

        def write(number):
            with contextlib.suppress(OSError):
                connection = Connection(STANDALONE_PORT, cluster.members[number % len(cluster.members)].host, 30)
                while not stopping.is_set():
                    connection.socket.sendall(batch)
                    for _ in range(FLOOD_BATCH):
                        if not (reply := connection.file.readline()):
                            return
                        is_overloaded = reply.startswith(b"-OVERLOADED")
                        counts["OK" if reply == b"+OK\r\n" else "overloaded" if is_overloaded else "failed"] += 1

        threads = [threading.Thread(target=write, args=(number,), daemon=True) for number in range(60)]
        for thread in threads:
            thread.start()
        end = time.monotonic() + seconds
        # A short run on a fast machine continues until the load is large enough.
        while time.monotonic() < end + (0 if counts["overloaded"] else START_SECONDS):
            time.sleep(FLOOD_STEP_SECONDS)
            if not counts["overloaded"] and size < FLOOD_BYTES_MAX:
                size *= 2
                batch = flood_batch(size)
        stopping.set()
        for thread in threads:
            thread.join(60)
        cluster.note(
            f"overload: {counts['OK']} writes of up to {size} bytes, {counts['overloaded']} refused as overload, "
            f"{counts['failed']} other errors",
            counts["overloaded"] > 0,
        )

    def send_without_reading(self, seconds):
        """Sends deep pipelines to all members. Each node must stop running them, bound its memory, and keep the replies."""
        cluster = self.cluster
        cluster.wait(self.store_value, "no value can be stored")
        before = {node: node.memory("VmRSS") for node in cluster.members}

        def are_blocked():
            for pipeline in pipelines:
                pipeline.send()
            for node, size in before.items():
                if node.memory("VmRSS") > size + GROWTH_MAX:
                    raise Unfit(f"{node.name} grew by over {GROWTH_MAX >> 20} MiB for clients that do not read")
            return all(time.monotonic() > each.sent_at + seconds for each in pipelines)

        with contextlib.ExitStack() as stack:
            nodes = cluster.members * PIPELINES_PER_NODE
            pipelines = [stack.enter_context(contextlib.closing(Pipeline(node))) for node in nodes]
            cluster.wait(are_blocked, "the pipelines are still being sent")
            growth = max(node.memory("VmRSS") - size for node, size in before.items())
            depth = min(each.batches - BATCHES for each in pipelines) * GETS_PER_BATCH
            cluster.note(f"unread replies: each client sent {depth} requests or more, {growth >> 20} MiB more memory")
            # One client of each node reads in the end; the others disconnect with their replies unread.
            for pipeline in pipelines[:len(cluster.members)]:
                pipeline.check_replies()

    def store_value(self):
        with contextlib.suppress(OSError):
            return self.cluster.leader().ask("SET", "unread", VALUE)

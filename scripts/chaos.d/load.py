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
        """Writes on many connections without waiting for replies."""
        cluster = self.cluster
        end = time.monotonic() + seconds
        counts = {"OK": 0, "refused": 0}

        def write(number):
            words = f"*3\r\n$3\r\nSET\r\n$5\r\nflood\r\n$1000\r\n{'x' * 1000}\r\n".encode()
            with contextlib.suppress(OSError):
                connection = Connection(STANDALONE_PORT, cluster.members[number % len(cluster.members)].host, 30)
                while time.monotonic() < end:
                    connection.socket.sendall(words * 500)
                    for _ in range(500):
                        counts["OK" if connection.file.readline() == b"+OK\r\n" else "refused"] += 1

        threads = [threading.Thread(target=write, args=(number,), daemon=True) for number in range(60)]
        for thread in threads:
            thread.start()
        for thread in threads:
            thread.join(seconds + 60)
        cluster.note(f"overload: {counts['OK']} writes, {counts['refused']} refused", counts["refused"] > 0)

    def send_without_reading(self, seconds):
        """Sends deep pipelines to all members. Each node must stop reading, bound its memory, and keep the replies."""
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
            cluster.wait(are_blocked, "a node still reads from a client that does not read")
            growth = max(node.memory("VmRSS") - size for node, size in before.items())
            depth = min(each.batches - BATCHES for each in pipelines) * GETS_PER_BATCH
            cluster.note(f"unread replies: blocked after {depth} requests or more, {growth >> 20} MiB more memory")
            # One client of each node reads in the end; the others disconnect with their replies unread.
            for pipeline in pipelines[:len(cluster.members)]:
                pipeline.check_replies()

    def store_value(self):
        with contextlib.suppress(OSError):
            return self.cluster.leader().ask("SET", "unread", VALUE)

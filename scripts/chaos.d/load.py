"""Puts more load on a cluster than it can serve."""
import contextlib
import threading
import time

from common import STANDALONE_PORT, Part
from resp import Connection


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

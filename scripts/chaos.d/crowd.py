"""Many sessions that end at the same time."""
import concurrent.futures
import contextlib
import re
import time

from common import CLUSTER_PORT, Unfit
from resp import Connection, Refused

# Sessions of one subject, which are created at once; and subjects at a time.
BATCH, CONNECTIONS = 500, 8
ATTEMPTS = 60
# Idle timeouts, as multiples of the time that the creation of a tenth took, and then of all: the next one is for a
# machine that has become slower.
RESERVES = (13, 2, 4)


class Crowd:
    def __init__(self, cluster, count):
        """Creates sessions whose idle timeouts are over at about the same time, and finds some of them valid."""
        self.cluster, self.count = cluster, count
        # A tenth of them, which end at once, shows how long it takes to create all.
        self.goal = began = time.time()
        self.ask(range(count // BATCH // 10), self.create)
        for reserve in RESERVES:
            seconds = 10 + reserve * (time.time() - began)
            began = time.time()
            self.goal = began + seconds
            created = self.ask(range(count // BATCH), self.create)
            self.ids = [name for name, _ in created]
            self.ends = sorted(end for _, end in created)
            # A session ends up to a sixteenth of its idle timeout late.
            self.last_end = self.ends[-1] + seconds / 16 + 1
            if self.are_some_valid():
                return
        raise Unfit("this machine is too slow to read so many sessions before their end")

    def ask(self, subjects, task):
        """Gives each subject to `task` with a connection to its leader, again if that changes. Returns the results of
        all in one list."""
        def run(subject):
            for _ in range(ATTEMPTS):
                with contextlib.suppress(OSError), contextlib.closing(self.connect(subject)) as connection:
                    return task(connection, subject)
                time.sleep(0.5)
            raise Unfit(f"the leader of crowd-{subject} does not answer")

        with concurrent.futures.ThreadPoolExecutor(CONNECTIONS) as pool:
            return [each for results in pool.map(run, subjects) for each in results]

    def connect(self, subject):
        node = next(node for node in self.cluster.members if node.is_up)
        connection = Connection(CLUSTER_PORT, node.host)
        try:
            connection.ask("SESSION", "LIST", f"crowd-{subject}")
        except Refused as error:
            connection.close()
            leader = re.match(r"MOVED \d+ (.+):(\d+)$", str(error))
            if not leader:
                raise
            return Connection(int(leader[2]), leader[1])
        return connection

    def create(self, connection, subject):
        left = max(1, round(self.goal - time.time()))
        replies = connection.ask_all([("SESSION", "CREATE", f"crowd-{subject}", "IDLE", left)] * BATCH)
        return [(reply[reply.index("id") + 1], reply[reply.index("idle-expires-at") + 1] / 1000) for reply in replies]

    def count_valid(self, subjects):
        def look(connection, subject):
            ids = self.ids[subject * BATCH:(subject + 1) * BATCH]
            replies = connection.ask_all([("SESSION", "VALIDATE", each, "NOTOUCH") for each in ids])
            return [reply for reply in replies if reply[reply.index("status") + 1] == "valid"]

        return len(self.ask(subjects, look))

    def are_some_valid(self):
        """Reads a tenth of the sessions. False if it took so long that they may have ended."""
        subjects = range(self.count // BATCH // 10)
        valid = self.count_valid(subjects)
        if time.time() > self.ends[0]:
            return False
        if valid != len(subjects) * BATCH:
            raise Unfit(f"{len(subjects) * BATCH - valid} of {len(subjects) * BATCH} sessions ended early")
        return True

    def wait_for_end(self):
        """Until half of the idle timeouts are over."""
        time.sleep(max(0, self.ends[self.count // 2] - time.time()))

    def check_none_valid(self):
        time.sleep(max(0, self.last_end - time.time()))
        valid = self.count_valid(range(self.count // BATCH))
        self.cluster.note(f"mass expiry: {self.count} sessions ended")
        if valid:
            raise Unfit(f"{valid} of {self.count} sessions are valid after their end")

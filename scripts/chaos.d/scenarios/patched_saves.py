"""Large saves race with flushes, expiry and logouts under a rule, while leaders crash: each patch must find its base."""
import contextlib
import random
import threading
from concurrent.futures import ThreadPoolExecutor

from cluster import Cluster
from common import CLUSTER_PORT, STANDALONE_PORT, Unfit
from resp import Connection, Refused
from workloads import TIMEOUT, Register

# In the first group, and apart from the keys of the history.
DATABASE = 2


def save(cluster: Cluster, chance: random.Random, stop: threading.Event) -> int:
    """Returns how many whole values it has read."""
    count = 0
    while not stop.wait(0.01):
        key = chance.choice(["page", f"sess:{chance.randrange(50)}"])
        first, second = (("SET", key, Register.page(chance.randrange(1_000))) for _ in range(2))
        between = chance.choice([("FLUSHDB",), ("DEL", key), ("PEXPIRE", key, 1), *[("GET", key)] * 5])
        try:
            with contextlib.closing(Connection(STANDALONE_PORT, chance.choice(cluster.members).host, TIMEOUT)) as connection:
                connection.ask_all([("SELECT", DATABASE), first])
                page = connection.ask_all([between, second, ("GET", key)])[-1]
        except Refused as error:
            if not str(error).startswith(("UNAVAILABLE", "OVERLOADED")):
                raise Unfit(f"a save after {between[0]} has failed: {error}") from error
        except OSError:
            continue
        else:
            count += Register.read("get", page) != ["value", -1]
    return count


def run(cluster: Cluster) -> None:
    with contextlib.closing(Connection(CLUSTER_PORT, cluster.leader().host, 30)) as connection:
        connection.ask("HOLDFAST", "SESSION-KEYS", "ADD", "sess:", "DB", DATABASE, "REMEMBER", 1)
    stop = threading.Event()
    with ThreadPoolExecutor(4) as pool:
        writers = [pool.submit(save, cluster, random.Random(cluster.chance.random()), stop) for _ in range(4)]
        try:
            while cluster.goes_on():
                cluster.sleep(1, 3)
                leader = cluster.leader()
                cluster.processes.crash(leader)
                cluster.processes.start(leader)
                cluster.wait_until_ready()
        finally:
            stop.set()
    if min(writer.result() for writer in writers) == 0:
        raise Unfit("a writer has read no value")

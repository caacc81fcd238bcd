"""Injects faults into nodes while users send requests, and counts failed requests, logouts, lost updates and undone logouts."""
import concurrent.futures
import copy
import dataclasses
import itertools
import threading
import time
from collections.abc import Callable
from contextlib import AbstractContextManager

from harness import Failed, say, wait_until
from stores import Cluster
from users import LoggedOut, User, is_valid

PAUSE_SECONDS = 0.1
DOWN_SECONDS = 2
FAULT_SECONDS = 6
# Lets the proxy and the leaders return to a restarted node, so that the next fault finds connections there.
RETURN_SECONDS = 3
Fault = Callable[[str], AbstractContextManager[None]]


@dataclasses.dataclass
class Tally:
    user: User
    served: int = 0
    failed: int = 0
    logouts: int = 0
    lost_updates: int = 0
    revived: int = 0
    # Whether the user logs out after the next request, and in again.
    is_leaving: bool = False
    ended: list[User] = dataclasses.field(default_factory=list)

    def browse(self, stop: threading.Event) -> None:
        """Sends one request at a time. A failed request may have counted, so the count may skip."""
        least, is_logged_in = 0, True
        while not stop.wait(PAUSE_SECONDS):
            try:
                if not is_logged_in:
                    self.user.cookies = {}
                    self.user.log_in()
                    least, is_logged_in = 0, True
                leaves = self.is_leaving
                count = self.user.count()
                self.lost_updates += count < least
                self.served += 1
                least = count + self.user.step
                if leaves:
                    self.is_leaving = is_logged_in = False
                    self.leave()
            except LoggedOut:
                self.logouts += 1
                return
            except Failed as error:
                say(f"  a request has failed: {str(error).splitlines()[0]}")
                self.failed += 1

    def leave(self) -> None:
        """Logs out, and keeps the old cookies if that has ended their session."""
        old = copy.deepcopy(self.user)
        self.user.log_out()
        if not is_valid(old):
            self.ended.append(old)


def wait_until_all_are_served(tallies: list[Tally], problem: str) -> None:
    # Two more: the first may have been in flight.
    goals = [(tally, tally.served + 2) for tally in tallies]
    wait_until(lambda: all(tally.logouts or tally.served >= goal for tally, goal in goals), problem)


def crash(cluster: Cluster, nodes: list[str], sick: list[str], everybody: list[Tally]) -> None:
    for node in nodes:
        say(f"  killing {node}{', the master' * (node == cluster.master())}")
        cluster.crash(node)
        time.sleep(DOWN_SECONDS)
        wait_until_all_are_served(everybody, f"some users are not served without {node}")
        cluster.restart(node)
        cluster.recover(node)
        time.sleep(RETURN_SECONDS)
    faults: dict[str, Fault] = {"freezing": cluster.frozen, "cutting off": cluster.cut_off, "slowing": cluster.slowed}
    for node, (what, fault) in itertools.product(sick, faults.items()):
        say(f"  {what} {node}{', the master' * (node == cluster.master())}")
        with fault(node):
            for tally in everybody[::2]:
                tally.is_leaving = True
            time.sleep(FAULT_SECONDS)
        cluster.recover(node)
        time.sleep(RETURN_SECONDS)
        wait_until_all_are_served(everybody, f"some users are not served after {what} {node}")


def upgrade(cluster: Cluster, everybody: list[Tally]) -> None:
    """The nodes must run the last release."""
    for node in cluster.ports:
        say(f"  upgrading {node}{', the master' * (node == cluster.master())}")
        for tally in everybody[::2]:
            tally.is_leaving = True
        cluster.recover(node)
        time.sleep(RETURN_SECONDS)
    cluster.tool("upgrade finalize")
    crash(cluster, [cluster.master()], [], everybody)


def under_load(users: dict[str, list[User]], disturb: Callable[[list[Tally]], None]) -> dict[str, dict[str, int]]:
    """Returns the totals of each application. Its users must be logged in."""
    tallies = {name: [Tally(user) for user in users[name]] for name in users}
    everybody = [tally for group in tallies.values() for tally in group]
    stop = threading.Event()
    say(f"load on {', '.join(users)}")
    with concurrent.futures.ThreadPoolExecutor(len(everybody)) as pool:
        futures = [pool.submit(tally.browse, stop) for tally in everybody]
        try:
            wait_until_all_are_served(everybody, "some users are not served before the first fault")
            disturb(everybody)
            wait_until_all_are_served(everybody, "some users are not served after the last restart")
        finally:
            stop.set()
    for future in futures:
        future.result()
    for tally in everybody:
        tally.revived = sum(map(is_valid, tally.ended))
    fields = ("served", "failed", "logouts", "lost_updates", "revived")
    return {name: {field: sum(getattr(tally, field) for tally in tallies[name]) for field in fields} for name in users}

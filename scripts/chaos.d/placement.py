"""Moves the groups of a cluster with `replicas`, while a scenario injects other faults."""
import contextlib
import json
import subprocess
import threading
import time
from collections.abc import Iterable, Iterator

from common import STANDALONE_PORT, START_SECONDS, Part, Unfit, run
from node import Node
from resp import Connection

SLOTS = 16384
SETTINGS = "groups: 6\nreplicas: 3\nsnapshot: {entries: 500, trailing: 50}\n"


class Placement(Part):
    def command(self, *draining: Node) -> list[str]:
        drains = [word for node in draining for word in ("--drain", node.name)]
        return [str(self.cluster.programs / "holdfast"), "rebalance", "--config", str(self.cluster.config), *drains]

    def rebalance(self, *draining: Node) -> None:
        """Runs `holdfast rebalance` until it succeeds. It refuses while a node is down, or a group has no leader."""
        end = time.monotonic() + START_SECONDS
        while (done := run(*self.command(*draining), "--json", check=False)).returncode != 0:
            if done.returncode not in (1, 75) or time.monotonic() > end:
                raise Unfit(f"rebalance: code {done.returncode}: {done.stderr}")
            time.sleep(0.5)
        self.cluster.note(f"rebalance: {json.loads(done.stdout)['moved']} groups moved")

    @contextlib.contextmanager
    def rebalancing(self, *draining: Node) -> Iterator[subprocess.Popen[bytes]]:
        """Runs `holdfast rebalance` while the body runs, then kills it."""
        with subprocess.Popen(self.command(*draining), stdout=subprocess.DEVNULL, stderr=subprocess.DEVNULL) as process:
            try:
                yield process
            finally:
                process.kill()

    @contextlib.contextmanager
    def timing_writes(self, nodes: list[Node]) -> Iterator[list[float]]:
        """Logs in to every group in a loop at each node. Yields a list whose item is the longest time that this took."""
        longest, problems, ending = [0.0], [], threading.Event()

        def write(node: Node) -> None:
            logins = [("SESSION", "CREATE", f"timed-{node.name}-{number}", "MAX", 1, "EVICT") for number in range(60)]
            try:
                connection = Connection(STANDALONE_PORT, node.host, 30)
                while not ending.wait(0.05):
                    began = time.monotonic()
                    connection.ask_all(logins)
                    longest[0] = max(longest[0], time.monotonic() - began)
            except OSError as error:
                problems.append(f"a login at {node.name} failed: {error}")

        threads = [threading.Thread(target=write, args=(node,), daemon=True) for node in nodes]
        for thread in threads:
            thread.start()
        try:
            yield longest
        finally:
            ending.set()
        for thread in threads:
            thread.join()
        if problems:
            raise Unfit(problems[0])

    def grow(self, nodes: list[Node]) -> None:
        for node in nodes:
            with self.cluster.membership.adding(node):
                pass
        self.rebalance()

    def held_by(self, node: Node) -> set[int]:
        """Returns the groups of which a node has a log."""
        return {number for number, group in enumerate(node.groups()) if group["last"] != "0"}

    def wait_until_drained(self, *nodes: Node) -> None:
        self.cluster.wait(lambda: all(self.held_by(node) == {0} for node in nodes), "a drained node keeps groups")

    def wait_until_served(self, node: Node, groups: Iterable[int]) -> None:
        """Waits until a node answers a read of each of these groups."""
        count = len(node.groups())

        def is_served() -> bool:
            try:
                for group in groups:
                    node.ask("SESSION", "EVENTS", "*", "COUNT", 1, "SLOT", group * SLOTS // count + 1)
            except OSError:
                return False
            return True

        self.cluster.wait(is_served, f"{node.name} does not serve groups {sorted(groups)}")

    def voters(self, group: int) -> list[Node]:
        numbers = self.cluster.leader().groups()[group]["voters"].split("/")
        return [node for node in self.cluster.members if str(node.number) in numbers]

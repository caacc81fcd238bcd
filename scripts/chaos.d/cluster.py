"""A cluster of real processes: configures it, finds its leaders, and records its faults.

Scenarios inject faults through its parts, such as `cluster.network`. The kernel ends all nodes and namespaces when this
process ends.
"""
import contextlib
import json
import os
import random
import re
import time

from clocks import Clocks
from common import CLUSTER_PORT, PEER_PORT, STANDALONE_PORT, START_SECONDS, Unfit, run, say
from disks import Disks
from limits import Limits
from load import Load
from membership import Membership
from network import Network
from node import Node
from placement import Placement
from processes import Processes
from releases import Releases
from resp import Connection
from service import Service
from snapshots import Snapshots
from states import States
from traffic import Traffic

SETTINGS = """transport: {}
groups: 2
reactors: 1
disk: {low: 16MiB, reserve: 8MiB, ballast: 1MiB}
snapshot: {entries: 2000, trailing: 200}
"""


def settings(text, more):
    """Returns the settings of a configuration by name, overridden by `more`. Keys are created for the run."""
    found = {}
    for block in re.split(r"^(?=[a-z])", text + more, flags=re.MULTILINE):
        found[block.split(":")[0]] = block.strip()
    found["at-rest"] = "at-rest: {keys-file: keys}"
    if "transport" in found:
        found["transport"] = "transport: {peers: tls, clients: both}"
    return {name: block for name, block in found.items() if name not in ("", "cluster-id", "nodes")}


class Cluster:
    def __init__(self, folder, programs, count, seed, seconds, settings, spare):
        self.folder, self.programs = folder, programs
        self.chance = random.Random(seed)
        self.seed, self.seconds = seed, seconds
        self.nodes = [Node(number, folder, programs) for number in range(1, count + spare + 1)]
        self.members, self.spares = self.nodes[:count], self.nodes[count:]
        self.config = folder / "cluster.yaml"
        self.settings = settings
        self.write_config(self.members)
        # What was done to the cluster, and whether it was seen to take effect.
        self.faults = []
        self.began = time.monotonic()
        self.processes = Processes(self)
        self.limits = Limits(self)
        self.network = Network(self)
        self.traffic = Traffic(self)
        self.disks = Disks(self)
        self.clocks = Clocks(self)
        self.membership = Membership(self)
        self.placement = Placement(self)
        self.load = Load(self)
        self.snapshots = Snapshots(self)
        self.releases = Releases(self)
        self.service = Service(self)
        self.states = States(self)
        # The process of the clients that use HoldfastClient, once the cluster runs.
        self.library = None
        # Seconds that each client waits between two uses of an object.
        self.client_pause = 0.0
        # The clients without HoldfastClient connect to these, if there are any.
        self.proxy_ports = ()

    def write_config(self, nodes, name="cluster.yaml", cluster="7d3a5c52-93d1-4f0e-9b7e-52d0c1a4a0cc"):
        lines = [
            f"  - {{name: {one.name}, id: {one.number}, host: {one.host}, cluster-port: {CLUSTER_PORT}, "
            f"standalone-port: {STANDALONE_PORT}, peer-port: {PEER_PORT}"
            + (f", zone: {one.zone}}}" if one.zone and "replicas" in self.settings else "}")
            for one in nodes
        ]
        # A node that is starting must never read a half-written file.
        file = self.folder / f"{name}.new"
        file.write_text("\n".join([f"cluster-id: {cluster}", *self.settings.values(), "nodes:", *lines, ""]))
        return file.replace(self.folder / name)

    def __enter__(self):
        try:
            self.begin()
        except BaseException:
            self.__exit__()
            raise
        return self

    def begin(self):
        run(self.programs / "holdfast", "keys", "new", self.folder / "keys")
        self.network.create()
        for node in self.members:
            self.processes.start(node)
        if "transport" in self.settings:
            self.wait(self.add_user, "no user can be added")
        self.wait_until_ready()

    def add_user(self):
        """Nodes with `transport` serve other machines only if the cluster has users."""
        command = [self.members[0].programs / "holdfast", "users", "add", "chaos", "--role", "operator", "--json"]
        done = run(*command, "--config", self.config, check=False)
        if done.returncode == 0:
            Connection.login = ("chaos", json.loads(done.stdout)["password"])
        return done.returncode == 0

    def __exit__(self, *_):
        Connection.login = ()
        for node in self.nodes:
            if node.is_up:
                node.process.kill()
                node.process.wait()
        self.network.remove()

    def goes_on(self):
        """Whether there is time for another fault."""
        return time.monotonic() < self.began + self.seconds

    def sleep(self, low, high=None):
        """Sleeps for `low` seconds, or for a time between `low` and `high` that the seed decides."""
        time.sleep(self.chance.uniform(low, high or low))

    def note(self, what, had_effect=True):
        """Records a fault, and whether it was seen to take effect. The text before a colon is its kind."""
        kind = what.split(":")[0]
        self.faults.append((kind, had_effect))
        line = f"{time.monotonic() - self.began:6.1f} s  {what}{'' if had_effect else ' (without effect)'}"
        with open(self.folder / "faults.txt", "a") as file:
            file.write(line + "\n")
        if os.environ.get("HOLDFAST_CHAOS_VERBOSE"):
            say(line)

    def any(self, count=None):
        """Returns a random member, or a list of `count` members."""
        return self.chance.choice(self.members) if count is None else self.chance.sample(self.members, count)

    def others(self, *nodes):
        return [node for node in self.members if node not in nodes]

    def majority(self):
        return len(self.members) // 2 + 1

    def leader(self):
        """The node that leads the first group."""
        return self.wait(self.find_leader, "the first group has no leader")

    def find_leader(self):
        leaders = []
        for node in self.members:
            groups = node.groups()
            if groups and groups[0]["role"] == "leader":
                leaders.append((int(groups[0]["term"]), node.number, node))
        return max(leaders)[2] if leaders else None

    @contextlib.contextmanager
    def keeping_leader(self):
        """Yields the leader of the first group, and fails if an election begins in that group meanwhile."""
        first = self.members[0]
        self.wait(lambda: self.is_ready() and self.find_leader() is first, "the preferred leader does not lead")
        term = first.groups()[0]["term"]
        yield first
        self.wait_until_ready()
        if first.groups()[0]["term"] != term:
            raise Unfit("a healthy leader was disturbed")

    def follower(self):
        return self.chance.choice(self.others(self.leader()))

    def wait(self, condition, problem, seconds=START_SECONDS):
        """Polls `condition` and returns its first true result. Fails with `problem` after the timeout."""
        end = time.monotonic() + seconds
        while time.monotonic() < end:
            for node in self.nodes:
                self.check(node)
            if answer := condition():
                return answer
            time.sleep(0.1)
        raise Unfit(f"{problem} after {seconds} s")

    def check(self, node):
        """Fails if a node has exited with a code that no fault explains."""
        code = None if node.process is None else node.process.poll()
        if code is None or code in node.may_end_with:
            return
        words = node.log.read_text(errors="replace")[-600:]
        raise Unfit(f"{node.name} ended with code {code}: {words}")

    def wait_until_repaired(self, node):
        """Waits until the cluster is ready and the node has repaired its log."""
        self.wait_until_ready()
        self.wait(lambda: node.info().get("groups_repairing") == "0", f"{node.name} does not repair its log")

    def wait_until_caught_up(self, node):
        """Waits until the cluster is ready and the node has applied all entries that were committed by then."""
        def has_caught_up():
            own = node.groups()
            pairs = [(a, b) for groups in known for a, b in zip(own, groups) if a["role"] != "absent"]
            return own and all(int(a["applied"]) >= int(b["commit"]) for a, b in pairs)

        self.wait_until_ready()
        known = [other.groups() for other in self.others(node)]
        self.wait(has_caught_up, f"{node.name} does not catch up")

    def wait_until_ready(self):
        """Waits until all members know the same leader for each group."""
        self.wait(self.is_ready, "not every group has a leader that all nodes know")

    def is_ready(self):
        known = [node.groups() for node in self.members]
        if not all(known):
            return False
        leaders = [{groups[place].get("leader") for groups in known} for place in range(len(known[0]))]
        return all(len(each) == 1 and each != {"0"} for each in leaders)

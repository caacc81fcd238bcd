"""Starts, interrupts and overlaps random `members` and `rebalance` commands while nodes die.

A round has one to three commands. The next round begins with whatever they left unfinished. `tool.txt` in the run's
folder has the output of all commands.
"""
import collections
import contextlib
import math
import signal
import subprocess
import tempfile
import time
from collections.abc import Iterable

import claims
from claims import Change, Groups
from cluster import Cluster
from common import CLUSTER_PORT, START_SECONDS, Unfit
from node import Node
from resp import Connection, fields

# Each node that joins needs a new id.
SPARE = 30
KINDS = ("add", "remove", "replace", "rebalance", "drain")
# A run continues until it has these counts. The kinds count commands that succeeded.
REQUIRED = dict.fromkeys(KINDS, 2) | {"interrupted after a change": 4, "succeeded with overlap": 4, "met a crash": 4}
OVERTIME_SECONDS = 600
# The tool gives up after a minute without progress.
COMMAND_SECONDS = 200
# The longest time between a command's last reading of the cluster and its exit.
READING_SECONDS = 2


def read_groups(cluster: Cluster) -> Groups:
    """Returns the members that the leaders report; empty unless each group has a leader in its latest term."""
    reports = []
    for node in cluster.nodes:
        if node.is_up:
            with contextlib.suppress(OSError), contextlib.closing(Connection(CLUSTER_PORT, node.host, 2)) as connection:
                reports.append([fields(group) for group in connection.ask("HOLDFAST", "MEMBERS", "LIST")])
    latest = [max(group, key=lambda each: (each["term"], each["role"] == "leader")) for group in zip(*reports, strict=True)]
    if any(group["role"] != "leader" for group in latest):
        return []
    return [{cluster.nodes[each["id"] - 1]: each["role"] for each in map(fields, group["members"])} for group in latest]


def require_none(context: str, problems: Iterable[str]) -> None:
    if text := "; ".join(problems):
        raise Unfit(f"{context}: {text}")


class Command:
    """One process of the tool."""

    def __init__(self, cluster: Cluster, change: Change, stack: contextlib.ExitStack) -> None:
        self.change = change
        self.began, self.ended = time.monotonic(), math.inf
        self.is_interrupted = False
        self.files = [stack.enter_context(tempfile.TemporaryFile("w+")) for _ in range(2)]  # noqa: SIM115
        # A shell's background jobs inherit an ignored SIGINT.
        tool = ["env", "--default-signal=INT", cluster.programs / "holdfast", *change.arguments, "--config", cluster.config]
        self.process = stack.enter_context(subprocess.Popen(tool, stdout=self.files[0], stderr=self.files[1]))
        stack.callback(self.process.kill)
        cluster.note(f"command: {change}")

    def output(self) -> list[str]:
        for file in self.files:
            file.seek(0)
        return [file.read() for file in self.files]


class Operators:
    def __init__(self, cluster: Cluster) -> None:
        self.cluster, self.chance = cluster, cluster.chance
        self.counts: collections.Counter[str] = collections.Counter()
        self.removed: list[Node] = []
        # A node that runs, but is no member yet. There is one at a time, because nodes join in the order of their ids.
        self.joining: Node | None = None
        # The commands of this round, and those of them that succeeded while the leaders could not be read.
        self.commands: list[Command] = []
        self.unchecked: list[Command] = []

    def run(self) -> None:
        cluster = self.cluster
        while (missing := collections.Counter(REQUIRED) - self.counts) or cluster.goes_on():
            if time.monotonic() > cluster.began + cluster.seconds + OVERTIME_SECONDS:
                raise Unfit(f"the run shows too little; it lacks {dict(missing)}")
            self.play(self.choose(), interrupts=self.chance.random() < 0.45, crashes=self.chance.random() < 0.4)
            self.settle()
        if self.joining:
            self.complete(Change(joining=self.joining))
            self.settle()
        self.complete(Change())
        require_none("after the last rebalance", claims.unbalanced(self.groups()))
        cluster.note(f"counts: {dict(self.counts)}")

    def choose(self) -> list[Change]:
        """Returns the changes of a round. Together they leave five to seven members, and one in each zone."""
        members, changes = self.cluster.members, list[Change]()
        for _ in range(self.chance.choice((1, 1, 2, 2, 3))):
            staying = [node for node in members if all(node is not each.leaving for each in changes)]
            first, *rest = self.chance.sample(staying, len(staying))
            can_join = len(members) < 7 and bool(self.joining or self.cluster.spares)
            can_leave = len(staying) >= 5 and any(node.zone == first.zone for node in rest)
            allowed = {"add": can_join, "remove": can_leave and len(staying) > 5, "replace": can_join and can_leave}
            kinds = [kind for kind in KINDS if allowed.get(kind, True)]
            wanted = {each for each in KINDS if self.counts[each] < REQUIRED[each]}
            # With seven members, only a removal makes room for a node that joins.
            if not can_join and wanted & {"add", "replace"}:
                wanted.add("remove")
            [kind] = self.chance.choices(kinds, [6 if each in wanted else 1 for each in kinds])
            changes.append(Change(
                joining=self.start_spare() if kind in ("add", "replace") else None,
                leaving=first if kind in ("remove", "replace") else None,
                # These may be a whole zone, which the tool must refuse.
                draining=tuple(rest[:self.chance.randint(1, 2)]) if kind == "drain" else (),
            ))
        return changes

    def start_spare(self) -> Node:
        cluster = self.cluster
        if self.joining:
            return self.joining
        self.joining = node = cluster.spares.pop(0)
        zones = [each.zone for each in cluster.members]
        node.zone = min(zones, key=zones.count)
        cluster.write_config([*cluster.members, node])
        cluster.processes.start(node, "--join")
        cluster.wait(node.is_listening, f"{node.name} does not start")
        return node

    def play(self, changes: list[Change], interrupts: bool = False, crashes: bool = False) -> None:
        """Runs one round, until all commands have ended and are checked."""
        before, self.commands = self.groups(), []
        victims = self.choose_victims(changes) if crashes else []
        is_crash_first = self.chance.random() < 0.3
        with contextlib.ExitStack() as stack:
            if is_crash_first:
                self.cluster.processes.crash(*victims)
            for change in changes:
                self.commands.append(Command(self.cluster, change, stack))
                self.watch(self.chance.uniform(0, 0.3))
            if interrupts:
                self.interrupt(before)
            if victims:
                self.counts["met a crash"] += len(self.running())
                if not is_crash_first:
                    self.cluster.processes.crash(*victims)
                self.watch(self.chance.uniform(0.5, 5))
                for node in victims:
                    self.cluster.processes.start(node)
            self.watch(COMMAND_SECONDS)
            require_none("no end, or no leaders", (str(each.change) for each in self.running() + self.unchecked))
            first = self.commands[0]
            if len(changes) == 1 and not victims and first.process.returncode == 75 and not first.is_interrupted:
                raise Unfit(f"'{first.change}' gave up, although nothing disturbed it: {first.output()[1]}")

    def choose_victims(self, changes: list[Change]) -> list[Node]:
        cluster = self.cluster
        emptied = [node for node in cluster.members if node in (changes[0].leaving, *changes[0].draining)]
        one = cluster.any(1)
        return self.chance.choice([one, emptied or one, [cluster.leader()], cluster.any(2), cluster.members])

    def interrupt(self, before: Groups) -> None:
        """Interrupts a command once the members of a group have changed."""
        end = time.monotonic() + 2
        while not (has_changed := self.poll() not in ([], before)) and self.running() and time.monotonic() < end:
            time.sleep(0.02)
        if running := self.running():
            command = self.chance.choice(running)
            command.is_interrupted = True
            command.process.send_signal(self.chance.choice((signal.SIGINT, signal.SIGKILL)))
            if command.process.wait(START_SECONDS) != 0 and has_changed:
                self.counts["interrupted after a change"] += 1

    def running(self) -> list[Command]:
        return [each for each in self.commands if each.ended == math.inf]

    def watch(self, seconds: float) -> None:
        """Polls for so long, or until all commands have ended and are checked."""
        end = time.monotonic() + seconds
        while (self.running() or self.unchecked) and time.monotonic() < end:
            time.sleep(0.05)
            self.poll()

    def poll(self) -> Groups:
        """Notices the commands that have ended, then reads the groups and checks them."""
        for node in self.cluster.nodes:
            self.cluster.check(node)
        for command in self.running():
            if command.process.poll() is not None:
                self.record_exit(command)
        if groups := read_groups(self.cluster):
            require_none("after a removal", claims.leftovers(self.removed, groups))
            while self.unchecked:
                self.check(self.unchecked.pop(), groups)
        return groups

    def groups(self) -> Groups:
        return self.cluster.wait(self.poll, "not every group has a leader")

    def record_exit(self, command: Command) -> None:
        command.ended, code, text = time.monotonic(), command.process.returncode, "".join(command.output())
        self.cluster.note(f"exit: {code} of {command.change}")
        with open(self.cluster.folder / "tool.txt", "a") as file:
            file.write(f"{command.ended - self.cluster.began:.1f} s: exit code {code} of {command.change}\n{text}\n")
        # A node that another command has removed is a wrong argument.
        is_gone = code == 64 and any(each.change.leaving in command.change.draining for each in self.commands)
        if code == 0:
            self.unchecked.append(command)
        elif code not in (1, 75) and not command.is_interrupted and not is_gone:
            raise Unfit(f"'{command.change}' exited with {code}: {text}")

    def check(self, command: Command, groups: Groups) -> None:
        change = command.change
        others = [each for each in self.commands if each is not command and each.ended > command.began]
        rivals = [each.change for each in others if each.ended > command.ended - READING_SECONDS]
        require_none(f"'{change}' exited with 0", claims.broken(change, command.output()[0], rivals, groups))
        self.counts[change.kind] += 1
        self.counts["succeeded with overlap"] += any(each.began < command.ended for each in others)
        if change.leaving:
            self.removed.append(change.leaving)

    def complete(self, change: Change) -> None:
        """Runs one command undisturbed. It must succeed."""
        self.play([change])
        if code := self.commands[0].process.returncode:
            raise Unfit(f"'{change}' exited with {code}, although nothing disturbed it; see tool.txt")

    def settle(self) -> None:
        """Stops the nodes that have left, updates the configuration, and waits until all members answer."""
        cluster = self.cluster
        cluster.wait(lambda: all(node.is_listening() for node in cluster.members), "a node does not start")
        listed = self.groups()[0]
        if self.joining in listed:
            cluster.members, self.joining = [*cluster.members, self.joining], None
        for node in cluster.others(*listed):
            # An operator stops a node only after the command has succeeded.
            if node not in self.removed:
                self.complete(Change(leaving=node))
            cluster.members = cluster.others(node)
            cluster.processes.stop(node)
        cluster.write_config([*cluster.members, *filter(None, [self.joining])])
        cluster.wait_until_ready()

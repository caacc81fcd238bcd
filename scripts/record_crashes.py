#!/usr/bin/env python3
"""Records clusters of a release that were killed, for Tests/ClusterTests/Disk/ReleasedCrashTests.swift.

    scripts/record_crashes.py PROGRAMS [--previous PROGRAMS]

PROGRAMS is a directory with the holdfastd and holdfast of a release, and is named after its commit. Writes
COMMIT-load.tar.gz to Tests/ClusterTests/Released, or with --previous COMMIT-finalize.tar.gz.

An archive has the directories of three nodes, and expected.json: the replies that show each acknowledged request, and
those that the release itself gives for the unanswered ones if n1 or n2 stays down. It must never be written unless
the logs end as intended; on a busy machine, that may take several runs.
"""
import argparse
import contextlib
import itertools
import json
import os
import pathlib
import re
import shutil
import signal
import tarfile
import tempfile
import threading
from collections.abc import Iterator, Sequence
from concurrent.futures import ThreadPoolExecutor
from typing import Any

from harness import NODES, ROOT, Nodes, configuration, expect, free_ports, say, wait_until
from resp import Connection, Refused, fields

GROUPS = 4
# A leader accepts writes for one election time after it has lost its followers.
SETTINGS = f"""groups: {GROUPS}
timing: {{election: 2s}}
snapshot: {{entries: 48, bytes: 1MiB, trailing: 16}}
disk: {{low: 2MiB, reserve: 1MiB, ballast: 1MiB}}"""
# Requests between two faults, and of each kind in a tail. Both reach every group, and keep the archives small.
REQUESTS, TAIL_REQUESTS = 120, 12
# The request of `holdfast upgrade finalize`. The tool itself would wait for a frozen node before it sends this.
FINALIZE = ("HOLDFAST", "UPGRADE", "FINALIZE")
Command = tuple[str, ...]
# The reply to each read, as ReleasedStep.swift matches it.
Replies = dict[Command, Any]


def validation(session: str) -> Command:
    return ("SESSION", "VALIDATE", session, "NOTOUCH")


class Cluster(Nodes):
    def standalone_port(self, name: str) -> int:
        return int(re.findall(rf"name: {name},.*standalone-port: (\d+)", self.config.read_text())[0])

    def ask(self, command: Command, port: int) -> Any:
        """Repeats a command until the node executes it."""
        replies = []

        def attempt() -> bool:
            with contextlib.suppress(OSError), contextlib.closing(Connection(port)) as connection:
                replies.append(connection.ask(*command))
            return bool(replies)

        self.wait(attempt, f"port {port} does not answer {command}")
        return replies[0]

    def groups(self, name: str) -> list[dict[str, str]]:
        lines = re.findall(r"(?m)^group\d+:.*", self.ask(("INFO", "holdfast"), self.standalone_port(name)))
        return [dict(re.findall(r"([\w-]+)=([^,\s]*)", line)) for line in lines]

    def led_by(self, name: str) -> list[int]:
        return [number for number, group in enumerate(self.groups(name)) if group["role"] == "leader"]

    def freeze(self, name: str) -> None:
        self.send_signal(name, signal.SIGSTOP)
        os.waitpid(self.children[name].pid, os.WUNTRACED)

    def read(self, name: str, command: Command) -> Any:
        reply = self.ask(command, self.standalone_port(name))
        if isinstance(reply, list):
            return {field: value for field, value in fields(reply).items() if field in ("status", "subject")}
        return reply

    def has_caught_up(self) -> bool:
        """Whether n3 has applied all entries that the running nodes had when the call began."""
        ends = [[int(group["last"]) for group in self.groups(name)] for name in self.children]
        return all(int(group["applied"]) >= max(last) for group, *last in zip(self.groups("n3"), *ends, strict=True))

    def raised(self, name: str) -> str:
        """Returns which groups of a node have the release's level: none, some or all."""
        status = fields(self.ask(("HOLDFAST", "UPGRADE", "STATUS"), self.cluster_ports[name]))
        return ("none", "some", "all")[[status["level"], status["highest"]].count(status["understands"])]


class Recording:
    def __init__(self, cluster: Cluster) -> None:
        self.cluster, self.numbers = cluster, itertools.count()
        self.acknowledged: Replies = {}
        # The reads that show whether an unanswered request has taken effect.
        self.in_doubt: set[Command] = set()
        self.request_count = 0

    def change(self, connection: Connection, command: Command, read: Command, reply: Any) -> None:
        self.acknowledged.pop(read, None)
        self.in_doubt.add(read)
        connection.ask(*command)
        self.in_doubt.remove(read)
        self.acknowledged[read] = reply
        self.request_count += 1

    def visit(self, connection: Connection) -> None:
        """Logs in and writes a key. Every third visitor logs out, and every fourth deletes the key."""
        number = next(self.numbers)
        subject, key = f"user-{number}", f"key-{number}"
        session = fields(connection.ask("SESSION", "CREATE", subject))["id"]
        self.acknowledged[validation(session)] = {"status": "valid", "subject": subject}
        self.request_count += 1
        self.change(connection, ("SET", key, subject), ("GET", key), subject)
        if number % 3 == 0:
            self.change(connection, ("SESSION", "REVOKE", session), validation(session), {"status": "revoked"})
        if number % 4 == 0:
            self.change(connection, ("DEL", key), ("GET", key), None)

    @contextlib.contextmanager
    def load(self, names: Sequence[str]) -> Iterator[None]:
        """Sends requests to these nodes until the block ends. The block begins when enough were acknowledged."""
        def send(name: str) -> None:
            with contextlib.suppress(OSError), contextlib.closing(Connection(self.cluster.standalone_port(name))) as connection:
                while not is_over.wait(0.02):
                    with contextlib.suppress(Refused):
                        self.visit(connection)

        is_over, goal = threading.Event(), self.request_count + REQUESTS
        with ThreadPoolExecutor() as pool:
            senders = [pool.submit(send, name) for name in names]
            try:
                wait_until(lambda: self.request_count >= goal, "too few requests are acknowledged")
                yield
            finally:
                is_over.set()
        for sender in senders:
            sender.result()

    def kill_with_tail(self, leader: str, *commands: Command) -> set[Command]:
        """Freezes the other nodes, lets `leader` run and log writes, logouts and `commands`, and kills all nodes. Returns
        the reads that show these writes and logouts."""
        cluster = self.cluster
        # The oldest sessions, because the load may still end the newest.
        sessions = [read[2] for read, reply in list(self.acknowledged.items()) if isinstance(reply, dict) and "subject" in reply]
        keys = [f"tail-{next(self.numbers)}" for _ in range(TAIL_REQUESTS)]
        requests = {validation(session): ("SESSION", "REVOKE", session) for session in sessions[:TAIL_REQUESTS]}
        requests |= {("GET", key): ("SET", key, leader) for key in keys}
        for read in requests:
            self.acknowledged.pop(read, None)
            self.in_doubt.add(read)
        with contextlib.ExitStack() as stack:
            for name in set(cluster.children) - {leader}:
                cluster.freeze(name)
            cluster.send_signal(leader, signal.SIGCONT)
            led = cluster.led_by(leader)
            # This port redirects requests for the groups of other leaders.
            for command in (*commands, *requests.values()):
                stack.enter_context(contextlib.closing(Connection(cluster.cluster_ports[leader]))).send(command)
            wait_until(lambda: not cluster.led_by(leader), f"{leader} still leads without followers")
            ends = [(int(group["commit"]), int(group["last"])) for group in cluster.groups(leader)]
            expect(any(ends[group][0] < ends[group][1] for group in led), f"{leader} has no uncommitted tail")
            say(f"{leader} led groups {led}; committed and logged entries of each group: {ends}")
            for name in list(cluster.children):
                cluster.crash(name)
        return set(requests)

    @contextlib.contextmanager
    def reopened(self, without: str) -> Iterator[Cluster]:
        """Runs a copy of the cluster without one node. The two others both vote, so the better log of each group wins."""
        folder = self.cluster.work.with_name(f"without-{without}")
        shutil.copytree(self.cluster.work, folder)
        with Cluster(folder, self.cluster.config.read_text(), self.cluster.binaries) as copy:
            for name in set(NODES) - {without}:
                copy.spawn(name)
            yield copy

    def outcomes(self, copy: Cluster) -> Replies:
        """Checks the acknowledged requests, and returns the outcomes of the others."""
        for read, reply in self.acknowledged.items():
            expect(copy.read("n3", read) == reply, f"the release itself has lost {read}")
        return {read: copy.read("n3", read) for read in sorted(self.in_doubt)}


def is_applied(reply: Any) -> bool:
    """Whether the reply to a read shows the write or the logout of a tail."""
    return reply in (*NODES, {"status": "revoked"})


def expect_tail(tail: set[Command], without: dict[str, Replies]) -> None:
    """Fails unless n1 alone has logged both writes and logouts of `tail`."""
    logged = [read[0] for read in tail if is_applied(without["n2"][read])]
    expect(set(logged) == {"GET", "SESSION"}, "the tail of n1 lacks writes or logouts")
    expect(not any(is_applied(without["n1"][read]) for read in tail), "the tail of n1 has reached another node")
    say(f"only n1 has {logged.count('GET')} writes and {logged.count('SESSION')} logouts")


def kill_under_load(recording: Recording) -> dict[str, Replies]:
    """n3 lags, with a tail that a later term has replaced. n2 has all acknowledged entries, and n1 a tail after them."""
    cluster = recording.cluster
    cluster.start()
    cluster.wait(lambda: cluster.led_by("n3"), "n3 leads no group")
    with recording.load(NODES):
        replaced = recording.kill_with_tail("n3")
    for name in "n1", "n2":
        cluster.spawn(name)
    cluster.wait(lambda: len(cluster.led_by("n1") + cluster.led_by("n2")) == GROUPS and cluster.led_by("n1"), "n1 leads no group")
    with recording.load(("n1", "n2")):
        tail = recording.kill_with_tail("n1")
    without = {}
    for name in "n1", "n2":
        with recording.reopened(without=name) as copy:
            without[name] = recording.outcomes(copy)
        expect(not any(is_applied(without[name][read]) for read in replaced), "the tail of n3 was not replaced")
    expect_tail(tail, without)
    return without


def kill_during_finalize(recording: Recording, previous: pathlib.Path) -> dict[str, Replies]:
    """The raise of the groups that n1 leads is only in its uncommitted tail. The other groups are raised."""
    cluster = recording.cluster
    with Cluster(cluster.work, cluster.config.read_text(), previous).start() as old:
        recording.cluster = old
        with recording.load(NODES):
            pass
        old.stop()
    recording.cluster = cluster.start()
    cluster.wait(lambda: all(map(cluster.led_by, NODES)), "a node leads no group")
    with recording.load(NODES), contextlib.closing(Connection(cluster.cluster_ports["n2"])) as operator:
        expect(cluster.raised("n2") == "none", "a group is raised before `finalize`")
        cluster.freeze("n1")
        operator.send(FINALIZE)
        wait_until(lambda: cluster.raised("n2") == cluster.raised("n3") == "some", "no group is raised")
        tail = recording.kill_with_tail("n1", FINALIZE)
    without = {}
    for name, raised in ("n1", "some"), ("n2", "all"):
        with recording.reopened(without=name) as copy:
            without[name] = recording.outcomes(copy)
            copy.wait(copy.has_caught_up, "n3 does not catch up")
            expect(copy.raised("n3") == raised, f"without {name}, {copy.raised('n3')} groups are raised, not {raised}")
    expect_tail(tail, without)
    return without


def steps(replies: Replies) -> list[dict[str, Any]]:
    return [{"user": "default", "send": read, "has": reply} for read, reply in replies.items()]


def pack(recording: Recording, without: dict[str, Replies], name: str) -> None:
    def anonymous(member: tarfile.TarInfo) -> tarfile.TarInfo | None:
        member.uid = member.gid = 0
        member.uname = member.gname = ""
        # A startup creates the ballast again.
        return None if member.name.endswith("/ballast") else member

    work, archive = recording.cluster.work, ROOT / f"Tests/ClusterTests/Released/{name}.tar.gz"
    expected = {"acknowledged": steps(recording.acknowledged), "without": {node: steps(without[node]) for node in without}}
    (work / "expected.json").write_text(json.dumps(expected))
    with tarfile.open(archive, "w:gz") as tar:
        for source, target in ("cluster.yaml", "config.yaml"), ("data-dir", "data"), ("keys",) * 2, ("expected.json",) * 2:
            tar.add(work / source, f"{name}/{target}", filter=anonymous)
    say(f"{archive.name}: {recording.request_count} acknowledged requests, {archive.stat().st_size} bytes")


def main() -> None:
    parser = argparse.ArgumentParser(description=__doc__, formatter_class=argparse.RawDescriptionHelpFormatter)
    parser.add_argument("programs", type=pathlib.Path)
    parser.add_argument("--previous", type=pathlib.Path)
    options = parser.parse_args()
    ports = free_ports(9)
    text = configuration(SETTINGS, [ports[:3], ports[3:6], ports[6:]])
    with tempfile.TemporaryDirectory() as folder, Cluster(pathlib.Path(folder) / "cluster", text, options.programs) as cluster:
        recording = Recording(cluster)
        if options.previous:
            pack(recording, kill_during_finalize(recording, options.previous), f"{options.programs.name}-finalize")
        else:
            pack(recording, kill_under_load(recording), f"{options.programs.name}-load")


if __name__ == "__main__":
    main()

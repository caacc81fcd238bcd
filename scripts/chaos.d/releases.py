"""Moves nodes between the last release and the programs under test."""
import contextlib
import os
import pathlib
import re

from common import CLUSTER_PORT, START_SECONDS, Part, Skipped, Unfit, run
from node import Node
from resp import Connection, fields

# The exit code of a holdfastd that refuses its data directory.
REFUSED = 73
# The level rises when all nodes have run a release for a day. `age` skips all but its last seconds.
DAY_SECONDS, LAST_SECONDS = 86_400, 3
# For each check of the sessions: enough to reach every group.
LOGINS = 24


def programs_in(variable: str) -> pathlib.Path:
    if not (folder := os.environ.get(variable)):
        raise Skipped("an earlier release is not available: it needs the git history; see scripts/chaos --help")
    return pathlib.Path(folder)


class Releases(Part):
    def __init__(self, cluster) -> None:
        super().__init__(cluster)
        # The acknowledged status of each id of `check_sessions`.
        self.sessions: dict[str, str] = {}

    @property
    def released(self):
        """The directory with the programs of the last release."""
        return programs_in("HOLDFAST_CHAOS_RELEASED")

    def begin_with_released(self):
        """Makes the cluster start with the last release."""
        for node in self.cluster.nodes:
            node.programs = self.released

    def upgrade(self, node):
        self.install(node, self.cluster.programs, "upgrade")

    def downgrade(self, node):
        self.install(node, self.released, "downgrade")

    def age(self, node: Node) -> None:
        """Restarts a node as if all nodes had run the programs under test for almost a day."""
        self.install(node, self.cluster.programs, "aging", is_aged=True)

    def install(self, node, programs, what, is_aged=False):
        """Restarts a node with other programs. The file that its process runs shows the effect."""
        cluster = self.cluster
        before = self.level(node, "understands")
        cluster.processes.stop(node)
        if is_aged:
            count = node.data / "upgrade"
            text = count.read_text() if count.exists() else f"level={before} seconds=0 held=0\n"
            count.write_text(re.sub(r"seconds=\d+", f"seconds={DAY_SECONDS - LAST_SECONDS}", text))
        node.programs = programs
        cluster.processes.start(node)
        cluster.wait_until_caught_up(node)
        after = self.level(node, "understands")
        is_installed = (programs / "holdfastd").samefile(f"/proc/{node.process.pid}/exe")
        cluster.note(f"{what}: {node.name} supports level {after}, and before {before}", is_installed)

    def finalize(self):
        """Raises the cluster's level, and waits until all members have it."""
        cluster = self.cluster
        before, latest = (self.level(cluster.members[0], field) for field in ("level", "understands"))
        command = (cluster.programs / "holdfast", "upgrade", "finalize", "--config", cluster.config)
        cluster.wait(lambda: run(*command, check=False).returncode == 0, "the upgrade cannot be finalized")
        self.wait_for_level(latest)
        # The last release may have the latest level already.
        if latest > before:
            cluster.note(f"finalize: from level {before} to {latest}")

    def first_level(self) -> int:
        """Waits until a new cluster has the level of its release, and returns it."""
        self.wait_for_level(level := self.level(self.cluster.members[0], "understands"))
        return level

    def wait_for_level(self, level: int) -> None:
        cluster = self.cluster
        cluster.wait(lambda: all(self.level(node) == level for node in cluster.members), f"a node is not at level {level}")

    def expect_level_to_stay(self, level: int) -> None:
        """Fails if a node reaches a higher level in the time that an aged node would need."""
        self.cluster.sleep(3 * LAST_SECONDS)
        if (found := {self.level(node) for node in self.cluster.members}) != {level}:
            raise Unfit(f"the nodes have levels {found}, not {level}")

    def expect_refusal(self, node: Node) -> None:
        """Fails unless the last release refuses the data of a finalized upgrade, and leaves every file unchanged."""
        def contents() -> dict[pathlib.Path, bytes]:
            return {path: path.read_bytes() for path in node.data.rglob("*") if path.is_file()}

        cluster = self.cluster
        cluster.processes.stop(node)
        before = contents()
        node.programs = self.released
        cluster.processes.start(node)
        if (code := node.process.wait(START_SECONDS)) != REFUSED:
            raise Unfit(f"the last release ended with code {code} on the newer data of {node.name}, not with {REFUSED}")
        if contents() != before:
            raise Unfit(f"the last release changed the newer data of {node.name}")
        cluster.note(f"refusal: the last release leaves the {len(before)} files of {node.name} unchanged", bool(before))
        node.programs = cluster.programs
        cluster.processes.start(node)
        cluster.wait_until_caught_up(node)

    def level(self, node, field="level"):
        """Returns a node's field of `HOLDFAST UPGRADE STATUS`."""
        def ask():
            with contextlib.suppress(OSError), contextlib.closing(Connection(CLUSTER_PORT, node.host, 5)) as connection:
                return fields(connection.ask("HOLDFAST", "UPGRADE", "STATUS"))[field]

        return self.cluster.wait(ask, f"{node.name} does not report its level")

    def check_sessions(self) -> None:
        """Logs in and out. Then validates all ids so far at every running node, because the other clients use a session
        only briefly, and at random nodes."""
        def ask(node: Node, *words: str) -> list[str]:
            def attempt() -> list[list[str]]:
                with contextlib.suppress(OSError):
                    return [node.ask("SESSION", *words)]
                return []

            return cluster.wait(attempt, f"{node.name} does not answer {words[0]}")[0]

        cluster, sessions = self.cluster, self.sessions
        nodes = [node for node in cluster.members if node.is_up]
        for _ in range(LOGINS):
            reply = ask(cluster.chance.choice(nodes), "CREATE", f"upgraded-{len(sessions)}", "IDLE", "0")
            sessions[fields(reply)["id"]] = "valid"
        for session in cluster.chance.sample(list(sessions), LOGINS // 2):
            ask(cluster.chance.choice(nodes), "REVOKE", session)
            sessions[session] = "revoked"
        for node in nodes:
            for session, status in sessions.items():
                if (found := fields(ask(node, "VALIDATE", session))["status"]) != status:
                    raise Unfit(f"a session that was acknowledged as {status} is {found} at {node.name}")

"""Moves nodes between the last release and the programs under test."""
import json
import os
import pathlib

from common import START_SECONDS, Part, Skipped, Unfit, run
from node import Node

# The exit code of a holdfastd that refuses its data directory.
REFUSED = 73


def released_level() -> int:
    """Returns 3 if the last release has at least that cluster level, else 2. `--version` came with level 3."""
    folder = os.environ.get("HOLDFAST_CHAOS_RELEASED")
    return 3 if folder and run(f"{folder}/holdfastd", "--version", check=False).returncode == 0 else 2


class Releases(Part):
    @property
    def released(self):
        """The directory with the holdfastd of the last release."""
        folder = os.environ.get("HOLDFAST_CHAOS_RELEASED")
        if not folder:
            raise Skipped("the last release is not available: it needs the git history, or HOLDFAST_RELEASED_BIN")
        return pathlib.Path(folder)

    def begin_with_released(self):
        """Makes the cluster start with the last release, without the settings that this release refuses."""
        for node in self.cluster.nodes:
            node.programs = self.released
        if released_level() < 3:
            for name in ("transport", "gateway", "limits"):
                self.cluster.settings.pop(name, None)
        self.cluster.write_config(self.cluster.members)

    def upgrade(self, node):
        self.install(node, self.cluster.programs, "upgrade")

    def downgrade(self, node):
        self.install(node, self.released, "downgrade")

    def install(self, node, programs, what):
        """Restarts a node with other programs. The file that its process runs shows the effect."""
        cluster = self.cluster
        before = self.level(node, "understands")
        cluster.processes.stop(node)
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
        cluster.wait(lambda: all(self.level(node) == latest for node in cluster.members), "a node has the old level")
        # The last release may have the latest level already.
        if latest > before:
            cluster.note(f"finalize: from level {before} to {latest}")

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
        """Returns a node's field of `holdfast upgrade status`."""
        def ask():
            done = run(cluster.programs / "holdfast", "upgrade", "status", "--json", "--config", cluster.config)
            return next(each.get(field) for each in json.loads(done.stdout)["nodes"] if each["name"] == node.name)

        cluster = self.cluster
        return cluster.wait(ask, f"{node.name} does not report its level")

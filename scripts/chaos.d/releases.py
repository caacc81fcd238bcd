"""Moves nodes between the last release and the programs under test."""
import os
import pathlib

from common import START_SECONDS, Part, Skipped, run
from resp import Refused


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
        for name in ("transport", "gateway"):
            self.cluster.settings.pop(name, None)
        self.cluster.write_config(self.cluster.members)

    def upgrade(self, node):
        self.install(node, self.cluster.programs, "upgrade")

    def downgrade(self, node):
        self.install(node, self.released, "downgrade")

    def install(self, node, programs, what):
        """Restarts a node with other programs. A change of the level that it supports shows the effect."""
        cluster = self.cluster
        before = self.level(node, "understands")
        cluster.processes.stop(node)
        node.programs = programs
        cluster.processes.start(node)
        cluster.wait_until_caught_up(node)
        after = self.level(node, "understands")
        cluster.note(f"{what}: {node.name} supports level {after} instead of {before}", after != before)

    def finalize(self):
        """Raises the cluster's level, and waits until all members have it."""
        cluster = self.cluster
        before, latest = (self.level(cluster.members[0], field) for field in ("level", "understands"))
        command = (cluster.programs / "holdfast", "upgrade", "finalize", "--config", cluster.config)
        cluster.wait(lambda: run(*command, check=False).returncode == 0, "the upgrade cannot be finalized")
        cluster.wait(lambda: all(self.level(node) == latest for node in cluster.members), "a node has the old level")
        cluster.note(f"finalize: from level {before} to {latest}", latest > before)

    @staticmethod
    def level(node, field="level"):
        try:
            reply = node.ask("HOLDFAST", "UPGRADE", "STATUS", timeout=START_SECONDS)
        except Refused:
            # Programs of level 1 lack the command.
            return 1
        return reply[reply.index(field) + 1]

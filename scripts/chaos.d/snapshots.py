"""Kills a node while it stores a snapshot. The unfinished file that it leaves behind shows the effect."""
from common import Part

# A small snapshot is stored in a moment, so one of its steps is delayed.
STEPS = ("write", "fsync", "rename")
STEP_MILLISECONDS = 200


def unfinished(node):
    return set(node.data.glob("snapshots/unfinished-*"))


class Snapshots(Part):
    def wait_for_compaction(self, nodes):
        """Waits until each node has two new snapshots of a group: a node that is offline then needs a snapshot."""
        def stored(node):
            return set(node.data.glob("snapshots/*.snapshot"))

        def has_two_new(node):
            groups = [file.name.split("-")[0] for file in stored(node) - old[node]]
            return len(groups) > len(set(groups))

        old = {node: stored(node) for node in nodes}
        self.cluster.wait(lambda: all(map(has_two_new, nodes)), "the nodes take no snapshots")

    def start_slow(self, node):
        """Starts a node that stores snapshots slowly. It must remove the unfinished files of its last crash."""
        cluster = self.cluster
        old = unfinished(node)
        cluster.processes.start(
            node, LD_PRELOAD=cluster.processes.fault_library(), DISK_FAULT_DIRECTORY=node.data / "snapshots",
            DISK_FAULT_KIND="hang", DISK_FAULT_CALL=cluster.chance.choice(STEPS), DISK_FAULT_AT=1,
            DISK_FAULT_FOREVER=1, DISK_FAULT_MILLISECONDS=STEP_MILLISECONDS,
        )
        cluster.wait(lambda: not old & unfinished(node), f"{node.name} keeps an unfinished snapshot")

    def crash_during_next(self, node, when):
        """Kills a node during its next snapshot. `when` names the occasion in the record of faults."""
        self.cluster.wait(lambda: unfinished(node), f"{node.name} stores no snapshot")
        self.cluster.processes.crash(node)
        sizes = [file.stat().st_size for file in unfinished(node)]
        self.cluster.note(f"snapshot interrupted {when}: {node.name}, unfinished files of {sizes} bytes", bool(sizes))

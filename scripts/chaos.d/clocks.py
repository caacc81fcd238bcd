"""Makes the clocks of a node wrong, with the library of Tests/Tools/DiskFaults."""
import contextlib
import time

from common import Part
from node import Node


def gain_of(node: Node) -> float:
    """Returns by how many seconds a node's own clock is ahead. TIME alone follows the other nodes."""
    whole, microseconds = map(int, node.ask("TIME"))
    return whole + microseconds / 1e6 + int(node.info().get("clock_offset_seconds", 0)) - time.time()


def date_error(node: Node) -> float:
    """Returns by how many seconds the date of a new key's end is late."""
    node.ask("SET", "date", "1", "EX", "100", timeout=5)
    return int(node.ask("PEXPIRETIME", "date", timeout=5)) / 1000 - 100 - time.time()


class Clocks(Part):
    def shift(self, node, ahead, seconds):
        """Restarts a node, sets its clock `ahead` seconds ahead, and corrects it after `seconds`."""
        cluster = self.cluster
        armed = node.data.with_suffix(".wrong")
        cluster.processes.restart(node, CLOCK_FAULT_SECONDS=ahead, CLOCK_FAULT_ARMED=armed)
        armed.touch()
        time.sleep(seconds)
        is_wrong = abs(gain_of(node)) > 60
        armed.unlink()
        cluster.wait(lambda: abs(gain_of(node)) < 60, f"the clock of {node.name} stays wrong")
        cluster.note(f"clock: {node.name}, {ahead} s ahead", is_wrong)

    def shift_all(self, ahead: int, seconds: float) -> None:
        """Restarts all nodes, sets their clocks `ahead` seconds ahead, and corrects them after `seconds`."""
        cluster = self.cluster
        armed = cluster.folder / "wrong"
        for node in cluster.members:
            cluster.processes.restart(node, CLOCK_FAULT_SECONDS=ahead, CLOCK_FAULT_ARMED=armed)
        for change, error in (armed.touch, ahead), (armed.unlink, 0):
            change()
            cluster.wait(lambda: abs(date_error(cluster.members[0]) - error) < 0.5, "the dates do not follow", 5)
            cluster.note(f"all clocks: {error} s ahead")
            time.sleep(seconds)

    def run_fast(self, node, speed, seconds):
        """Restarts a node, lets its time of day run at `speed` for `seconds`, and then corrects it."""
        armed = node.data.with_suffix(".fast")
        self.cluster.processes.restart(node, CLOCK_FAULT_ARMED=armed, CLOCK_FAULT_SPEED=speed)
        armed.touch()
        time.sleep(seconds)
        gain = gain_of(node)
        armed.unlink()
        self.cluster.note(f"fast clock: {node.name}, {gain:.1f} s ahead", gain > (speed - 1) * seconds / 2)

    @contextlib.contextmanager
    def drifting(self, nodes, speed):
        """Restarts the nodes, and lets the clock of their leases run at `speed` while the body runs."""
        cluster = self.cluster
        armed = cluster.folder / "drifting"
        reports = {node: node.data.with_suffix(".gain") for node in nodes}
        for node, file in reports.items():
            file.write_text("")
            faults = {"CLOCK_FAULT_ARMED": armed, "CLOCK_FAULT_BOOT_SPEED": speed, "CLOCK_FAULT_REPORT": file}
            cluster.processes.restart(node, **faults)
        armed.touch()
        yield
        for node, file in reports.items():
            gain = file.stat().st_size
            cluster.note(f"clock drift: {node.name}, {gain} ms gained", gain > 0)
            cluster.processes.restart(node)
        armed.unlink()

"""Makes the clocks of a node wrong, with the library of Tests/Tools/DiskFaults."""
import contextlib
import time

from common import Part


class Clocks(Part):
    def shift(self, node, ahead, seconds):
        """Restarts a node with a clock that is `ahead` seconds ahead, and is corrected after `seconds`."""
        cluster = self.cluster
        cluster.processes.restart(node, CLOCK_FAULT_SECONDS=ahead, CLOCK_FAULT_LASTS=seconds)
        is_wrong = abs(int(node.ask("TIME")[0]) - time.time()) > 60
        cluster.wait(lambda: abs(int(node.ask("TIME")[0]) - time.time()) < 60, f"the clock of {node.name} stays wrong")
        cluster.note(f"clock: {node.name}, {ahead} s ahead", is_wrong)

    def run_fast(self, node, speed, seconds):
        """Restarts a node, lets its time of day run at `speed` for `seconds`, and then corrects it."""
        armed = node.data.with_suffix(".fast")
        self.cluster.processes.restart(node, CLOCK_FAULT_ARMED=armed, CLOCK_FAULT_SPEED=speed)
        armed.touch()
        time.sleep(seconds)
        whole, microseconds = map(int, node.ask("TIME"))
        gain = whole + microseconds / 1e6 - time.time()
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

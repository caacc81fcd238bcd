"""Makes the clocks of a node wrong, with the library of Tests/DiskFaults."""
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

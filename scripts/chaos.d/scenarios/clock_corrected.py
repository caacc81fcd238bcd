"""All clocks are set by an hour, and corrected: dates follow within five seconds, and no timeout changes."""
import itertools

from cluster import Cluster


def run(cluster: Cluster) -> None:
    for count in itertools.count():
        if count >= 2 and not cluster.goes_on():
            return
        cluster.clocks.shift_all(-3600 if count % 2 else 3600, 4)

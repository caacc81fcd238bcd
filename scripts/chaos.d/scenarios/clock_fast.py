"""The leader's time of day runs ten times too fast: no timeout changes."""


def run(cluster):
    while cluster.goes_on():
        cluster.clocks.run_fast(cluster.members[0], 10, 2)
        cluster.sleep(3, 4)

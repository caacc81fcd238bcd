"""The leader's time of day runs ten times too fast: sessions may lose only as much time as the fault lasts."""

# The seconds that each fault lasts. The clock gains nine times as much.
CLOCK_ERROR = 2


def run(cluster):
    while cluster.goes_on():
        cluster.clocks.run_fast(cluster.members[0], 10, CLOCK_ERROR)
        # The real time catches up with the logged time.
        cluster.sleep(CLOCK_ERROR + 1, CLOCK_ERROR + 2)

"""The followers' clocks run a tenth too fast, and a leader that reads by lease is cut off: no read may be stale."""

SETTINGS = "reads: lease\nmax-clock-drift: 11%"


def run(cluster):
    cluster.network.require()
    leader, *followers = cluster.members
    with cluster.clocks.drifting(followers, 1.1):
        for _ in range(max(2, int(cluster.seconds / 6))):
            cluster.wait(lambda: cluster.find_leader() is leader, "the leader does not return")
            cluster.sleep(1, 2)
            cluster.network.cut([leader], followers)
            cluster.sleep(2, 3)
            cluster.network.heal("partition")
            # A node that keeps failing would not lead again for minutes.
            cluster.wait_until_ready()
            cluster.processes.restart(leader)

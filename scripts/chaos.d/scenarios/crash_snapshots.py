"""kill -9 of a node in the middle of a snapshot: while it catches up with the leader, and when it is up to date."""

SETTINGS = "snapshot: {entries: 200, trailing: 20}"


def run(cluster):
    while cluster.goes_on():
        node = cluster.any()
        cluster.processes.crash(node)
        cluster.snapshots.wait_for_compaction(cluster.others(node))
        cluster.snapshots.start_slow(node)
        cluster.snapshots.crash_during_next(node, "while behind")
        cluster.snapshots.start_slow(node)
        cluster.wait_until_caught_up(node)
        cluster.snapshots.crash_during_next(node, "while up to date")
        cluster.processes.start(node)
        cluster.wait_until_ready()
        cluster.sleep(0, 2)

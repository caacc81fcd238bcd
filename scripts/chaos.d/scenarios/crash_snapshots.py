"""kill -9 of single nodes that take a snapshot every few seconds: they start from one, or get one from the leader."""

SETTINGS = "snapshot: {entries: 200, trailing: 20}"


def run(cluster):
    while cluster.goes_on():
        node = cluster.any()
        cluster.processes.crash(node)
        cluster.sleep(0, 3)
        cluster.processes.start(node)
        cluster.wait_until_ready()
        cluster.sleep(0, 2)

"""kill -9 of all nodes at once, as when the power fails."""


def run(cluster):
    while cluster.goes_on():
        cluster.processes.crash(*cluster.members)
        for node in cluster.members:
            cluster.processes.start(node)
        cluster.wait_until_ready()
        cluster.sleep(1, 4)

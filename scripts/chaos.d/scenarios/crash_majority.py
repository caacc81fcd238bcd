"""kill -9 of a majority at once: nothing is acknowledged until it is back, and nothing is lost."""


def run(cluster):
    while cluster.goes_on():
        nodes = cluster.any(cluster.majority())
        cluster.processes.crash(*nodes)
        cluster.sleep(0, 2)
        for node in nodes:
            cluster.processes.start(node)
        cluster.wait_until_ready()
        cluster.sleep(0, 3)

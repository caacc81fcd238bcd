"""kill -9 of one node after the other, started again before the cluster has settled."""


def run(cluster):
    while cluster.goes_on():
        node = cluster.any()
        cluster.processes.crash(node)
        cluster.processes.start(node)
        cluster.sleep(0.2, 3)

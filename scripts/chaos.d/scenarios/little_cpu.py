"""The leader, and then other nodes, have a fifth of the CPU time that they want."""


def run(cluster):
    node = cluster.leader()
    while cluster.goes_on():
        with cluster.service.beside(node, pause=3):
            cluster.limits.cpu(node, 0.2, 5)
        node = cluster.any()

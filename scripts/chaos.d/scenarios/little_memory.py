"""The leader gets no more memory: it ends, and is started again."""


def run(cluster):
    while cluster.goes_on():
        node = cluster.leader()
        with cluster.service.beside(node):
            cluster.limits.memory(node, 10)
        cluster.wait_until_ready()
        cluster.sleep(1, 3)

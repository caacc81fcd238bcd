"""The leader cannot open files or take connections any more, until its limit is raised."""


def run(cluster):
    while cluster.goes_on():
        node = cluster.leader()
        with cluster.service.beside(node):
            cluster.limits.files(node, 5)
        cluster.sleep(1, 3)

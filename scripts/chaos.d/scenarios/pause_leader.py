"""The leader freezes, for up to half the time; when it wakes, it must not answer from what it knew."""


def run(cluster):
    while cluster.goes_on():
        node = cluster.leader()
        with cluster.service.beside(node, pause=3):
            cluster.processes.pause(node, cluster.chance.uniform(1, min(60, cluster.seconds / 2)))
        cluster.sleep(1, 3)

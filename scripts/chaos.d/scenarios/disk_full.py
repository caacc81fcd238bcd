"""The disk of the leader fills up, to the last byte, and gets room again."""


def run(cluster):
    while cluster.goes_on():
        node = cluster.leader()
        cluster.disks.limit(node)
        with cluster.service.beside(node, pause=3):
            for free in (12 << 20, 2 << 20, 0):
                cluster.disks.leave_free(node, free)
                cluster.sleep(1, 3)
        cluster.disks.leave_free(node, 1 << 30)
        cluster.sleep(1, 3)

"""A bit flips in the log or in a snapshot of a node that is down: it gets its data again from the others."""


def run(cluster):
    while cluster.goes_on():
        node = cluster.any()
        with cluster.service.beside(node, pause=3):
            cluster.disks.flip_bit(node)
        cluster.sleep(1, 3)

"""A bit flips in the log or in a snapshot of a node that is down: it gets its data again from the others."""


def run(cluster):
    while cluster.goes_on():
        cluster.disks.flip_bit(cluster.any())
        cluster.sleep(1, 3)

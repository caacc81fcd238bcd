"""Each write to the disk of one node takes a fifth of a second."""


def run(cluster):
    while cluster.goes_on():
        node = cluster.any()
        with cluster.service.beside(node, pause=3):
            cluster.disks.spoil([node], "hang", 8, DISK_FAULT_MILLISECONDS=200, DISK_FAULT_FOREVER=1)

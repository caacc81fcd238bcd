"""Each write to the disk of one node takes a fifth of a second."""


def run(cluster):
    while cluster.goes_on():
        cluster.disks.spoil([cluster.any()], "hang", 8, DISK_FAULT_MILLISECONDS=200, DISK_FAULT_FOREVER=1)

"""The power of all nodes fails at once, in the middle of a write: the disks lose what was not synced."""


def run(cluster):
    while cluster.goes_on():
        # While a slow disk stores a batch, the next one grows.
        cluster.disks.spoil(cluster.members, "cut", 2, DISK_FAULT_AT=3, DISK_FAULT_MILLISECONDS=200)

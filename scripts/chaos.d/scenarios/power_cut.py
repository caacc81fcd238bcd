"""The power of all nodes fails at once, in the middle of a write: the disks lose what was not synced."""


def run(cluster):
    while cluster.goes_on():
        cluster.disks.cut_power(cluster.members)

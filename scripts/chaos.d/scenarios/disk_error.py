"""The disk of the leader cannot write any more: the node ends, and another one leads."""


def run(cluster):
    while cluster.goes_on():
        cluster.disks.spoil([cluster.leader()], "error", 3)

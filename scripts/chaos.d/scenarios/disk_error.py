"""The disk of the leader cannot write any more: the node ends, and another one leads."""


def run(cluster):
    while cluster.goes_on():
        node = cluster.leader()
        with cluster.service.beside(node, pause=3):
            cluster.disks.spoil([node], "error", 3)

"""The power of the leader, and then of other nodes, fails in the middle of a write: one disk loses unsynced data."""


def run(cluster):
    node = cluster.leader()
    while cluster.goes_on():
        with cluster.service.beside(node, pause=3):
            cluster.disks.cut_power([node])
        node = cluster.any()

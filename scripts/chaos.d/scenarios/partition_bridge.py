"""Five nodes in two halves that only one node can see both of."""

NODES = 5


def run(cluster):
    cluster.network.require()
    while cluster.goes_on():
        bridge, *rest = cluster.any(5)
        cluster.network.cut(rest[:2], rest[2:])
        cluster.sleep(2, 6)
        cluster.network.heal("bridge")
        cluster.sleep(1, 2)

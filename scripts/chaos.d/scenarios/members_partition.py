"""Nodes are replaced one after the other, while partitions come and go."""

SPARE = 2


def run(cluster):
    cluster.network.require()
    for new in cluster.spares:
        with cluster.membership.replacing(cluster.any(), new):
            for _ in range(3):
                node = cluster.any()
                cluster.network.cut([node], cluster.others(node))
                cluster.sleep(0.5, 3)
                cluster.network.heal("partition")
                cluster.sleep(0.5, 1)

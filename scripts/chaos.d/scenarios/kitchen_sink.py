"""Partitions, pauses, crashes and changes of members, all together."""

NODES = 5
SPARE = 2


def run(cluster):
    cluster.network.require()
    for new in cluster.spares:
        with cluster.membership.replacing(cluster.any(), new):
            for _ in range(max(2, int(cluster.seconds / 10))):
                one, other, third = cluster.any(3)
                cluster.network.cut([one], cluster.others(one))
                cluster.processes.crash(other)
                cluster.processes.pause(third, cluster.chance.uniform(0.5, 3))
                cluster.network.heal("partition")
                cluster.processes.start(other)
                cluster.sleep(0.5, 2)

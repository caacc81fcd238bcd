"""Packets between nodes are late: a round trip takes 50 to 500 ms."""


def run(cluster):
    cluster.network.require()
    while cluster.goes_on():
        with cluster.traffic.delaying(cluster.chance.randint(25, 250)):
            cluster.sleep(3, 6)
        cluster.sleep(0.5, 1)

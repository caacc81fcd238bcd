"""One node gets nothing from another one, which gets everything from it."""


def run(cluster):
    cluster.network.require()
    while cluster.goes_on():
        ends = cluster.any(2)
        with cluster.service.beside(*ends, pause=3):
            cluster.network.drop(*ends)
            cluster.sleep(2, 6)
        cluster.network.heal("one-way partition")
        cluster.sleep(1, 2)
